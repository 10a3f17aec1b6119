package replica

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

// largestPart bounds the data of a part, so that a command does not wait long behind it on a thin link.
const largestPart = 512 << 10

var (
	errMarkIgnored = errors.New("another replica takes this snapshot")
	errMarkSkipped = errors.New("the replica has passed the mark without a snapshot")
)

// Snapshot takes a snapshot now, and returns when the ledger has all of it. With Options.Purge, it then deletes all
// entries before it. It takes at least a second, in which other replicas can object with ErrDiverged. An application
// needs this only for tests or maintenance, as Run takes snapshots by itself.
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
func (r *Replica) askForSnapshot(ctx context.Context, previous int64) {
	r.background.Go(func() {
		err := r.snapshot(ctx, previous)
		if err != nil && ctx.Err() == nil && r.stopped() == nil &&
			!errors.Is(err, errMarkIgnored) && !errors.Is(err, errMarkSkipped) {
			r.options.Logger.Error("the ledger was not compacted, so its log keeps growing", slog.Any("error", err))
		}
	})
}

// snapshot appends a mark, and then the file that this replica saves at that mark.
func (r *Replica) snapshot(ctx context.Context, previous int64) error {
	saved := r.appendMark(ctx, mark{token: newToken(), previous: previous})
	if saved.err != nil {
		return saved.err
	}
	defer saved.file.Close() //nolint:errcheck // It was only read.
	// A regular snapshot leaves the entries since the previous one, so that it overtakes no replica that lags a little.
	floor := previous
	if previous == unconditional {
		floor = saved.file.mark()
	}
	if err := r.publish(ctx, saved, floor); err != nil || !r.options.Purge || floor == 0 {
		return err
	}
	_, err := persist(ctx, r, func() (*ledger.Purged, error) { return r.purge(ctx, floor, saved.file.position) })
	return err
}

func (r *Replica) appendMark(ctx context.Context, m mark) savedSnapshot {
	// A replica that still saves the previous snapshot would skip the mark.
	if err := r.saving.Acquire(ctx, 1); err != nil {
		return savedSnapshot{err: err}
	}
	r.saving.Release(1)
	waiting := r.ownSnapshots.join(m.token)
	_, err := r.appendEntry(ctx, markChannel, m.encode())
	if err == nil {
		err = r.await(ctx, waiting.done)
	}
	r.ownSnapshots.settle(m.token, savedSnapshot{err: err})
	return waiting.saved
}

// publish appends a snapshot's checksum and its parts. It then declares the snapshot complete, unless replicas have
// differed behind the floor.
func (r *Replica) publish(ctx context.Context, saved savedSnapshot, floor int64) error {
	if saved.checksum != nil {
		if err := r.appendChecksum(ctx, *saved.checksum); err != nil {
			return err
		}
	}
	if r.agreement.differsAfter(floor) { // The parts would only make the log grow faster.
		return ErrDiverged
	}
	asked, file := time.Now(), saved.file
	if err := r.appendParts(ctx, saved.token, file); err != nil {
		return err
	}
	if saved.checksum != nil {
		if err := r.awaitObjections(ctx, asked, floor); err != nil {
			return err
		}
	}
	complete := end{token: saved.token, mark: file.mark(), size: file.size, sum: file.sum}
	return r.appendPiece(ctx, endChannel, complete.encode(), file)
}

func (r *Replica) appendParts(ctx context.Context, t token, file *snapshotFile) error {
	r.yieldToSnapshot(ctx) // Two snapshots at once could each leave the other too little room.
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
		if err := r.appendPiece(ctx, partChannel, part{token: t, offset: offset, data: data}.encode(), file); err != nil {
			return err
		}
	}
	if sum != file.sum {
		return errDamaged.With("file", r.folder.path(file.mark()))
	}
	return nil
}

// appendPiece appends an entry of a snapshot. A recovery may have lost earlier pieces.
func (r *Replica) appendPiece(ctx context.Context, channel int32, body []byte, file *snapshotFile) error {
	stored, err := r.appendEntry(ctx, channel, body)
	if err == nil && stored.GetGeneration().GetId() != file.position.Generation {
		return errRecovered
	}
	return err
}

// appendEntry appends an entry whose duplicate does no harm.
func (r *Replica) appendEntry(ctx context.Context, channel int32, body []byte) (*ledger.Result, error) {
	return persist(ctx, r, func() (*ledger.Result, error) { return r.appenders[channel].Append(ctx, body) })
}
