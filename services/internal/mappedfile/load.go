package mappedfile

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// A region is read sequentially once readers have used denseParts of its 64 parts, alone or together. From there
	// on, one large read costs a cloud disk less than the small ones do.
	regionSize = 1 << 20
	partSize   = regionSize / 64
	denseParts = 16
	// groupRegions is how many regions are allocated together.
	groupRegions = 16
	// aheadRegions bounds how far the disk is ahead of sequential readers.
	aheadRegions = 2
	// usageLife is how long a page that was seen in memory is taken to be there.
	usageLife = 2 * time.Second
	// loadPiece bounds what one Load has the disk read at a time, bytes.
	loadPiece = 4 << 20
)

// region is what is known of regionSize bytes of a file. A wrong bit costs a page fault or a system call, no more.
type region struct {
	cached    [regionSize / vfs.CacheStretch]atomic.Uint64 // blocks that were seen in memory
	used      atomic.Uint64                                // parts that readers have asked for
	requested atomic.Bool                                  // it was read ahead
}

func (r *region) dense() bool { return bits.OnesCount64(r.used.Load()) >= denseParts }

// usage has the regions of a file. They are made in groups when they are needed, so that a look into each file of a
// long log takes little memory.
type usage []atomic.Pointer[[groupRegions]region]

func (u usage) region(i int64) *region {
	group := &u[i/groupRegions]
	if group.Load() == nil {
		group.CompareAndSwap(nil, new([groupRegions]region))
	}
	return &group.Load()[i%groupRegions]
}

// usage returns what is known of the file. All of it is forgotten after usageLife, so that readers need no clock, and
// a file without readers takes no memory.
func (f *File) usage() usage {
	if u := f.used.Load(); u != nil {
		return *u
	}
	u := make(usage, (f.size-1)/(groupRegions*regionSize)+1)
	if f.used.CompareAndSwap(nil, &u) {
		time.AfterFunc(usageLife, func() { f.used.Store(nil) })
	}
	return u
}

// blocks returns the bits of the stretch at start.
func (u usage) blocks(start int64) *atomic.Uint64 {
	return &u.region(start / regionSize).cached[start%regionSize/vfs.CacheStretch]
}

// mask returns which of the 64 units that begin at start have bytes of [from, to).
func mask(start, unit, from, to int64) uint64 {
	first, last := max(from-start, 0)/unit, min((to-1-start)/unit, 63)
	return ^uint64(0) >> (63 - last) &^ (1<<first - 1)
}

// Cached reports whether [pos, pos+n) can be read without the disk. It needs no lease, and is true for a file that
// gives none.
func (f *File) Cached(pos, n int64) bool {
	if f.cache == nil || n <= 0 {
		return true
	}
	u, to := f.usage(), min(pos+n, f.size)
	if u.seen(pos, to) || !f.Acquire() {
		return true
	}
	defer f.Release()
	return f.firstMissing(u, pos, to) == to
}

// seen reports whether all of [from, to) is known to be in memory.
func (u usage) seen(from, to int64) bool {
	for start := from - from%vfs.CacheStretch; start < to; start += vfs.CacheStretch {
		if mask(start, vfs.CacheBlock, from, to)&^u.blocks(start).Load() != 0 {
			return false
		}
	}
	return true
}

// firstMissing returns the first position of [from, to) that is not in memory, or to. It asks the kernel only about
// what it has not seen there.
func (f *File) firstMissing(u usage, from, to int64) int64 {
	for start := from - from%vfs.CacheStretch; start < to; start += vfs.CacheStretch {
		known := u.blocks(start)
		missing := mask(start, vfs.CacheBlock, from, to) &^ known.Load()
		if missing == 0 {
			continue
		}
		cached := f.cache.Cached(start)
		known.Or(cached)
		if missing &^= cached; missing != 0 {
			return max(from, start+int64(bits.TrailingZeros64(missing))*vfs.CacheBlock)
		}
	}
	return to
}

// Request has the disk begin with what a Load of the same arguments will wait for. Hold a lease.
func (f *File) Request(pos, n, end int64) {
	if f.cache == nil || n <= 0 {
		return
	}
	u := f.usage()
	f.request(u, pos, pos+n)
	f.use(u, pos, pos+n, end)
}

// request asks the disk for [from, to) from the first missing position on, which it returns.
func (f *File) request(u usage, from, to int64) int64 {
	if from = f.firstMissing(u, from, to); from < to {
		f.cache.Request(from, to-from)
	}
	return from
}

// Load brings [pos, pos+n) into memory, so that no page fault waits for the disk, see vfs.Cache. The disk reads just
// these pages, and further ones up to the position end where the file is read sequentially. Hold a lease.
func (f *File) Load(pos, n, end int64) {
	if f.cache == nil {
		return
	}
	for last := pos + n; pos < last; pos += loadPiece {
		u, to := f.usage(), min(pos+loadPiece, last)
		from := f.request(u, pos, to)
		f.use(u, pos, to, end)
		if from == to {
			continue
		}
		f.cache.Await(from, to-from)
		f.noteRead(from, to-from)
		u.see(from, to)
	}
}

// see notes that [from, to) is in memory.
func (u usage) see(from, to int64) {
	for start := from - from%vfs.CacheStretch; start < to; start += vfs.CacheStretch {
		u.blocks(start).Or(mask(start, vfs.CacheBlock, from, to))
	}
}

// use notes that a reader wants [from, to), and reads ahead when that makes a region dense.
func (f *File) use(u usage, from, to, end int64) {
	for i := from / regionSize; i*regionSize < to; i++ {
		r, parts := u.region(i), mask(i*regionSize, partSize, from, to)
		if parts&^r.used.Load() == 0 {
			continue
		}
		if before := r.used.Or(parts); bits.OnesCount64(before) < denseParts && r.dense() {
			f.readAhead(u, i, to, end)
		}
	}
}

// readAhead requests what follows the position from in region i, and a further region for each dense one before it. A
// single large message is no sequence: it has at most the rest of its own region read.
func (f *File) readAhead(u usage, i, from, end int64) {
	last := i
	for before := i - 1; before >= 0 && last-i < aheadRegions && u.region(before).dense(); before-- {
		last++
	}
	for ; i <= last && i*regionSize < end; i++ {
		lo, hi := max(from, i*regionSize), min((i+1)*regionSize, end)
		if lo < hi && !u.region(i).requested.Swap(true) {
			f.request(u, lo, hi)
		}
	}
}
