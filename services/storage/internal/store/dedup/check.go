package dedup

import (
	"context"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const (
	// holdSteps bounds what Find reads for a repeat, in steps of about 1 MiB. Prepare has read all but the last records.
	holdSteps = 32
	// otherFields is by how much two records with the same body differ in size at most, bytes.
	otherFields = 64 << 10
)

// Check is one put on its way through a Filter. After Reset its memory serves the next put.
type Check struct {
	Put
	// Repeats has an element for each record after Find, or none if no record is a repeat.
	Repeats []Repeat
	// Withdrawn is true for the log offsets of first copies that do not count; it may be nil.
	Withdrawn map[int64]bool

	from    int64 // log offset from which on a first try is searched
	hashes  []uint64
	offsets []int64
	view    record.View
}

// Reset forgets the put.
func (c *Check) Reset() { c.Put, c.Repeats, c.Withdrawn, c.view = Put{}, nil, nil, record.View{} }

// Put says how the records of a put are checked.
type Put struct {
	Topic  string
	Window time.Duration // 0: the topic has none
	// Named says that records have put ids. FirstTry is not 0 for a repeat: see the function of that name.
	Named    bool
	FirstTry int64
	Now      time.Time
}

// Repeat says of which message a record is a repeat. The zero value is for a record that has to be stored.
type Repeat struct {
	// First is in the log. SamePut says that another try of this very put has stored it.
	First   *First
	SamePut bool
	// Twin is the number, from 1, of an earlier record of the same put.
	Twin int
}

// First describes a first copy as the result of its put did.
type First struct {
	Offset, QueueOffset, StoreTimestamp int64
	Size, QueueID                       int32
	StoreHost                           netip.AddrPort
	MessageID                           string
	Waits                               *waiting.Ticket
}

// Stores reports whether the record with that index has to be stored.
func (c *Check) Stores(i int) bool { return len(c.Repeats) == 0 || c.Repeats[i] == Repeat{} }

func (c *Check) found(i, of int, r Repeat) {
	if len(c.Repeats) == 0 {
		c.Repeats = make([]Repeat, of)
	}
	c.Repeats[i] = r
}

// MustPrepare reports whether Prepare may have something to read for the put.
func (f *Filter) MustPrepare(c *Check) bool {
	return c.FirstTry != 0 || c.Window > 0 && f.window.settled.Load() != f.windows()
}

// Prepare does the reading for a put that may take long, and lets other puts pass meanwhile.
func (f *Filter) Prepare(ctx context.Context, c *Check) error {
	if c.FirstTry != 0 {
		c.from = f.ids.lookBack(c.FirstTry)
	}
	for more := c.FirstTry != 0; more && ctx.Err() == nil; {
		f.ids.mu.Lock()
		more = f.ids.readOn(c.from, f.o.Now().Unix())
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

// Find fills c.Repeats for the records of a put, which are not stamped yet. It is called during a Hold that includes
// the put, and sees only what is in the log. It reports false if the put needs another Prepare first.
func (f *Filter) Find(c *Check, records [][]byte) bool {
	c.Repeats, c.hashes = nil, c.hashes[:0]
	for step := 0; c.FirstTry != 0 && f.ids.readOn(c.from, f.o.Now().Unix()); step++ {
		if step == holdSteps {
			return false
		}
	}
	if c.FirstTry != 0 || c.Named && f.ids.repeats.used > 0 {
		f.findTries(c, records)
	}
	if c.Window > 0 {
		f.findInWindow(c, records)
	}
	return true
}

// first returns the newest record at c.offsets that has at most maxSize bytes and is the same, or nil.
func (f *Filter) first(c *Check, maxSize int, same func(*record.View) bool) (first *First) {
	slices.Sort(c.offsets)
	for _, offset := range slices.Backward(slices.Compact(c.offsets)) {
		if first != nil || c.Withdrawn[offset] {
			continue
		}
		f.ids.log.at(offset, maxSize, func(v *record.View) {
			if same(v) {
				first = f.describe(v)
			}
		})
	}
	return first
}

func (f *Filter) describe(v *record.View) *First {
	id, _ := v.Property(record.PropertyUniqueKey)
	first := &First{v.PhysicalOffset, v.QueueOffset, v.StoreTimestamp, v.Size, v.QueueID, v.StoreHost, string(id), nil}
	if e, waits := f.o.Waiting.TicketOf(v); waits {
		first.Waits, first.QueueID, first.QueueOffset = &e, waiting.RealQueue(v), -1
	}
	return first
}

func (f *Filter) findTries(c *Check, records [][]byte) {
	v, now := &c.view, c.Now.Unix()
	for i, rec := range records {
		if record.Decode(rec, v) != nil {
			continue
		}
		id, _ := v.PutID()
		// A first try can only have been overtaken by a repeat.
		if c.offsets = f.ids.repeats.find(c.offsets[:0], f.ids.hash(id), now); c.FirstTry != 0 {
			c.offsets = f.ids.read.find(c.offsets, f.ids.hash(id), now)
		}
		if id == 0 || len(c.offsets) == 0 {
			continue
		}
		first := f.first(c, len(rec)+otherFields, func(first *record.View) bool { return samePut(first, v) })
		if first == nil {
			continue
		}
		c.found(i, len(records), Repeat{First: first, SamePut: true})
		if c.FirstTry != 0 {
			f.ids.remember(id, first.Offset, now)
		}
	}
}

func (f *Filter) findInWindow(c *Check, records [][]byte) {
	w, v := &f.window, &c.view
	if w.windows.ByTopic[c.Topic] == 0 { // it was removed just now
		return
	}
	for w.readHead(w.log.End(), c.Now) {
	}
	var earlier map[uint64][]int // the records before this one, by hash
	if len(records) > 1 {
		earlier = make(map[uint64][]int, len(records))
	}
	for i, rec := range records {
		if !c.Stores(i) || record.Decode(rec, v) != nil || isHalf(v) {
			continue
		}
		hash := w.hashOf(sentTo(v), v)
		equal := earlier[hash]
		if at := slices.IndexFunc(equal, func(j int) bool { return isTwin(records[j], v) }); at >= 0 {
			c.found(i, len(records), Repeat{Twin: equal[at] + 1})
			continue
		}
		if earlier != nil && len(equal) < maxEqual {
			earlier[hash] = append(equal, i)
		}
		if repeat := f.repeatInWindow(c, hash); repeat.First != nil {
			c.found(i, len(records), repeat)
		} else {
			c.hashes = append(c.hashes, hash)
		}
	}
}

// repeatInWindow looks for the first copy of c.view, which has that hash.
func (f *Filter) repeatInWindow(c *Check, hash uint64) Repeat {
	w, v := &f.window, &c.view
	if c.offsets = w.table.find(c.offsets[:0], hash, c.Now.Unix()); len(c.offsets) == 0 {
		return Repeat{}
	}
	maxSize := int(v.Size) + otherFields
	if _, keyed := v.Property(rocketmq.PropertyDedupKey); keyed {
		maxSize = math.MaxInt
	}
	first := f.first(c, maxSize, func(first *record.View) bool {
		return w.counts(c.Topic, first, c.Now) && sameMessage(first, v)
	})
	return Repeat{First: first}
}

func isTwin(rec []byte, v *record.View) bool {
	first := new(record.View)
	return record.Decode(rec, first) == nil && sameMessage(first, v)
}

// Stored notes the records of a put that were appended after Find, as they are in the log. The Hold still lasts.
func (f *Filter) Stored(c *Check, stored [][]byte) {
	w, v, now := &f.window, &c.view, c.Now.Unix()
	for i, rec := range stored {
		if c.FirstTry == 0 && c.Window == 0 || record.Decode(rec, v) != nil {
			break
		}
		if id, _ := v.PutID(); c.FirstTry != 0 {
			f.ids.remember(id, v.PhysicalOffset, now)
		}
		// This only spares the next put the reading of the record, which it has to do where others lie before it.
		if len(c.hashes) == len(stored) && v.PhysicalOffset == w.head {
			w.add(c.hashes[i], v, w.windows.ByTopic[c.Topic], now)
			w.head, w.last = w.head+int64(v.Size), anchorOf(v)
		}
	}
}
