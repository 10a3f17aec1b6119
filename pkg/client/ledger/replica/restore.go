package replica

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// A page is one read of the log. These constants bound it.
const (
	pageBytes   = 2 << 20
	pageEntries = 4096
)

// A search needs only the ends and the checksums, and a download only the parts.
var (
	allButEnds  = []int32{commandChannel, batchChannel, partChannel}
	allButParts = []int32{commandChannel, batchChannel}
)

// loadLocal restores the newest file that is intact, and that the Machine accepts.
func (r *Replica) loadLocal(ctx context.Context) error {
	marks, err := r.folder.marks()
	if err != nil {
		return err
	}
	for _, mark := range marks {
		file, err := r.folder.openChecked(mark)
		if err == nil {
			err = r.restore(ctx, file)
		}
		switch {
		case errors.Is(err, errRefused):
			r.options.Logger.Warn("the replica skips a snapshot in its directory", slog.Any("error", err))
		case errors.Is(err, errDamaged):
			r.options.Logger.Warn("the replica removes a snapshot that it cannot use", slog.Any("error", err))
			if err := r.folder.fs.Remove(r.folder.path(mark)); err != nil {
				return err
			}
		default:
			return err
		}
	}
	return nil
}

// restore replaces the state by a file's, and closes the file. After errRefused, reads wait for another restore.
func (r *Replica) restore(ctx context.Context, file *snapshotFile) error {
	defer file.Close() //nolint:errcheck // It was only read.
	content := bufio.NewReaderSize(file.content(), bufferSize)
	record, err := readRecord(content, r.record.limits)
	if err != nil {
		return err
	}
	if !r.restoring.Load() {
		if err := r.access.Acquire(ctx, exclusive); err != nil {
			return err
		}
		r.restoring.Store(true)
		// If the Machine refuses all snapshots, it must become empty again for a replay of the whole log.
		if empty := new(bytes.Buffer); r.position.Next == 0 && r.machine.Snapshot(empty) == nil {
			r.empty = empty
		}
	}
	if err := r.machine.Restore(content); err != nil {
		// The cause is only quoted, so that it is not taken for an error of the ledger that a retry could mend.
		r.refusal = errRefused.WithMsg("the Machine could not restore the snapshot at %d: %s", file.mark(), err.Error())
		return r.refusal
	}
	r.record, r.empty = record, nil
	r.schedule.accept(file.mark(), unconditional)
	r.schedule.saved(file.size)
	r.noteChecksum(file.mark())
	r.progress.noteSaved(file.mark(), file.size)
	// The entries that calls wait for may be among those that the snapshot replaces.
	r.queue.settleFrom(record)
	r.ownSnapshots.failAll(errMarkSkipped)
	r.moveTo(file.position)
	r.endRestoring()
	return nil
}

// endRestoring lets reads in again. Either the state is complete, or the replica has stopped.
func (r *Replica) endRestoring() {
	if r.restoring.Swap(false) {
		r.access.Release(exclusive)
	}
}

// loadFromLog restores the newest usable snapshot in the log that is ahead of the state. If there is none, the log
// must still have the next entry. The error is ledger.ErrOutOfRange if a purge has interrupted the search.
func (r *Replica) loadFromLog(ctx context.Context) error {
	// The first index is read first, so that the snapshot which has allowed its purge lies within the range.
	early, err := r.client.Bounds(ctx, ledger.Linearizable)
	if err != nil {
		return err
	}
	late, err := r.client.Bounds(ctx, ledger.Linearizable)
	if err != nil {
		return err
	}
	if r.next.Load() < 0 { // The empty state is not read, as the ledger may have long left it behind.
		r.readableFrom.Store(late.GetCommittedIndex() + 1)
		r.next.Advance(0)
	}
	first := max(early.GetFirstIndex(), r.position.Next)
	for last, seen := late.GetCommittedIndex(), (objections{}); ; {
		e, index, err := r.findEnd(ctx, first, last, seen)
		switch {
		case err != nil:
			return err
		case index < 0:
			return r.goOnWithoutSnapshot(first)
		}
		if err = r.loadSnapshot(ctx, e, index); !errors.Is(err, errDamaged) && !errors.Is(err, errRefused) {
			return err
		}
		r.options.Logger.Warn("the replica skips a snapshot in the log", slog.Any("error", err))
		last = index - 1
	}
}

// goOnWithoutSnapshot fails unless the state can be continued from a log that begins at first.
func (r *Replica) goOnWithoutSnapshot(first int64) error {
	switch refused := r.restoring.Load(); {
	case refused && (first > 0 || r.empty == nil || r.machine.Restore(r.empty) != nil):
		return r.refusal
	case first > r.position.Next:
		return ErrNoSnapshot.With("needed", r.position.Next).With("first", first)
	}
	r.endRestoring()
	return nil
}

// loadSnapshot downloads and restores the snapshot that ends at the given index.
func (r *Replica) loadSnapshot(ctx context.Context, e end, index int64) error {
	if err := r.saving.Acquire(ctx, 1); err != nil {
		return err
	}
	// A purge has overtaken the files of the present state, and a small volume needs their room.
	r.folder.removeBefore(r.position.Next)
	file, err := r.download(ctx, e, index)
	if err == nil {
		if err = r.restore(ctx, file); err != nil {
			_ = r.folder.fs.Remove(r.folder.path(e.mark)) // The next start would only try it once more.
		}
	}
	r.background.Go(func() { r.keep(e.mark, err == nil) })
	return err
}

// readPage reads from an index on, up to last at most, and without the bodies of some channels.
func (r *Replica) readPage(ctx context.Context, from, last int64, omitted []int32) (*ledgerv1.GetRangeResponse, error) {
	page, err := persist(ctx, r, func() (*ledgerv1.GetRangeResponse, error) {
		return r.client.GetRange(ctx, &ledgerv1.GetRangeRequest{
			Index: from, MaxEntries: int32(min(pageEntries, last-from+1)), MaxBytes: pageBytes, OmittedChannels: omitted,
		})
	})
	if err == nil && len(page.GetEntries()) == 0 {
		// A recovery has shortened the log, so the search begins again, as after a purge.
		return nil, ledger.ErrOutOfRange
	}
	return page, err
}

// readRange calls f with each entry from an index up to last.
func (r *Replica) readRange(ctx context.Context, from, last int64, omitted []int32, f func(*ledger.Entry) error) error {
	for from <= last {
		page, err := r.readPage(ctx, from, last, omitted)
		if err != nil {
			return err
		}
		for _, entry := range page.GetEntries() {
			if err := f(entry); err != nil {
				return err
			}
		}
		from = page.GetNextIndex()
	}
	return nil
}

// objections has the index of each mark's last checksum. The publisher's own checksum comes before the snapshot's end,
// so one behind the end is from a replica that differs.
type objections map[int64]int64

// findEnd searches the log backwards from last, for the end of a snapshot whose mark is not before first, and to which
// no replica has objected. The index of that entry is -1 if there is none.
func (r *Replica) findEnd(ctx context.Context, first, last int64, seen objections) (end, int64, error) {
	for span := int64(64); last >= first; span = min(4*span, pageEntries) {
		from := max(first, last-span+1)
		var ends []*ledger.Entry
		err := r.readRange(ctx, from, last, allButEnds, func(entry *ledger.Entry) error {
			if c, ok := decodeChecksum(entry.GetBody()); ok && entry.GetChannel() == checksumChannel {
				seen[c.mark] = max(seen[c.mark], entry.GetIndex())
			} else if entry.GetChannel() == endChannel {
				ends = append(ends, entry)
			}
			return nil
		})
		if err != nil {
			return end{}, -1, err
		}
		for _, entry := range slices.Backward(ends) {
			index := entry.GetIndex()
			if e, ok := decodeEnd(entry.GetBody()); ok && e.mark >= first && e.mark < index && seen[e.mark] < index {
				return e, index, nil
			}
		}
		last = from - 1
	}
	return end{}, -1, nil
}

// download copies the snapshot that ends at the given index into a file.
func (r *Replica) download(ctx context.Context, e end, index int64) (*snapshotFile, error) {
	page, err := r.readPage(ctx, e.mark, e.mark, nil)
	if err != nil {
		return nil, err
	}
	if m, ok := decodeMark(page.GetEntries()[0].GetBody()); !ok || m.token != e.token {
		return nil, errDamaged.With("mark", e.mark).With("end", index)
	}
	position := ledger.Position{
		Next: e.mark + 1, GroupID: cmp.Or(page.GetGroupId(), noGroupID),
		Generation: page.GetGeneration().GetId(), GenerationNumber: page.GetGeneration().GetNumber(),
	}
	if e.size > r.folder.limit {
		return nil, ErrSnapshotTooLarge.WithMsg("the snapshot in the log is larger than this replica's limit").
			With("size", e.size).With("limit", r.folder.limit)
	}
	r.options.Logger.Info("the replica copies a snapshot from the ledger",
		slog.Int64("index", e.mark), slog.Int64("bytes", e.size))
	var readErr error
	_, err = r.folder.write(position, false, func(w *bufio.Writer) error {
		readErr = r.copyParts(ctx, w, e, index)
		return readErr
	})
	var file *snapshotFile
	if err == nil {
		file, err = r.folder.open(e.mark)
	}
	if err != nil && !errors.Is(err, readErr) {
		// The cause is only quoted, because the ledger's full disk is waited out, and this one is not.
		return nil, errDirectory.WithMsg("the snapshot of %d bytes could not be saved: %s", e.size, err.Error())
	}
	return file, err
}

// copyParts writes a snapshot's parts in their order, and leaves out the duplicates. It leaves the writer's error to
// its Flush.
func (r *Replica) copyParts(ctx context.Context, w *bufio.Writer, e end, index int64) error {
	content := &summing{to: w, limit: math.MaxInt64}
	var writeErr error
	err := r.readRange(ctx, e.mark+1, index-1, allButParts, func(entry *ledger.Entry) error {
		if p, ok := decodePart(entry.GetBody()); ok && entry.GetChannel() == partChannel &&
			p.token == e.token && p.offset == content.size {
			_, writeErr = content.Write(p.data)
		}
		return writeErr
	})
	switch {
	case writeErr != nil:
		return nil //nolint:nilerr // Flush returns it.
	case err == nil && (content.size != e.size || content.sum != e.sum):
		return errDamaged.With("mark", e.mark).With("end", index)
	}
	return err
}
