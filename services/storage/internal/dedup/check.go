package dedup

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Check is one put on its way through a Filter. Its memory can serve one put after the other.
type Check struct {
	Put
	// Repeats has an element for each record after Hold, or none if no record is a repeat.
	Repeats []Repeat

	from   int64 // log offset from which on a first try is searched
	hashes []uint64
	view   record.View
}

// Put says how the records of a put are checked.
type Put struct {
	Topic  string
	Window time.Duration // 0: the topic has none
	// Named says that records have put ids. FirstTry is not 0 for a repeat: see the function of that name.
	Named    bool
	FirstTry int64
	// After is the log offset up to which first copies do not count; -1: all do.
	After int64
	Now   time.Time
}

// Repeat says of which message a record is a repeat. The zero value is for a record that has to be stored.
type Repeat struct {
	// First is a copy of the record in the log. SamePut says that another try of this very put has stored it.
	First   *record.View
	SamePut bool
	// Twin is the number, from 1, of an earlier record of the same put.
	Twin int
}

// Prepare does the reading for a put that may take long, and lets other puts pass meanwhile.
func (f *Filter) Prepare(ctx context.Context, c *Check) error {
	if c.FirstTry != 0 {
		c.from = f.ids.lookBack(c.FirstTry)
	}
	for more := c.FirstTry != 0; more && ctx.Err() == nil; {
		f.ids.mu.Lock()
		more = f.ids.readOn(c.from, c.Now.Unix())
		f.ids.mu.Unlock()
	}
	w := &f.window
	for more := c.Window > 0 && w.settled.Load() != f.windows(); more && ctx.Err() == nil; {
		now := f.o.Now()
		w.mu.Lock()
		w.adopt(f.windows(), now)
		more = w.covered[c.Topic] < c.Window && now.Before(w.patience) && w.readBack(now)
		w.mu.Unlock()
	}
	return ctx.Err()
}

// Hold fills c.Repeats for the records of a put, which are not stamped yet. Until Release no other copy of them passes.
func (f *Filter) Hold(c *Check, records [][]byte) {
	c.Repeats, c.hashes = c.Repeats[:0], c.hashes[:0]
	switch now := c.Now.Unix(); {
	case c.FirstTry != 0:
		f.ids.mu.Lock()
		for f.ids.readOn(c.from, now) {
		}
	case c.Named:
		f.ids.mu.RLock()
	}
	if c.Named && f.ids.table.used > 0 {
		f.findTries(c, records)
	}
	if c.Window > 0 {
		f.window.mu.Lock()
		f.findInWindow(c, records)
	}
}

func (c *Check) found(i, of int, r Repeat) {
	if len(c.Repeats) == 0 {
		c.Repeats = append(c.Repeats, make([]Repeat, of)...)
	}
	c.Repeats[i] = r
}

// Stores reports whether the record with that index has to be stored.
func (c *Check) Stores(i int) bool { return len(c.Repeats) == 0 || c.Repeats[i] == Repeat{} }

func (f *Filter) findTries(c *Check, records [][]byte) {
	for i, rec := range records {
		if record.Decode(rec, &c.view) != nil {
			continue
		}
		if first := f.ids.find(&c.view, c.After, c.Now.Unix()); first != nil {
			c.found(i, len(records), Repeat{First: first, SamePut: true})
			if c.FirstTry != 0 {
				f.ids.remember(first, c.Now.Unix())
			}
		}
	}
}

func (f *Filter) findInWindow(c *Check, records [][]byte) {
	w, v := &f.window, &c.view
	w.puts.Store(true)
	w.adopt(f.windows(), c.Now)
	window := w.windows.ByTopic[c.Topic]
	if window == 0 { // it was removed just now
		return
	}
	for w.readHead(w.log.End(), c.Now) {
	}
	var earlier map[uint64][]int // the records that are stored, by hash
	if len(records) > 1 {
		earlier = make(map[uint64][]int, len(records))
	}
	for i, rec := range records {
		if !c.Stores(i) || record.Decode(rec, v) != nil {
			continue
		}
		hash := w.hashOf(sentTo(v), v)
		if first := w.find(hash, v, window, c.After, c.Now); first != nil {
			c.found(i, len(records), Repeat{First: first})
			continue
		}
		equal := earlier[hash]
		if at := slices.IndexFunc(equal, func(j int) bool { return isTwin(records[j], v) }); at >= 0 {
			c.found(i, len(records), Repeat{Twin: equal[at] + 1})
			continue
		}
		if earlier != nil && len(equal) < maxEqual {
			earlier[hash] = append(equal, i)
		}
		c.hashes = append(c.hashes, hash)
	}
}

func isTwin(rec []byte, v *record.View) bool {
	first := new(record.View)
	return record.Decode(rec, first) == nil && sameMessage(first, v)
}

// Release ends a Hold. stored are the records that were appended meanwhile, as they are in the log.
func (f *Filter) Release(c *Check, stored [][]byte) {
	w, v, now := &f.window, &c.view, c.Now.Unix()
	for i, rec := range stored {
		if c.FirstTry == 0 && c.Window == 0 || record.Decode(rec, v) != nil {
			break
		}
		if c.FirstTry != 0 {
			f.ids.remember(v, now)
		}
		// This only spares the next put the reading of the record, which it has to do where others lie before it.
		if len(c.hashes) == len(stored) && v.PhysicalOffset == w.head {
			w.add(c.hashes[i], v, w.windows.ByTopic[c.Topic], now)
			w.head, w.last = w.head+int64(v.Size), anchorOf(v)
		}
	}
	*v = record.View{}
	if c.Window > 0 {
		w.mu.Unlock()
	}
	if c.FirstTry != 0 {
		f.ids.mu.Unlock()
	} else if c.Named {
		f.ids.mu.RUnlock()
	}
}
