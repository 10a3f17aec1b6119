package rangelock

import (
	"slices"
	"sync"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Lock orders the reads of many goroutines and the writes of one. Several files may share it.
type Lock struct {
	mu      sync.Mutex
	ended   sync.Cond // signals the end of a read or a write
	reading []byteRange
	writing byteRange // empty between writes
}

// byteRange is the bytes [from, to) of a file.
type byteRange struct{ from, to int64 }

func rangeOf(b []byte, pos int64) byteRange { return byteRange{pos, pos + int64(len(b))} }

func (r byteRange) overlaps(other byteRange) bool { return r.from < other.to && other.from < r.to }

// New returns a lock that is free.
func New() *Lock {
	l := new(Lock)
	l.ended.L = &l.mu
	return l
}

// File is a file whose ReadAt, ReadCached and WriteAt obey a Lock.
type File struct {
	vfs.File
	lock *Lock
}

// Guard puts a file under the lock.
func (l *Lock) Guard(f vfs.File) *File { return &File{f, l} }

// ReadAt reads once no write covers any of the bytes.
func (f *File) ReadAt(b []byte, pos int64) (int, error) {
	r := rangeOf(b, pos)
	f.lock.beginRead(r, true)
	defer f.lock.endRead(r)
	return f.File.ReadAt(b, pos)
}

// ReadCached reports whether it could fill b without waiting for the disk or for a write.
func (f *File) ReadCached(b []byte, pos int64) bool {
	r := rangeOf(b, pos)
	if !f.lock.beginRead(r, false) {
		return false
	}
	defer f.lock.endRead(r)
	return vfs.ReadCached(f.File, b, pos)
}

// WriteAt writes once the running reads of any of the bytes have ended. Later reads wait for it.
func (f *File) WriteAt(b []byte, pos int64) (int, error) {
	f.lock.beginWrite(rangeOf(b, pos))
	defer f.lock.endWrite()
	return f.File.WriteAt(b, pos)
}

// beginRead returns false if the read would have to wait and may not.
func (l *Lock) beginRead(r byteRange, mayWait bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r.overlaps(l.writing) {
		if !mayWait {
			return false
		}
		l.ended.Wait()
	}
	l.reading = append(l.reading, r)
	return true
}

func (l *Lock) endRead(r byteRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.reading, r)
	l.reading = slices.Delete(l.reading, i, i+1)
	l.ended.Broadcast()
}

func (l *Lock) beginWrite(r byteRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing = r
	for slices.ContainsFunc(l.reading, r.overlaps) {
		l.ended.Wait()
	}
}

func (l *Lock) endWrite() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing = byteRange{}
	l.ended.Broadcast()
}
