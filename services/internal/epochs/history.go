package epochs

import (
	"cmp"
	"slices"
)

// MaxTail is the number of epochs that [History.Tail] returns at most.
const MaxTail = 32

// Key identifies an epoch. The zero value stands for no epoch.
type Key struct {
	Number int64
	// ID is random. It distinguishes two epochs that have the same number.
	ID uint64
}

// Compare orders epochs by their numbers, and then by their ids.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Number, other.Number), cmp.Compare(k.ID, other.ID))
}

// Generation returns the generation to which the epoch belongs.
func (k Key) Generation() int64 { return GenerationOf(k.Number) }

// EntryAt returns the entry of the epoch in a log in which it begins at an offset.
func (k Key) EntryAt(start int64) Entry { return Entry{Epoch: k.Number, Start: start, ID: k.ID} }

// Entry is one epoch of a log.
type Entry struct {
	Epoch int64 // the number of the epoch, from 1
	Start int64 // the first offset that belongs to the epoch, in bytes
	ID    uint64
}

// Key returns the number and the id of the epoch.
func (e Entry) Key() Key { return Key{Number: e.Epoch, ID: e.ID} }

// MayFollow reports whether a history can have e after another entry. The zero value stands before the first entry.
func (e Entry) MayFollow(previous Entry) bool {
	return e.ID != 0 && e.Epoch > previous.Epoch && e.Start >= previous.Start
}

// History is the epochs that wrote a log, the oldest first. A history is shared freely, so its entries are never
// changed.
type History []Entry

// First returns the oldest epoch, which identifies the log of a broker group. An empty history gives the zero value.
func (l History) First() Entry {
	if len(l) == 0 {
		return Entry{}
	}
	return l[0]
}

// Last returns the newest epoch. An empty history gives the zero value.
func (l History) Last() Entry {
	if len(l) == 0 {
		return Entry{}
	}
	return l[len(l)-1]
}

// Has reports whether an epoch is in the history.
func (l History) Has(k Key) bool {
	return slices.ContainsFunc(l, func(e Entry) bool { return e.Key() == k })
}

// Tail returns the newest epochs, as many as config sync saves and sends.
func (l History) Tail() History { return l[max(0, len(l)-MaxTail):] }

// StartedBelow returns the epochs that began below an offset.
func (l History) StartedBelow(offset int64) History {
	n := len(l)
	for n > 0 && l[n-1].Start >= offset {
		n--
	}
	return l[:n]
}

// LogID returns what identifies a log for clients and config sync nodes. It is 0 if the log has never had a message.
func (l History) LogID(end int64) uint64 {
	if end == 0 {
		return 0
	}
	return l.First().ID
}

// HistoryEndingWith returns the history that ends with an epoch, or nil.
func HistoryEndingWith(histories []History, epoch int64) History {
	for _, l := range histories {
		if len(l) > 0 && l.Last().Epoch == epoch {
			return l
		}
	}
	return nil
}
