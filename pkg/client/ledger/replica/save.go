package replica

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// frozenState is the state at a mark, which is yet to be written.
type frozenState struct {
	position ledger.Position
	record   func(*bufio.Writer)
	machine  func(io.Writer) error
	checksum *checksum // It is nil in format 1.
}

// applyMark saves the state in a file, and hands that file to the call that has appended the mark.
func (r *Replica) applyMark(ctx context.Context, m mark) error {
	index, began := r.position.Next-1, time.Now()
	if !r.schedule.accept(index, m.previous) {
		r.ownSnapshots.settle(m.token, savedSnapshot{err: errMarkIgnored})
		return nil
	}
	state := frozenState{position: r.position, machine: r.machine.Snapshot, checksum: r.noteChecksum(index)}
	freezing, beside := r.machine.(FreezingMachine)
	if !beside {
		if err := r.saving.Acquire(ctx, 1); err != nil {
			return err
		}
		state.record = r.record.freeze()
		saved := r.save(m.token, state, func() time.Duration { return time.Since(began) })
		r.background.Go(func() { r.keep(index, saved) })
		return nil
	}
	if err := r.access.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer r.access.Release(exclusive)
	if !r.saving.TryAcquire(1) { // Commands must not wait for the previous snapshot.
		r.ownSnapshots.settle(m.token, savedSnapshot{err: errMarkSkipped})
		return nil
	}
	state.record, state.machine = r.record.freeze(), freezing.Freeze()
	pause := time.Since(began)
	r.background.Go(func() { r.keep(index, r.save(m.token, state, func() time.Duration { return pause })) })
	return nil
}

// noteChecksum remembers the record's present checksum for a mark.
func (r *Replica) noteChecksum(mark int64) *checksum {
	if !r.record.upgraded {
		return nil
	}
	own := checksum{mark: mark, sum: r.record.sum}
	r.agreement.note(own)
	return &own
}

// save writes a snapshot's file, and reports whether that has worked. The caller holds saving.
func (r *Replica) save(t token, state frozenState, pause func() time.Duration) bool {
	index := state.position.Next - 1
	_, beside := r.machine.(FreezingMachine)
	size, err := r.folder.write(state.position, !beside, func(w *bufio.Writer) error {
		state.record(w)
		return state.machine(w)
	})
	if err != nil {
		r.schedule.notSaved()
		if !r.ownSnapshots.settle(t, savedSnapshot{err: err}) {
			r.options.Logger.Error("the replica could not save a snapshot", slog.Any("error", err))
		}
		return false
	}
	r.schedule.saved(size)
	r.progress.noteSaved(index, size)
	r.options.Logger.Info("the replica has saved a snapshot",
		slog.Int64("index", index), slog.Int64("bytes", size), slog.Duration("pause", pause()))
	// The file is opened here, so that the next snapshot cannot remove it first.
	file, err := r.folder.open(index)
	if !r.ownSnapshots.settle(t, savedSnapshot{t, file, state.checksum, err}) && file != nil {
		_ = file.Close() // It was only read.
	}
	return true
}

// keep makes a saved snapshot's file durable, and then releases saving. Commands do not wait for it.
func (r *Replica) keep(mark int64, saved bool) {
	defer r.saving.Release(1)
	if !saved {
		return
	}
	// A failure is survivable, because a file's checksum is verified before each use.
	if err := r.folder.keep(mark); err != nil {
		r.options.Logger.Error("the replica could not flush a snapshot", slog.Any("error", err))
	}
}
