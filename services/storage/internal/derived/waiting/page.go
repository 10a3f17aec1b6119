package waiting

import (
	"cmp"
	"math/bits"
	"slices"
)

const pageEntries = 256

// flags has a bit for each entry of a page.
type flags [pageEntries / 64]uint64

func (f *flags) has(queueOffset int64) bool {
	return f[queueOffset%pageEntries/64]>>(queueOffset%64)&1 != 0
}

func (f *flags) set(queueOffset int64, on bool) {
	if f.has(queueOffset) != on {
		f[queueOffset%pageEntries/64] ^= 1 << (queueOffset % 64)
	}
}

func (f *flags) count() (n int64) {
	for _, word := range f {
		n += int64(bits.OnesCount64(word))
	}
	return n
}

// savedPage is the part of a page that a snapshot has.
type savedPage struct {
	First        Ref
	Next         int64 // no open entry is due before
	ClosedAt     int64 // log offset of the record that has last closed an entry
	Added, Bytes int64 // entries so far, and the size of their records
	Open, Marked flags
}

// outcomes has the bits that only half records need. A snapshot has them behind each page of that queue.
type outcomes struct {
	Provisional flags // rolled back by a check, or given up
	Dropped     flags // committed as a duplicate, and so Marked too
}

// page is the state of 256 entries in a row.
type page struct {
	savedPage
	outcomes outcomes
	position int // the page's index in its heap, while an entry is open
}

func (p *page) closed() bool { return p.Open == flags{} }

func (p *page) state(queueOffset int64) State {
	switch {
	case p.Open.has(queueOffset):
		return Open
	case p.Marked.has(queueOffset):
		return Marked
	case p.outcomes.Provisional.has(queueOffset):
		return Provisional
	}
	return Closed
}

// pageList has pages of one queue, in its order.
type pageList struct {
	pages []*page
	last  Entry // the newest record
	// latest is when the last record is due, with the caps; 0: it is not known yet. See CapDelays.
	latest int64
	caps   []delayCap
}

// search returns the position of the page of a queue offset, or of the next one.
func (l *pageList) search(queueOffset int64) (int, bool) {
	return slices.BinarySearchFunc(l.pages, queueOffset-queueOffset%pageEntries, func(p *page, first int64) int {
		return cmp.Compare(p.First.QueueOffset, first)
	})
}

// pageHeap is a heap.Interface that has on top the page that is due first.
type pageHeap []*page

func (h *pageHeap) Len() int { return len(*h) }

func (h *pageHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return a.Next < b.Next || a.Next == b.Next && a.First.pack() < b.First.pack()
}

func (h *pageHeap) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].position, s[j].position = i, j
}

func (h *pageHeap) Push(x any) {
	if p, ok := x.(*page); ok {
		p.position, *h = len(*h), append(*h, p)
	}
}

func (h *pageHeap) Pop() any {
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return nil
}
