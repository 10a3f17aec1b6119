package mappedfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// shut is the bit of File.state that refuses new leases; the bits below count those that are out.
const shut = int64(1) << 62

// chunk is how many bytes are looked at in one piece.
const chunk = 4 << 10

// File is one file of a Queue. Reads and writes at disjoint positions may run concurrently; a position counts from the
// start of the file.
type File struct {
	queue    *Queue // nil for the file of Read
	name     string
	start    int64
	size     int64
	file     vfs.File
	read     vfs.Mapping // nil when not mapped
	mem      []byte
	release  func() // Release, made once
	reserved atomic.Bool
	repairs  repairs
	tables   pageTables
	// unreadable is called with each page that the disk cannot read, and its offsets; it may be nil.
	unreadable func(err error, from, to int64)

	cache vfs.Cache             // of mem; nil where memory needs no disk
	used  atomic.Pointer[usage] // nil: the file was not read lately

	state atomic.Int64
	idle  chan struct{} // capacity 1: gets a value when the last lease of a shut file ends
}

func newFile(name string, start, size int64, f vfs.File) *File {
	file := &File{name: name, start: start, size: size, file: f, idle: make(chan struct{}, 1)}
	file.release = file.Release
	file.repairs.inPlace.Store(f.InPlace())
	return file
}

// openFile opens the existing file at start.
func (q *Queue) openFile(start int64) (*File, error) {
	name := q.path(start)
	h, err := q.fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open file: %w", err)
	}
	f := newFile(name, start, q.FileSize(), h)
	f.queue, f.unreadable = q, q.o.Unreadable
	if q.o.Mapped {
		if err := f.mapForReading(); err != nil {
			return nil, errors.Join(err, h.Close())
		}
	}
	return f, nil
}

func (f *File) mapForReading() error {
	m, err := f.file.Map(f.size)
	if err != nil {
		return fmt.Errorf("map file: %w", err)
	}
	f.read, f.mem = m, m.Bytes()
	if f.cache, _ = f.read.(vfs.Cache); f.cache != nil {
		f.tables.present = make([]atomic.Uint64, (f.tableCount()+63)/64)
	}
	return nil
}

// Start returns the offset of the first byte, End that after the last one.
func (f *File) Start() int64 { return f.start }

// End returns the offset after the last byte.
func (f *File) End() int64 { return f.start + f.size }

// Acquire takes a lease; false: the file is being truncated, removed or closed.
func (f *File) Acquire() bool {
	if f.state.Add(1)&shut != 0 {
		f.Release()
		return false
	}
	return true
}

// Release ends a lease.
func (f *File) Release() {
	if f.state.Add(-1) == shut {
		select {
		case f.idle <- struct{}{}:
		default:
		}
	}
}

// ReleaseFunc returns Release as a value that costs no allocation.
func (f *File) ReleaseFunc() func() { return f.release }

// Drain refuses new leases and waits until those that are out have ended, at most for grace: then it lets leases through
// again and returns ErrBusy.
func (f *File) Drain(grace time.Duration) error {
	if f.state.Or(shut)&^shut == 0 {
		return nil
	}
	timer := time.NewTimer(grace)
	defer timer.Stop()
	for f.state.Load() != shut {
		select {
		case <-f.idle:
		case <-timer.C:
			leases := f.state.And(^shut) &^ shut
			return ErrBusy.With("file", Name(f.start)).With("leases", leases).With("waited", grace)
		}
	}
	return nil
}

// Admit lets leases through again after a Drain.
func (f *File) Admit() { f.state.And(^shut) }

// Bytes is the mapped file for reading, nil when the queue is not mapped. Hold a lease while touching it, and do that under Guard
// or right after Touch: a page that the disk cannot read ends the process otherwise.
// The whole file counts against the bound on page tables, so use BytesFrom to read a part.
func (f *File) Bytes() []byte { return f.BytesFrom(0, f.size) }

// BytesFrom is Bytes()[pos:] for a caller that reads only the first n of these bytes.
func (f *File) BytesFrom(pos, n int64) []byte {
	f.noteRead(pos, n)
	return f.mem[pos:]
}

// ReadAt reads at a position, without the mapping. Of a mapped file what the disk cannot read is zeros, see Unreadable.
func (f *File) ReadAt(p []byte, pos int64) (int, error) {
	n, err := f.file.ReadAt(p, pos)
	if n < len(p) && f.mem != nil && pos+int64(len(p)) <= f.size {
		return f.copyTo(p, pos), nil
	}
	return n, err
}

// WriteAt writes p at a position, without the mapping, which shows it at once.
func (f *File) WriteAt(p []byte, pos int64) (int, error) {
	if pos < 0 || pos+int64(len(p)) > f.size {
		return 0, f.outside(pos, int64(len(p)))
	}
	if f.repairs.any.Load() {
		return f.writeOver([][]byte{p}, pos, int64(len(p)))
	}
	n, err := f.file.WriteAt(p, pos)
	return n, err
}

// WritevAt writes bufs side by side from a position.
func (f *File) WritevAt(bufs [][]byte, pos int64) (int, error) {
	total := int64(0)
	for _, b := range bufs {
		total += int64(len(b))
	}
	if pos < 0 || pos+total > f.size {
		return 0, f.outside(pos, total)
	}
	if f.repairs.any.Load() {
		return f.writeOver(bufs, pos, total)
	}
	n, err := f.file.WritevAt(bufs, pos)
	if u := f.used.Load(); u != nil && n > 0 { // Readers of the new bytes need not ask the kernel where these are.
		u.see(pos, pos+int64(n))
	}
	return n, err
}

func (f *File) outside(pos, n int64) error {
	return fmt.Errorf("write %s: bytes [%d, %d) are outside of the file of %d", Name(f.start), pos, pos+n, f.size)
}

// Reserve allocates all blocks of the file, once; vfs.ErrNoSpace when they do not fit. Where the file is InPlace no
// write into it needs another one.
func (f *File) Reserve() error {
	if f.reserved.Load() {
		return nil
	}
	if err := f.file.Allocate(f.size); err != nil {
		return fmt.Errorf("reserve file: %w", err)
	}
	if !f.file.InPlace() { // The reservation may have shown it.
		f.repairs.inPlace.Store(false)
	}
	f.reserved.Store(true)
	return nil
}

// Zero makes [pos, pos+n) read as zeros. It works on a full disk too where the file is InPlace: what holds other bytes than zeros
// has its blocks.
func (f *File) Zero(pos, n int64) error {
	if f.repairs.any.Load() {
		if _, err := f.prepare(pos, n); err != nil {
			return fmt.Errorf("zero file: %w", err)
		}
	}
	err := f.file.Zero(pos, n)
	if errors.Is(err, vfs.ErrNoSpace) {
		err = f.overwrite(pos, n)
	}
	if err != nil {
		return fmt.Errorf("zero file: %w", err)
	}
	if f.repairs.any.Load() {
		f.written(pos, n)
	}
	return nil
}

// overwrite writes zeros where there are other bytes.
func (f *File) overwrite(pos, n int64) error {
	buf, zeros := make([]byte, chunk), make([]byte, chunk)
	for end := pos + n; pos < end; {
		part := buf[:min(chunk-pos%chunk, end-pos)]
		m, err := f.file.ReadAt(part, pos)
		if m < len(part) {
			return err
		}
		if !bytes.Equal(part, zeros[:m]) {
			if _, err := f.file.WriteAt(zeros[:m], pos); err != nil {
				return err
			}
		}
		pos += int64(m)
	}
	return nil
}

// Sync makes everything written to the file durable. After an error the file must not be trusted: ErrSync.
func (f *File) Sync() error {
	if err := f.file.Sync(); err != nil {
		return ErrSync.With("file", Name(f.start)).Wrap(err)
	}
	return nil
}

// SyncPart is Sync for the n bytes at a position. Where the file system cannot sync a part, it syncs the whole file.
func (f *File) SyncPart(pos, n int64) error {
	part, ok := f.file.(vfs.PartSyncer)
	if !ok {
		return f.Sync()
	}
	if err := part.SyncPart(pos, n); err != nil {
		return ErrSync.With("file", Name(f.start)).Wrap(err)
	}
	return nil
}

// DataEnd returns an offset after which the file has only zeros, as far as the file system knows that without reading.
func (f *File) DataEnd() int64 { return f.start + vfs.DataEnd(f.file, f.size) }

// Fd returns the descriptor for sendfile, to be used under a lease; false where there is none.
func (f *File) Fd() (uintptr, bool) { return f.file.Fd() }

// close waits for the leases and releases memory and descriptor. On ErrBusy both stay.
func (f *File) close(grace time.Duration) error {
	if err := f.Drain(grace); err != nil {
		return err
	}
	budget.bytes.Add(-budget.remove(f))
	f.repairs.mu.Lock() // waits for mapAnew
	defer f.repairs.mu.Unlock()
	var errs []error
	if f.read != nil {
		errs = append(errs, f.read.Close())
	}
	f.read, f.mem = nil, nil
	errs = append(errs, f.file.Close())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close file: %w", err)
	}
	return nil
}
