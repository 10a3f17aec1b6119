package replica

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

// largestPart bounds the data of a part, so that a command does not wait long behind it on a thin link.
const largestPart = 512 << 10

var (
	errMarkIgnored = errors.New("another replica takes this snapshot")
	errMarkSkipped = errdefs.New(errdefs.Aborted, "SNAPSHOT_OVERTAKEN",
		"the replica was restored from another replica's snapshot before it could take its own").
		WithRemedy("take the snapshot again if it is still needed")
)

// schedule decides when the next snapshot is due.
type schedule struct {
	lastMark int64 // It is the index of the last accepted mark, or 0.
	lastSize int64 // It is the size of that mark's snapshot.
	grown    int64 // It counts the bytes of the commands since that mark, or since this replica asked for the next one.
}

// Snapshot takes a snapshot now, and returns when the ledger has all of it. With Options.Purge, it then deletes all
// entries before it. An application needs this only for tests or maintenance, as Run takes snapshots by itself.
func (r *Replica) Snapshot(ctx context.Context) error {
	if err := r.stopped(); err != nil {
		return err
	}
	return r.snapshot(ctx, unconditional)
}

// askForSnapshot begins a snapshot in the background if one is due.
func (r *Replica) askForSnapshot(ctx context.Context) {
	if r.schedule.grown < max(r.options.SnapshotAfter, r.schedule.lastSize) {
		return
	}
	r.schedule.grown = 0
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
	_, err = persist(ctx, r, func() (*ledger.Purged, error) { return r.client.Purge(ctx, floor) })
	return err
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
	r.schedule = schedule{lastMark: index, lastSize: size}
	if err != nil {
		if !r.ownSnapshots.settle(m.token, outcome{err: err}) {
			r.options.Logger.Error("the replica could not save a snapshot", slog.Any("error", err))
		}
		return
	}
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
