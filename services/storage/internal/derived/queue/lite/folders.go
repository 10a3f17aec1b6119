package lite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// This file deals with RocketMQ's form of the queues: consumequeue/<name>/0/<file>.

// tidyBatch bounds the folders that one Tidy removes.
const tidyBatch = 4096

// sectorSize is how many bytes a power loss keeps or loses together.
const sectorSize = 512

func (t *Table) queuesDir() string { return filepath.Join(t.root, "consumequeue") }

func (t *Table) folder(name string) string { return filepath.Join(t.queuesDir(), name, "0") }

// StartInfo is what Reconcile needs to know of the store at its start.
type StartInfo struct {
	First, End int64 // the offsets of the log
	// Taken says that RocketMQ has used the folder last, and Complete that it has stopped cleanly.
	Taken, Complete bool
}

// Reconcile compares the table with the folders that were found, once the log is read. A folder keeps the next offset
// of a queue whose messages retention has removed. RocketMQ has expired the queues that it has left without a folder.
func (t *Table) Reconcile(found StartInfo) error {
	t.mu.RLock()
	folders, trusted := t.folders, t.rebuilt || found.Taken
	t.mu.RUnlock()
	if len(folders) == 0 || found.Taken && found.End == 0 { // RocketMQ's log lies elsewhere
		return nil
	}
	next := make([]int64, len(folders))
	err := queuefile.ForEachParallel(len(folders), func(i int) error {
		if _, info := t.Lookup(folders[i]); !trusted || info.Min < info.Max {
			return nil
		}
		end, last, err := t.folderEnd(folders[i])
		if last.Blank() || last.End() <= found.First {
			next[i] = end
		}
		return err
	})
	if err != nil {
		return err
	}
	all := t.all()
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, name := range folders {
		t.reconcileFolder(name, next[i])
	}
	hadAll := t.exported || t.rebuilt // else RocketMQ may never have had a folder
	for _, q := range all {
		if found.Taken && found.Complete && hadAll && !q.hasFolder && !q.ended.Load() && q.End <= found.End {
			t.remove(q)
		}
	}
	t.folders = nil
	return nil
}

// reconcileFolder registers a folder. next is its next queue offset if the log has none of its messages, else 0.
func (t *Table) reconcileFolder(name string, next int64) {
	q := t.queues[name]
	if next > 0 && next <= maxOffset && (q == nil || q.Max != next) {
		if q != nil {
			t.remove(q)
		}
		q = t.add(name, next, 0)
	}
	if q == nil {
		t.stale = append(t.stale, name)
		return
	}
	q.hasFolder = true
}

// folderEnd returns the next queue offset and the last unit in a queue's folder; 0 if it has no unit.
func (t *Table) folderEnd(name string) (next int64, last queuefile.Unit, err error) {
	infos, err := t.fsys.ReadDir(t.folder(name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, last, nil
	}
	for _, info := range slices.Backward(infos) {
		start, ok := mappedfile.ParseName(info.Name)
		if !ok || info.Dir || err != nil {
			continue
		}
		var n int
		if n, last, err = t.fileEnd(filepath.Join(t.folder(name), info.Name), info.Size); n > 0 && err == nil {
			return start/queuefile.UnitSize + int64(n), last, nil
		}
	}
	if err != nil {
		err = fmt.Errorf("read queue %s: %w", name, err)
	}
	return 0, queuefile.Unit{}, err
}

// fileEnd returns the number of units in a file of size bytes, and the last one.
func (t *Table) fileEnd(name string, size int64) (n int, last queuefile.Unit, err error) {
	f, err := t.fsys.OpenFile(name, os.O_RDONLY|vfs.Brief, 0)
	if err != nil {
		return 0, last, err
	}
	var b [queuefile.UnitSize]byte
	at := func(i int) queuefile.Unit {
		if _, failure := f.ReadAt(b[:], int64(i)*queuefile.UnitSize); failure != nil && !errors.Is(failure, io.EOF) {
			err = failure
		}
		return queuefile.DecodeUnit(b[:])
	}
	// Most queues are short, and a read in the middle of the file would fill memory with its zeros.
	count, limit := int(size/queuefile.UnitSize), 1
	for limit < count && at(limit).Valid() {
		limit *= 2
	}
	if n = sort.Search(min(limit, count), func(i int) bool { return !at(i).Valid() }); n > 0 {
		last = at(n - 1)
	}
	return n, last, errors.Join(err, f.Close())
}

// Tidy removes some of the folders that are out of date, and reports whether more are left.
func (t *Table) Tidy() (more bool, err error) {
	t.mu.RLock()
	names := t.stale[:min(len(t.stale), tidyBatch)]
	t.mu.RUnlock()
	if len(names) == 0 {
		return false, nil
	}
	err = queuefile.ForEachParallel(len(names), func(i int) error {
		return t.fsys.RemoveAll(filepath.Join(t.queuesDir(), names[i]))
	})
	if err != nil {
		return true, fmt.Errorf("remove the folder of a lite topic: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stale = append([]string(nil), t.stale[len(names):]...)
	return len(t.stale) > 0, nil
}

// Export gives each queue a folder with files of fileSize bytes, durably, unless it has one that is up to date. What it
// has done when ctx ends need not be done again. Nothing is committed meanwhile or afterwards, and no Tidy runs.
func (t *Table) Export(ctx context.Context, fileSize int64) (err error) {
	defer t.lockFiles()()
	all := t.all()
	t.mu.RLock()
	more := len(t.stale) > 0
	t.mu.RUnlock()
	if len(all) == 0 && !more {
		return nil
	}
	for more && err == nil {
		more, err = t.Tidy()
		err = errors.Join(err, ctx.Err())
	}
	if err != nil {
		return err
	}
	err = queuefile.ForEachParallel(len(all), func(i int) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		s := t.stateOf(all[i])
		if err := t.export(&s, fileSize); err != nil {
			return fmt.Errorf("write queue %s: %w", s.Name, err)
		}
		return nil
	})
	if err == nil {
		err = t.syncFolders(ctx, all)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(t.fsys.SyncDir(t.queuesDir()), durable.MkdirAll(t.fsys, t.dir())); err != nil {
		return err
	}
	return durable.WriteFile(t.fsys, filepath.Join(t.dir(), exportedFile), nil)
}

func (t *Table) export(s *state, fileSize int64) error {
	emptied := s.Min == s.Max
	if emptied { // RocketMQ takes the next offset from the last unit, which points before the log
		s.Min, s.tail = s.Max-1, []queuefile.Unit{{LogOffset: max(s.End-1, 0), Size: 1}}
	}
	want, err := s.unit(s.Max - 1)
	if err != nil {
		return err
	}
	next, last, err := t.folderEnd(s.Name)
	if err != nil || next == s.Max && (emptied || last.EqualIgnoringExt(want)) && !t.hasGap(s, fileSize) {
		return err
	}
	dir := t.folder(s.Name)
	if next > 0 {
		if err := t.fsys.RemoveAll(dir); err != nil {
			return err
		}
	}
	if err := t.fsys.MkdirAll(dir, vfs.DirMode); err != nil {
		return err
	}
	perFile := fileSize / queuefile.UnitSize
	for from := s.Min - s.Min%perFile; from < s.Max; from += perFile {
		if err := t.exportFile(s, from, perFile); err != nil {
			return err
		}
	}
	return nil
}

// hasGap reports whether a queue's folder lacks a unit before its last one, or cannot be read. A power loss leaves such
// gaps in the files of an Export that has ended before its sync.
func (t *Table) hasGap(s *state, fileSize int64) bool {
	if t.exported || s.Max*queuefile.UnitSize <= min(sectorSize, fileSize) {
		return false
	}
	perFile := fileSize / queuefile.UnitSize
	for from := s.Min - s.Min%perFile; from < s.Max; from += perFile {
		name := filepath.Join(t.folder(s.Name), mappedfile.Name(from*queuefile.UnitSize))
		f, err := t.fsys.OpenFile(name, os.O_RDONLY|vfs.Brief, 0)
		if err != nil {
			return true
		}
		b := make([]byte, min(perFile, s.Max-from)*queuefile.UnitSize)
		if _, err = f.ReadAt(b, 0); errors.Join(err, f.Close()) != nil {
			return true
		}
		for u := range slices.Chunk(b, queuefile.UnitSize) {
			if !queuefile.DecodeUnit(u).Valid() {
				return true
			}
		}
	}
	return false
}

// exportFile writes the file that begins at the queue offset from.
func (t *Table) exportFile(s *state, from, perFile int64) error {
	name := filepath.Join(t.folder(s.Name), mappedfile.Name(from*queuefile.UnitSize))
	f, err := t.fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC|vfs.Brief, vfs.FileMode)
	if err != nil {
		return err
	}
	write := func(at int64, b []byte) error {
		_, err := f.WriteAt(b, (at-from)*queuefile.UnitSize)
		return err
	}
	err = f.Truncate(perFile * queuefile.UnitSize)
	if err == nil && from < s.Min {
		err = write(from, bytes.Repeat(queuefile.AppendUnit(nil, queuefile.BlankUnit()), int(s.Min-from)))
	}
	if err == nil {
		err = s.bytes(max(from, s.Min), min(from+perFile, s.Max), write)
	}
	return errors.Join(err, f.Close())
}
