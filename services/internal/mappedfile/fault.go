package mappedfile

import (
	"errors"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// sector is the least that a disk reads or fails to read.
const sector = 4 << 10

// repairs is what a File knows of the parts of it that are not as they should be.
type repairs struct {
	any     atomic.Bool // there are some
	inPlace atomic.Bool // writes into reserved bytes need no new block
	mu      sync.Mutex  // guards what follows, and is held while the mapping is replaced or closed
	pages   []int64     // positions of pages that cannot be read, in order; their memory is zeros
	// [from, to) holds bytes that should be zeros and could not be overwritten, as the disk was full.
	from, to int64
}

// Guard calls use, which reads memory of the files. A page that the disk cannot read would end the process: here it becomes zeros,
// which are as damaged as a record can be, File.Unreadable names it from then on, and use is called again, to go on or to begin anew.
func Guard(files []*File, use func()) {
	for {
		addr, cause := fault(use)
		if cause == nil {
			return
		}
		i := slices.IndexFunc(files, func(f *File) bool { return f.holds(f.mem, addr) })
		if i < 0 || !files[i].blank(addr) {
			panic(cause)
		}
	}
}

// fault calls use and returns the address that it could not touch, and the panic which that was; nil: there was none.
func fault(use func()) (addr uintptr, cause any) {
	was := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(was)
		if cause = recover(); cause == nil {
			return
		}
		at, ok := cause.(interface {
			runtime.Error
			Addr() uintptr
		})
		if !ok {
			panic(cause)
		}
		addr = at.Addr()
	}()
	use()
	return 0, nil
}

func (f *File) holds(mem []byte, addr uintptr) bool {
	begin := uintptr(unsafe.Pointer(unsafe.SliceData(mem)))
	return addr >= begin && addr-begin < uintptr(len(mem))
}

// blank makes zeros of the page at addr; false: that cannot be done.
func (f *File) blank(addr uintptr) bool {
	page := int64(os.Getpagesize())
	pos := int64(addr - uintptr(unsafe.Pointer(unsafe.SliceData(f.mem))))
	pos -= pos % page
	f.repairs.mu.Lock()
	defer f.repairs.mu.Unlock()
	i, known := slices.BinarySearch(f.repairs.pages, pos)
	if known {
		return true // by somebody else, in the meantime
	}
	if f.read.Blank(pos, page) != nil {
		return false
	}
	f.repairs.pages = slices.Insert(f.repairs.pages, i, pos)
	f.repairs.any.Store(true)
	if f.unreadable != nil {
		f.unreadable(f.damage(pos), f.start+pos, f.start+min(pos+page, f.size))
	}
	return true
}

func (f *File) damage(pos int64) error {
	return ErrUnreadable.With("file", f.name).With("offset", f.start+pos)
}

// Touch reads a byte of each page of [pos, pos+n), under Guard, so that its memory can be used without one for a moment.
func (f *File) Touch(pos, n int64) {
	b := f.BytesFrom(pos, n)[:n]
	Guard([]*File{f}, func() { touch(b) })
}

// touch returns what keeps the compiler from leaving the loads out.
//
//go:noinline
func touch(b []byte) (sum byte) {
	for ; len(b) > sector; b = b[sector:] {
		sum |= b[0]
	}
	if len(b) > 0 {
		sum |= b[0] | b[len(b)-1]
	}
	return sum
}

// Read calls f with the first size bytes of a file, mapped; what the disk cannot read is zeros.
func Read(fsys vfs.FS, name string, size int64, f func(b []byte) error) error {
	h, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	file := newFile(name, 0, size, h)
	if err := file.mapForReading(); err != nil {
		return errors.Join(err, h.Close())
	}
	file.Acquire() // A file with a lease is not idle.
	file.Load(0, size, size)
	file.Touch(0, size)
	err = f(file.mem)
	file.Release()
	return errors.Join(err, file.close(0))
}

// Unreadable returns ErrUnreadable, with file and offset, when a page of [pos, pos+n) was met that the disk could not read.
func (f *File) Unreadable(pos, n int64) error {
	if page, bad := f.unreadablePage(pos, n); bad {
		return f.damage(max(page, pos))
	}
	return nil
}

func (f *File) unreadablePage(pos, n int64) (int64, bool) {
	if !f.repairs.any.Load() {
		return 0, false
	}
	f.repairs.mu.Lock()
	defer f.repairs.mu.Unlock()
	return f.repairs.next(pos, n)
}

// next returns the first unreadable page that has bytes of [pos, pos+n).
func (r *repairs) next(pos, n int64) (int64, bool) {
	i, _ := slices.BinarySearch(r.pages, pos-int64(os.Getpagesize())+1)
	if i < len(r.pages) && r.pages[i] < pos+n {
		return r.pages[i], true
	}
	return 0, false
}

// InPlace reports whether a write into the reserved file needs no new block.
func (f *File) InPlace() bool { return f.repairs.inPlace.Load() }

// Discard is Zero for bytes behind the end of what is in use. Where a copy-on-write disk is too full for that, the next write that
// begins at pos overwrites them; until then Settle fails, and the file must not count as closed cleanly.
func (f *File) Discard(pos, n int64) error {
	err := f.Zero(pos, n)
	if !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	r := &f.repairs
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from == r.to {
		r.from, r.to = pos, pos+n
	}
	r.from, r.to = min(r.from, pos), max(r.to, pos+n)
	r.any.Store(true)
	r.inPlace.Store(false)
	return nil
}

// Settle makes zeros of what Discard has left; vfs.ErrNoSpace while the disk is full.
func (f *File) Settle() error {
	r := &f.repairs
	r.mu.Lock()
	from, to := r.from, r.to
	r.mu.Unlock()
	if from == to {
		return nil
	}
	if err := f.Zero(from, to-from); err != nil {
		return err
	}
	return f.Sync()
}

// zeroPiece is how many zeros one buffer has, bytes.
const zeroPiece = 256 << 10

// writeOver is WritevAt on a file with repairs open. A page that cannot be read is written in full first, as a copy-on-write file
// system would read the rest of it; and what Discard has left behind the bytes becomes zeros with them.
func (f *File) writeOver(bufs [][]byte, pos, total int64) (int, error) {
	zeros, err := f.prepare(pos, total)
	if err != nil {
		return 0, err
	}
	if zeros > 0 {
		bufs = slices.Clone(bufs)
		piece := make([]byte, min(zeros, zeroPiece))
		for left := zeros; left > 0; left -= zeroPiece {
			bufs = append(bufs, piece[:min(left, zeroPiece)])
		}
	}
	n, err := f.file.WritevAt(bufs, pos)
	f.written(pos, int64(n)) // After an error, the caller keeps these bytes or discards them.
	return int(min(int64(n), total)), err
}

func (f *File) prepare(pos, n int64) (zeros int64, err error) {
	r := &f.repairs
	r.mu.Lock()
	defer r.mu.Unlock()
	for page, ok := r.next(pos, n); ok; page, ok = r.next(pos, n) {
		if err := f.renewPage(page); err != nil {
			return 0, err
		}
		r.pages = slices.DeleteFunc(r.pages, func(p int64) bool { return p == page })
	}
	if pos <= r.from && pos+n > r.from {
		zeros = max(0, r.to-pos-n)
	}
	return zeros, nil
}

// renewPage writes what can be read of a page, and zeros for the rest.
func (f *File) renewPage(page int64) error {
	buf := make([]byte, min(int64(os.Getpagesize()), f.size-page))
	for at := 0; at < len(buf); at += sector {
		part := buf[at:min(at+sector, len(buf))]
		if n, err := f.file.ReadAt(part, page+int64(at)); err != nil {
			clear(part[n:])
		}
	}
	if _, err := f.file.WriteAt(buf, page); err != nil {
		return err
	}
	return f.read.Restore(page, int64(len(buf)))
}

// written strikes [pos, pos+n) out of what Discard has left.
func (f *File) written(pos, n int64) {
	r := &f.repairs
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case pos <= r.from:
		r.from = min(r.to, max(r.from, pos+n))
	case pos < r.to && pos+n >= r.to:
		r.to = pos
	}
	r.any.Store(len(r.pages) > 0 || r.from < r.to)
}

// copyTo is ReadAt where the disk has failed: what cannot be read is zeros.
func (f *File) copyTo(p []byte, pos int64) int {
	n := 0
	Guard([]*File{f}, func() { n = copy(p, f.BytesFrom(pos, int64(len(p)))) })
	return n
}
