package lineage

import (
	"math"
	"slices"
)

// maxTail bounds the epochs of a lineage that are saved and sent.
const maxTail = 32

// Entry is one epoch of a log.
type Entry struct {
	Epoch int64  `json:"epoch"`
	Start int64  `json:"start"` // offset of the log at which it began, bytes
	ID    uint64 `json:"id"`
}

// List is the epochs that wrote a log, the oldest first. It is never changed. An empty one is unknown.
type List []Entry

// Last returns the newest epoch, or the zero value.
func (l List) Last() Entry {
	if len(l) == 0 {
		return Entry{}
	}
	return l[len(l)-1]
}

// Tail returns the newest epochs, as many as are saved and sent.
func (l List) Tail() List { return l[max(0, len(l)-maxTail):] }

// Shared returns the offset below which the log of an epoch has the same bytes as the log of l; math.MaxInt64 for the
// last epoch of l. known may have that epoch's lineage, or its tail. Without it, the epoch is taken to have ended where
// the first later one of l began. That is exact for an epoch of l, and for one that was dropped from l as empty.
func (l List) Shared(epoch int64, known []List) int64 {
	other := Find(known, epoch)
	if other == nil {
		return l.start(slices.IndexFunc(l, func(e Entry) bool { return e.Epoch > epoch }))
	}
	for i, e := range slices.Backward(other) {
		if j := slices.Index(l, e); j >= 0 {
			return min(other.start(i+1), l.start(j+1))
		}
	}
	return min(other.start(0), l.start(0)) // what RocketMQ wrote before the first epoch
}

// start returns the offset at which entry i begins. An epoch that is not in the list has not begun.
func (l List) start(i int) int64 {
	if i < 0 || i >= len(l) {
		return math.MaxInt64
	}
	return l[i].Start
}

// Conflicts reports whether known has the lineage of an epoch, and l has another epoch with that number. Two masters
// that do not reach each other can choose the same one. Where they are the first ones, LogID keeps the logs apart.
func (l List) Conflicts(epoch int64, known []List) bool {
	other := Find(known, epoch)
	return len(other) > 1 && slices.ContainsFunc(l, func(e Entry) bool { return e.Epoch == epoch && e != other.Last() })
}

// Find returns the list that ends with an epoch, or nil.
func Find(lists []List, epoch int64) List {
	for _, l := range lists {
		if len(l) > 0 && l.Last().Epoch == epoch {
			return l
		}
	}
	return nil
}
