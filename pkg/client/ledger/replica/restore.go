package replica

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

// A page is one read of the log. These constants bound it.
const (
	pageBytes   = 2 << 20
	pageEntries = 4096
)

// loadLocal restores the newest intact file, if there is one.
func (r *Replica) loadLocal() error {
	marks, err := r.folder.marks()
	if err != nil {
		return err
	}
	for _, mark := range marks {
		file, err := r.folder.openChecked(mark)
		if err == nil {
			return r.restore(file)
		}
		if !errors.Is(err, errDamaged) {
			return err
		}
		r.options.Logger.Warn("the replica removes a snapshot that it cannot use", slog.Any("error", err))
		if err := r.folder.fs.Remove(r.folder.path(mark)); err != nil {
			return err
		}
	}
	return nil
}

// restore replaces the state by a file's, and closes the file.
func (r *Replica) restore(file *snapshotFile) error {
	defer file.Close() //nolint:errcheck // It was only read.
	content := bufio.NewReaderSize(file.content(), bufferSize)
	record, err := readRecord(content, r.record.limits)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.machine.Restore(content); err != nil {
		// The cause is only quoted, so that it is not taken for an error of the ledger that a retry could mend.
		err = fmt.Errorf("the Machine could not restore %s: %s", r.folder.path(file.mark()), err.Error())
		r.next.Close(ErrStopped.Wrap(err)) // No Read may see the half-restored state.
		return err
	}
	r.record, r.position = record, file.position
	r.schedule.saved(file.mark(), file.size)
	r.next.Advance(r.position.Next)
	// The entries that calls wait for may be among those that the snapshot replaces.
	r.submissions.settleAll(record.lookUp)
	r.ownSnapshots.settleAll(func(token) (outcome, bool) { return outcome{err: errMarkSkipped}, true })
	return nil
}

// loadFromLog restores the newest complete snapshot in the log that is ahead of the state. If there is none, the log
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
	for last := late.GetCommittedIndex(); ; {
		e, index, err := r.findEnd(ctx, first, last)
		switch {
		case err != nil:
			return err
		case index < 0 && first > r.position.Next:
			return ErrNoSnapshot.With("needed", r.position.Next).With("first", first)
		case index < 0:
			return nil
		}
		file, err := r.download(ctx, e, index)
		if err == nil {
			r.keep(e.mark)
			return r.restore(file)
		}
		if !errors.Is(err, errDamaged) {
			return err
		}
		r.options.Logger.Warn("the replica skips a snapshot in the log", slog.Any("error", err))
		last = index - 1
	}
}

func (r *Replica) readPage(ctx context.Context, from, last int64) (*ledgerv1.GetRangeResponse, error) {
	page, err := persist(ctx, r, func() (*ledgerv1.GetRangeResponse, error) {
		return r.client.GetRange(ctx, &ledgerv1.GetRangeRequest{
			Index: from, MaxEntries: int32(min(pageEntries, last-from+1)), MaxBytes: pageBytes,
		})
	})
	if err == nil && len(page.GetEntries()) == 0 {
		// A recovery has shortened the log, so the search begins again, as after a purge.
		return nil, ledger.ErrOutOfRange
	}
	return page, err
}

// findEnd reads the log backwards from last, up to the end of a snapshot whose mark is not before first. The index of
// that entry is -1 if there is none.
func (r *Replica) findEnd(ctx context.Context, first, last int64) (_ end, index int64, _ error) {
	for span := int64(1); last >= first; {
		from := max(first, last-span+1)
		page, err := r.readPage(ctx, from, last)
		if err != nil {
			return end{}, -1, err
		}
		if page.GetNextIndex() <= last { // The entries are too large for so long a span.
			span = max(1, (last-from+1)/2)
			continue
		}
		for _, entry := range slices.Backward(page.GetEntries()) {
			if e, ok := decodeEnd(entry.GetBody()); ok && entry.GetChannel() == endChannel &&
				e.mark >= first && e.mark < entry.GetIndex() {
				return e, entry.GetIndex(), nil
			}
		}
		last, span = from-1, min(2*span, pageEntries)
	}
	return end{}, -1, nil
}

// download copies the snapshot that ends at the given index into a file.
func (r *Replica) download(ctx context.Context, e end, index int64) (*snapshotFile, error) {
	page, err := r.readPage(ctx, e.mark, e.mark)
	if err != nil {
		return nil, err
	}
	damaged := errDamaged.With("mark", e.mark).With("end", index)
	if m, ok := decodeMark(page.GetEntries()[0].GetBody()); !ok || m.token != e.token {
		return nil, damaged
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
	_, err = r.folder.write(position, func(w *bufio.Writer) error {
		size, sum, err := r.copyParts(ctx, w, e, index)
		if err == nil && (size != e.size || sum != e.sum) {
			return damaged
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return r.folder.open(e.mark)
}

// copyParts writes a snapshot's parts in their order, and leaves out the duplicates.
func (r *Replica) copyParts(ctx context.Context, w *bufio.Writer, e end, index int64) (size int64, sum uint32, _ error) {
	for next := e.mark + 1; next < index; {
		page, err := r.readPage(ctx, next, index-1)
		if err != nil {
			return 0, 0, err
		}
		for _, entry := range page.GetEntries() {
			p, ok := decodePart(entry.GetBody())
			if !ok || entry.GetChannel() != partChannel || p.token != e.token || p.offset != size {
				continue
			}
			if _, err := w.Write(p.data); err != nil {
				return 0, 0, err
			}
			size, sum = size+int64(len(p.data)), ieeecrc.Update(sum, p.data)
		}
		next = page.GetNextIndex()
	}
	return size, sum, nil
}
