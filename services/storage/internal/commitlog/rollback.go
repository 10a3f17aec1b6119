package commitlog

import (
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/truncation"
)

// Kept is a range of the log that was saved before it was truncated.
type Kept = truncation.SavedRange

// RollbackDir is the folder of kept ranges, within a storage's folder. Each range has a folder of its name there, with
// files that are named by the offset of their first byte.
const RollbackDir = truncation.Dir

// ListRollbacks lists what was kept in the folder of a storage, by name.
func ListRollbacks(fsys vfs.FS, root string) ([]Kept, error) {
	return truncation.List(fsys, root)
}

// Rollback keeps [to, End) for the Truncate(to) or Reset that must follow before anything is appended. The part of the
// file that holds to is copied, durably; the truncation then moves entire files instead of removing them. All kept
// ranges together may take keep bytes: else truncation.ErrFull, and nothing is changed. What was kept before stays as it
// is, even if it has the same range and epoch.
func (l *Log) Rollback(to, epoch, keep int64) (Kept, error) {
	l.lockFlush()
	defer l.flushMu.Release()
	l.kept = nil
	if err := l.usable(); err != nil {
		return Kept{}, err
	}
	l.mu.Lock()
	first, end := l.FirstOffset(), l.end
	l.mu.Unlock()
	if to < first || to > end {
		return Kept{}, ErrOutOfRange.With("offset", to).With("first", first).With("end", end)
	}
	k, err := truncation.NewSavedRange(l.fsys, l.root, l.queue, to, end, epoch)
	if err != nil || to == end {
		return k, err
	}
	if err := truncation.CheckRollbackLimit(l.fsys, l.root, k, keep); err != nil {
		return Kept{}, err
	}
	if l.unflushedTail(to, end) == nil { // Otherwise the whole range is copied, and no file is moved.
		if err := l.flush(); err != nil {
			return Kept{}, err
		}
	}
	if err := truncation.SavePartialFile(l.fsys, l.root, l.queue, k); err != nil {
		return Kept{}, err
	}
	l.kept = &k
	return k, nil
}
