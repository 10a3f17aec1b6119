package queuefile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// FileRange is a sequence of files without a gap, from byte offset Lo to Hi. It is empty if both are equal.
type FileRange struct{ Lo, Hi int64 }

// Empty reports whether there is no file.
func (r FileRange) Empty() bool { return r.Lo == r.Hi }

// FileList is the files of one queue. The package comment says who may call which method.
type FileList struct {
	pool     *Pool
	dir      string
	fileSize int64

	ActiveRange FileRange
	// RangesFoundAtOpen are the ranges among which KeepOnlyRangeAt chooses ActiveRange.
	RangesFoundAtOpen []FileRange
	// DirChanged says that files were made or removed since the caller cleared it.
	DirChanged bool
	// NewlyUnpacked says that the files were restored from the packed file since the caller cleared it.
	NewlyUnpacked bool

	packed      atomic.Pointer[PackedQueue]
	timesPacked atomic.Int64 // counts the calls of SwitchToPacked

	shortFileStarts []int64 // starts of found files that a crash has left without their length
}

// NewFileList makes a file list without files in a folder that need not exist. size is the length of its files, bytes.
func NewFileList(p *Pool, dir string, size int64) FileList {
	return FileList{pool: p, dir: dir, fileSize: size}
}

// Dir returns the folder.
func (r *FileList) Dir() string { return r.dir }

// queueName is topic/queueId.
func (r *FileList) queueName() string {
	return filepath.Join(filepath.Base(filepath.Dir(r.dir)), filepath.Base(r.dir))
}

// FileStart returns the start of the file that holds byte pos.
func (r *FileList) FileStart(pos int64) int64 { return pos - pos%r.fileSize }

// AddFoundFile registers a file that was found on disk; the calls come in ascending order. A file that a crash has left
// short reads as if zeros followed, until KeepOnlyRangeAt extends it.
func (r *FileList) AddFoundFile(start, length int64) {
	if length < r.fileSize {
		r.shortFileStarts = append(r.shortFileStarts, start)
	}
	if n := len(r.RangesFoundAtOpen); n > 0 && r.RangesFoundAtOpen[n-1].Hi == start {
		r.RangesFoundAtOpen[n-1].Hi += r.fileSize
	} else {
		r.RangesFoundAtOpen = append(r.RangesFoundAtOpen, FileRange{start, start + r.fileSize})
	}
}

func (r *FileList) extendShortFiles() error {
	for i, start := range slices.Backward(r.shortFileStarts) {
		if start < r.ActiveRange.Lo || start >= r.ActiveRange.Hi {
			continue
		}
		f, err := r.pool.fsys.OpenFile(fileKey{r, start}.path(), os.O_RDWR, 0)
		if err != nil {
			return fmt.Errorf("open queue file: %w", err)
		}
		if err := errors.Join(f.Truncate(r.fileSize), f.Close()); err != nil {
			return fmt.Errorf("lengthen queue file: %w", err)
		}
		r.DirChanged = true
		r.shortFileStarts = slices.Delete(r.shortFileStarts, i, i+1)
	}
	return nil
}

// ReadAt reads bytes that lie inside one file.
func (r *FileList) ReadAt(b []byte, pos int64) (err error) {
	for {
		moves, e := r.timesPacked.Load(), r.Packed()
		if e != nil {
			err = e.ReadAt(b, pos)
		} else {
			err = r.readFile(b, pos)
		}
		if e == r.Packed() && moves == r.timesPacked.Load() { // else the bytes have moved meanwhile
			return err
		}
	}
}

func (r *FileList) readFile(b []byte, pos int64) error {
	start := r.FileStart(pos)
	h, err := r.pool.acquire(fileKey{r, start})
	if err != nil {
		return err
	}
	n, err := h.file.ReadAt(b, pos-start)
	if errors.Is(err, io.EOF) { // short, and not ours to change
		clear(b[n:])
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("read queue file: %w", err)
	}
	return errors.Join(err, r.pool.release(h))
}

// WriteAt writes bytes that may span files, and creates the next file when it is needed.
func (r *FileList) WriteAt(b []byte, pos int64) error {
	for len(b) > 0 {
		start := r.FileStart(pos)
		if err := r.EnsureFile(start); err != nil {
			return err
		}
		n := min(int64(len(b)), start+r.fileSize-pos)
		h, err := r.pool.acquire(fileKey{r, start})
		if err != nil {
			return err
		}
		if _, err = h.file.WriteAt(b[:n], pos-start); err != nil {
			err = fmt.Errorf("write queue file: %w", err)
		}
		if err := errors.Join(err, r.pool.release(h)); err != nil {
			return err
		}
		b = b[n:]
		pos += n
	}
	return nil
}

// EnsureFile makes the file at start, full of zeros, when it is not there.
func (r *FileList) EnsureFile(start int64) error {
	if err := r.Unpack(); err != nil {
		return err
	}
	if r.HasFileAt(start) {
		return r.extendShortFiles()
	}
	if err := r.pool.fsys.MkdirAll(r.dir, vfs.DirMode); err != nil {
		return fmt.Errorf("make queue folder: %w", err)
	}
	r.DirChanged = true
	h, err := r.pool.create(fileKey{r, start}, r.fileSize)
	if err != nil {
		return err
	}
	if err := r.pool.release(h); err != nil {
		return err
	}
	if r.ActiveRange.Empty() {
		r.ActiveRange.Lo = start
	}
	r.ActiveRange.Hi = start + r.fileSize
	return nil
}

// KeepOnlyRangeAt keeps the found range that has the file at start, or ends there, and removes all other files.
func (r *FileList) KeepOnlyRangeAt(start int64) error {
	runs := r.allRanges()
	r.RangesFoundAtOpen, r.ActiveRange = nil, FileRange{start, start}
	for _, run := range runs {
		if start >= run.Lo && start <= run.Hi {
			r.ActiveRange = run
			continue
		}
		if err := r.removeRange(run); err != nil {
			return err
		}
	}
	if r.ActiveRange.Empty() {
		r.packed.Store(nil)
	}
	return r.extendShortFiles()
}

// HasFileAt reports whether there is a file for byte pos.
func (r *FileList) HasFileAt(pos int64) bool {
	return pos >= r.ActiveRange.Lo && pos < r.ActiveRange.Hi
}

// HasFiles reports whether there are files.
func (r *FileList) HasFiles() bool { return len(r.RangesFoundAtOpen) > 0 || !r.ActiveRange.Empty() }

// SelectLastRange makes the last found range the list's files, and changes nothing on the disk. There must be files.
func (r *FileList) SelectLastRange() {
	runs := r.allRanges()
	r.RangesFoundAtOpen, r.ActiveRange = runs[:len(runs)-1], runs[len(runs)-1]
}

// IsAllZeros reports whether the files contain only zeros.
func (r *FileList) IsAllZeros() (bool, error) {
	if r.Packed() != nil {
		return false, nil
	}
	for start := r.ActiveRange.Lo; start < r.ActiveRange.Hi; start += r.fileSize {
		h, err := r.pool.acquire(fileKey{r, start})
		if err != nil {
			return false, err
		}
		at, err := firstNonZeroBlock(h.file, 0, r.fileSize)
		if err := errors.Join(err, r.pool.release(h)); err != nil || at < r.fileSize {
			return false, err
		}
	}
	return true, nil
}

// EndsAt reports whether pos lies in the last file of the file list, and only zeros follow.
func (r *FileList) EndsAt(pos int64) (bool, error) {
	if e := r.Packed(); e != nil {
		return pos == e.To*UnitSize, nil
	}
	start := r.FileStart(pos)
	if !r.HasFileAt(pos) || start+r.fileSize != r.ActiveRange.Hi || pos == start {
		return false, nil
	}
	h, err := r.pool.acquire(fileKey{r, start})
	if err != nil {
		return false, err
	}
	at, err := firstNonZeroBlock(h.file, pos-start, r.fileSize)
	return at >= r.fileSize, errors.Join(err, r.pool.release(h))
}

// Prefetch says that the bytes [from, to) of one file are read next. Without it, the first read of a short queue has the
// kernel read ahead, and fill pages of memory with the zeros that follow.
func (r *FileList) Prefetch(from, to int64) error {
	if !r.HasFileAt(from) || r.Packed() != nil {
		return nil
	}
	start := r.FileStart(from)
	h, err := r.pool.acquire(fileKey{r, start})
	if err != nil {
		return err
	}
	if fd, ok := h.file.Fd(); ok {
		adviseWillNeed(fd, from-start, to-from)
	}
	return r.pool.release(h)
}

// DeselectRange moves ActiveRange back to RangesFoundAtOpen.
func (r *FileList) DeselectRange() { r.RangesFoundAtOpen, r.ActiveRange = r.allRanges(), FileRange{} }

// RemoveFiles removes all files, and the folder and the one above it where they are empty then.
func (r *FileList) RemoveFiles() error {
	err := r.removeFromDisk()
	r.RangesFoundAtOpen, r.ActiveRange = nil, FileRange{}
	r.packed.Store(nil)
	return err
}

// removeFromDisk is RemoveFiles on the disk alone.
func (r *FileList) removeFromDisk() error {
	for _, run := range r.allRanges() {
		if err := r.removeRange(run); err != nil {
			return err
		}
	}
	r.removeFolders()
	return nil
}

// removeFolders removes the file list's folder and the one above it, where they are empty.
func (r *FileList) removeFolders() {
	if err := r.pool.fsys.Remove(r.dir); err == nil || isMissing(err) {
		_ = r.pool.fsys.Remove(filepath.Dir(r.dir)) // other queues of the topic may be in it
	}
}

func (r *FileList) allRanges() []FileRange {
	if r.ActiveRange.Empty() {
		return r.RangesFoundAtOpen
	}
	return append(r.RangesFoundAtOpen, r.ActiveRange)
}

// removeRange removes a range of files, the last one first. A reader that has one open can go on reading it.
func (r *FileList) removeRange(run FileRange) error {
	for start := run.Hi - r.fileSize; start >= run.Lo; start -= r.fileSize {
		k := fileKey{r, start}
		r.DirChanged = true
		err := r.pool.fsys.Remove(k.path())
		if isMissing(err) {
			err = nil
		}
		// This must follow the removal, or a reader could leave the old file in the pool under a new file's name.
		if err := errors.Join(err, r.pool.closeRemoved(k)); err != nil {
			return fmt.Errorf("remove queue file: %w", err)
		}
	}
	return nil
}

// DropBefore removes the files that end at or before pos, the first one first, and never the last one.
func (r *FileList) DropBefore(pos int64) error {
	for next := r.ActiveRange.Lo + r.fileSize; next <= pos && next < r.ActiveRange.Hi; next += r.fileSize {
		if err := r.removeRange(FileRange{r.ActiveRange.Lo, next}); err != nil {
			return err
		}
		r.ActiveRange.Lo = next
	}
	return nil
}

// Truncate removes the files after pos, which is above 0, and zeroes the rest of its file. If the first file begins at
// pos, it stays, as only its name still shows the queue's offset. changed says that bytes were zeroed.
func (r *FileList) Truncate(pos int64) (changed bool, err error) {
	if r.ActiveRange.Empty() {
		return false, nil
	}
	if err := r.Unpack(); err != nil {
		return false, err
	}
	end := r.ActiveRange.Hi
	keep := r.ActiveRange.Lo
	if pos == r.ActiveRange.Lo {
		keep += r.fileSize
	} else if pos > r.ActiveRange.Lo {
		keep = min(r.FileStart(pos-1)+r.fileSize, end)
	}
	if err := r.removeRange(FileRange{keep, end}); err != nil {
		return false, err
	}
	r.ActiveRange.Hi = keep
	if pos >= keep {
		return false, nil
	}
	start := r.FileStart(pos)
	h, err := r.pool.acquire(fileKey{r, start})
	if err != nil {
		return false, err
	}
	changed, err = zeroFrom(h.file, pos-start, r.fileSize)
	return changed, errors.Join(err, r.pool.release(h))
}

// Sync makes the bytes [from, to] durable in files, which is an earlier copy of ActiveRange. It skips removed files.
func (r *FileList) Sync(files FileRange, from, to int64) error {
	last := min(r.FileStart(to), files.Hi-r.fileSize)
	for start := max(r.FileStart(from), files.Lo); start <= last; start += r.fileSize {
		h, err := r.pool.acquire(fileKey{r, start})
		if isMissing(err) {
			continue
		}
		if err != nil {
			return err
		}
		if err := h.file.Sync(); err != nil {
			return ErrSync.With("queue", r.queueName()).With("file", mappedfile.Name(start)).Wrap(errors.Join(err, r.pool.release(h)))
		}
		if err := r.pool.release(h); err != nil {
			return err
		}
	}
	return nil
}
