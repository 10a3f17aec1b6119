package replica

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

const (
	// largestPart bounds the data of a part, so that a command does not wait long behind it on a thin link.
	largestPart = 512 << 10
	// purgeTimeout leaves no time for a recovery between the check of the generation and the purge.
	purgeTimeout = 5 * time.Second
)

var (
	errMarkIgnored = errors.New("another replica takes this snapshot")
	errMarkSkipped = errors.New("the replica was restored from a snapshot, and may have passed the mark")
)

// Snapshot takes a snapshot now, and returns when the ledger has all of it. With Options.Purge, it then deletes all
// entries before it. An application needs this only for tests or maintenance, as Run takes snapshots by itself.
func (r *Replica) Snapshot(ctx context.Context) error {
	for {
		if err := r.stopped(); err != nil {
			return err
		}
		if err := r.snapshot(ctx, unconditional); !errors.Is(err, errMarkSkipped) {
			return err
		}
	}
}

// askForSnapshot begins a snapshot in the background.
func (r *Replica) askForSnapshot(ctx context.Context) {
	previous := r.schedule.lastMark
	r.background.Go(func() {
		err := r.snapshot(ctx, previous)
		if err != nil && ctx.Err() == nil && !errors.Is(err, errMarkIgnored) && !errors.Is(err, errMarkSkipped) {
			r.options.Logger.Error("the ledger was not compacted, so its log keeps growing", slog.Any("error", err))
		}
	})
}

// snapshot appends a mark, and then the file that Run writes at that mark.
func (r *Replica) snapshot(ctx context.Context, previous int64) error {
	m := mark{token: newToken(), previous: previous}
	waiting := r.ownSnapshots.join(m.token)
	_, err := persist(ctx, r, func() (*ledger.Result, error) { return r.marks.Append(ctx, m.encode()) })
	if err == nil {
		err = r.await(ctx, waiting)
	}
	r.ownSnapshots.leave(m.token, waiting)
	if !waiting.isSettled() {
		return err
	}
	file := waiting.outcome.file
	if file == nil {
		return waiting.outcome.err
	}
	defer file.Close() //nolint:errcheck // It was only read.
	if err := r.publish(ctx, m.token, file); err != nil || !r.options.Purge {
		return err
	}
	// A regular snapshot leaves the entries since the previous one, so that it overtakes no replica that lags a little.
	floor := previous
	if previous == unconditional {
		floor = file.mark()
	}
	if floor == 0 {
		return nil
	}
	_, err = persist(ctx, r, func() (*ledger.Purged, error) { return r.purge(ctx, floor, file) })
	return err
}

// purge is one try. It checks the generation first, because a recovery may have lost the snapshot's end.
func (r *Replica) purge(ctx context.Context, floor int64, file *snapshotFile) (*ledger.Purged, error) {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	bounds, err := r.client.Bounds(ctx, ledger.Linearizable)
	switch {
	case err != nil:
		return nil, err
	case !sameHistory(file.position, bounds):
		return nil, errRecovered
	}
	return r.client.Purge(ctx, floor)
}

// applyMark writes the state to a file, and hands that file to the call that has appended the mark.
func (r *Replica) applyMark(m mark) {
	if m.previous != unconditional && m.previous != r.schedule.lastMark {
		r.ownSnapshots.settle(m.token, outcome{err: errMarkIgnored})
		return
	}
	index, began := r.position.Next-1, time.Now()
	size, err := r.folder.write(r.position, func(w *bufio.Writer) error {
		r.record.writeTo(w)
		return r.machine.Snapshot(w)
	})
	if err != nil {
		r.schedule.notSaved(index)
		if !r.ownSnapshots.settle(m.token, outcome{err: err}) {
			r.options.Logger.Error("the replica could not save a snapshot", slog.Any("error", err))
		}
		return
	}
	r.schedule.saved(index, size)
	r.options.Logger.Info("the replica has saved a snapshot",
		slog.Int64("index", index), slog.Int64("bytes", size), slog.Duration("pause", time.Since(began)))
	// The file is opened here, so that the next snapshot cannot remove it first.
	file, err := r.folder.open(index)
	if !r.ownSnapshots.settle(m.token, outcome{file: file, err: err}) && file != nil {
		_ = file.Close() // It was only read.
	}
	r.keep(index)
}

// keep makes a snapshot's file durable in the background, so that commands do not wait for the disk.
func (r *Replica) keep(mark int64) {
	r.syncing.Wait()
	r.syncing.Go(func() {
		// A failure is survivable, because a file's checksum is verified before each use.
		if err := r.folder.keep(mark); err != nil {
			r.options.Logger.Error("the replica could not flush a snapshot", slog.Any("error", err))
		}
	})
}

// publish appends a snapshot's parts, and then the entry that declares it complete.
func (r *Replica) publish(ctx context.Context, t token, file *snapshotFile) error {
	bounds, err := r.bounds(ctx)
	if err != nil {
		return err
	}
	room := min(largestPart, bounds.GetMaxBodySize()-partHeaderSize)
	data, content, sum := make([]byte, max(room, 1)), file.content(), uint32(0)
	for offset := int64(0); offset < file.size; offset += int64(len(data)) {
		data = data[:min(int64(len(data)), file.size-offset)]
		if _, err := io.ReadFull(content, data); err != nil {
			return err
		}
		sum = ieeecrc.Update(sum, data)
		if err := r.appendPiece(ctx, r.parts, part{token: t, offset: offset, data: data}.encode(), file); err != nil {
			return err
		}
	}
	if sum != file.sum {
		return errDamaged.With("file", r.folder.path(file.mark()))
	}
	return r.appendPiece(ctx, r.ends, end{token: t, mark: file.mark(), size: file.size, sum: sum}.encode(), file)
}

// appendPiece appends an entry of a snapshot. A duplicate does no harm, but a recovery may have lost earlier pieces.
func (r *Replica) appendPiece(ctx context.Context, to *ledger.Appender, body []byte, file *snapshotFile) error {
	stored, err := persist(ctx, r, func() (*ledger.Result, error) { return to.Append(ctx, body) })
	if err == nil && stored.GetGeneration().GetId() != file.position.Generation {
		return errRecovered
	}
	return err
}
