package mappedfile

import (
	"container/list"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Above keptTableBytes, page tables are freed in the background. Above maxTableBytes, a reader that needs a further
	// table frees others first, so that no scan outruns the bound.
	keptTableBytes = 6 << 20
	maxTableBytes  = 8 << 20
	// liveTableBytes is what readers of the newest files may take beyond that, so that they never wait for a scan.
	liveTableBytes = 2 << 20
	// idleCheck is the time between two looks at a file. It loses its tables if nobody has read it in between.
	idleCheck = 15 * time.Second
)

// A page table is one page, with eight bytes for each page that it maps. It covers 1<<tableShift bytes of a file.
var (
	tableSize  = int64(os.Getpagesize())
	tableShift = uint(bits.TrailingZeros64(uint64(tableSize * tableSize / 8)))
)

// pageTables says which page tables the readers of a file may have caused. The budget's mu guards all changes, except
// for the changes of wasRead.
type pageTables struct {
	present []atomic.Uint64 // has a bit for each table; nil where memory needs no disk
	all     atomic.Bool     // all bits are set
	wasRead atomic.Bool     // since the last idle check
	bytes   int64           // of the budget
	place   *list.Element   // in the budget's files; nil while bytes is 0
	watched bool            // an idle check is pending
}

// tableBudget bounds the page tables of all mapped files of the process.
type tableBudget struct {
	bytes    atomic.Int64
	trimming atomic.Bool // a goroutine frees tables in the background
	freeMu   sync.Mutex  // held while the tables of a file are freed

	mu    sync.Mutex // never held during a system call
	files list.List  // of *File; the last one has most recently needed a further table
}

var budget tableBudget

// noteRead accounts for the page tables of [pos, pos+n). It takes no lock while the file has them already.
func (f *File) noteRead(pos, n int64) {
	t := &f.tables
	if n = min(n, f.size-pos); t.present == nil || n <= 0 {
		return
	}
	if !t.wasRead.Load() {
		t.wasRead.Store(true)
	}
	if t.all.Load() {
		return
	}
	for i, last := pos>>tableShift, (pos+n-1)>>tableShift; i <= last; i++ {
		if t.present[i>>6].Load()&(1<<(i&63)) == 0 {
			budget.trim(f.tableLimit())
			budget.add(f, i, last)
			return
		}
	}
}

// tableLimit returns the bytes of page tables above which the file's readers wait.
func (f *File) tableLimit() int64 {
	if f.isNewest() {
		return maxTableBytes + liveTableBytes
	}
	return maxTableBytes
}

// isNewest reports whether the file is one of the last two of its queue. The last one may have been made ahead.
func (f *File) isNewest() bool { return f.queue != nil && f.queue.Find(f.End()+f.size) == nil }

// tableCount returns how many tables of the lowest level map the whole file.
func (f *File) tableCount() int64 { return (f.size-1)>>tableShift + 1 }

// add counts the tables first to last of a file.
func (b *tableBudget) add(f *File, first, last int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, added := &f.tables, int64(0)
	if t.place == nil {
		t.place, added = b.files.PushBack(f), tableSize // This is the table of the level above.
	}
	b.files.MoveToBack(t.place)
	for i := first; i <= last; i++ {
		if word, bit := &t.present[i>>6], uint64(1)<<(i&63); word.Load()&bit == 0 {
			word.Or(bit)
			added += tableSize
		}
	}
	t.bytes += added
	t.all.Store(t.bytes > f.tableCount()*tableSize)
	if !t.watched {
		t.watched = true
		time.AfterFunc(idleCheck, func() { b.freeIfIdle(f) })
	}
	if b.bytes.Add(added) > keptTableBytes && !b.trimming.Swap(true) {
		go func() {
			defer b.trimming.Store(false)
			b.trim(keptTableBytes)
		}()
	}
}

// trim frees tables until they take at most limit bytes, or belong to a single file.
func (b *tableBudget) trim(limit int64) {
	for freed := true; freed && b.bytes.Load() > limit; {
		b.freeMu.Lock()
		f := b.oldest()
		if freed = f != nil && b.bytes.Load() > limit; freed {
			b.free(f)
		}
		b.freeMu.Unlock()
	}
}

// oldest returns the next file to lose its tables, or nil. The newest files of a queue come last.
func (b *tableBudget) oldest() *File {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.files.Len() < 2 {
		return nil
	}
	for e := b.files.Front(); e != b.files.Back(); e = e.Next() {
		if f, ok := e.Value.(*File); ok && !f.isNewest() {
			return f
		}
	}
	return b.files.Front().Value.(*File) //nolint:errcheck // the list has nothing else
}

// freeIfIdle frees the tables of a file without readers, or else looks again later. It does so even after trim has
// freed them, as a reader that held some of the file's memory at that time has caused tables that nobody counted.
func (b *tableBudget) freeIfIdle(f *File) {
	b.mu.Lock()
	inUse := f.tables.wasRead.Swap(false) || f.state.Load()&^shut > 0
	f.tables.watched = inUse
	b.mu.Unlock()
	if inUse {
		time.AfterFunc(idleCheck, func() { b.freeIfIdle(f) })
		return
	}
	b.freeMu.Lock()
	defer b.freeMu.Unlock()
	b.free(f)
}

// free clears the file's bits first, so that a reader who comes meanwhile is counted anew.
func (b *tableBudget) free(f *File) {
	bytes := b.remove(f)
	f.mapAnew()
	b.bytes.Add(-bytes)
}

// remove takes a file out of the list, and returns the bytes of its tables.
func (b *tableBudget) remove(f *File) (bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := &f.tables
	if t.place == nil {
		return 0
	}
	b.files.Remove(t.place)
	t.all.Store(false)
	for i := range t.present {
		t.present[i].Store(0)
	}
	bytes, t.bytes, t.place = t.bytes, 0, nil
	return bytes
}

// mapAnew has the kernel free the file's page tables. Pages that cannot be read stay zeros. It takes no lease, which
// could make the owner's Drain fail.
func (f *File) mapAnew() {
	f.repairs.mu.Lock()
	defer f.repairs.mu.Unlock()
	if f.mem == nil {
		return
	}
	restore := func(from, to int64) {
		if from < to {
			_ = f.read.Restore(from, to-from) // After a failure, the old mapping serves on.
		}
	}
	from := int64(0)
	for _, blanked := range f.repairs.pages {
		restore(from, blanked)
		from = blanked + int64(os.Getpagesize())
	}
	restore(from, f.size)
}
