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
	// maxStepsUnderLock bounds what FindDuplicates reads for a retry, in steps of about 1 MiB. Prepare has read most.
	maxStepsUnderLock = 32
	// maxSizeDifference is by how many bytes two records with the same body can differ in size.
	maxSizeDifference = 64 << 10
)

// Check is one put on its way through a Filter. After Reset its memory serves the next put.
type Check struct {
	Put
	// Duplicates has an element for each record after FindDuplicates, or none if no record is a duplicate.
	Duplicates []Duplicate
	// WithdrawnOffsets has the log offsets of first copies that were recalled or rolled back. It may be nil.
	WithdrawnOffsets map[int64]bool

	searchFrom int64 // log offset from which on a first try is searched
	hashes     []uint64
	candidates []int64
	view       record.View
}

// Reset forgets the put.
func (c *Check) Reset() {
	c.Put, c.Duplicates, c.WithdrawnOffsets, c.view = Put{}, nil, nil, record.View{}
}

// Put says how the records of a put are checked.
type Put struct {
	Topic  string
	Window time.Duration // the topic's deduplication window, or 0
	// HasPutIDs says that the records have put ids. FirstTryTime is not 0 for a retry: see the function of that name.
	HasPutIDs    bool
	FirstTryTime int64
	Now          time.Time
}

// Duplicate names the earlier copy of a record. The zero value is for a record that has to be stored.
type Duplicate struct {
	// First is the copy in the log. SamePut says that another try of this very put has stored it.
	First   *FirstCopy
	SamePut bool
	// EarlierInBatch is the number, from 1, of an equal earlier record in the same put.
	EarlierInBatch int
}

// FirstCopy describes the stored copy of a message, as the result of its put did.
type FirstCopy struct {
	Offset, QueueOffset, StoreTimestamp int64
	Size, QueueID                       int32
	StoreHost                           netip.AddrPort
	MessageID                           string
	Ticket                              *waiting.Ticket
}

// MustStore reports whether the record with that index has to be stored.
func (c *Check) MustStore(i int) bool {
	return len(c.Duplicates) == 0 || c.Duplicates[i] == Duplicate{}
}

func (c *Check) setDuplicate(i, of int, r Duplicate) {
	if len(c.Duplicates) == 0 {
		c.Duplicates = make([]Duplicate, of)
	}
	c.Duplicates[i] = r
}

// MustPrepare reports whether Prepare may have something to read for the put.
func (f *Filter) MustPrepare(c *Check) bool {
	return c.FirstTryTime != 0 || c.Window > 0 && f.window.backfilledFor.Load() != f.windows()
}

// Prepare does the reading for a put that may take long, and lets other puts pass meanwhile.
func (f *Filter) Prepare(ctx context.Context, c *Check) error {
	if c.FirstTryTime != 0 {
		c.searchFrom = f.putIDs.searchStart(c.FirstTryTime)
	}
	for more := c.FirstTryTime != 0; more && ctx.Err() == nil; {
		f.putIDs.mu.Lock()
		more = f.putIDs.scanMore(c.searchFrom, f.opts.Now().Unix())
		f.putIDs.mu.Unlock()
	}
	w := &f.window
	for more := c.Window > 0 && w.backfilledFor.Load() != f.windows(); more && ctx.Err() == nil; {
		now := f.opts.Now()
		w.mu.Lock()
		w.configure(f.windows(), now)
		more = w.coveredWindows[c.Topic] < c.Window && now.Before(w.backfillDeadline) && w.readBackfill(now)
		w.mu.Unlock()
	}
	return ctx.Err()
}

// FindDuplicates fills c.Duplicates for the records of a put, which are not stamped yet. It is called after a LockGroup
// that includes the put, and sees only what is in the log. It reports false if the put needs another Prepare first.
func (f *Filter) FindDuplicates(c *Check, records [][]byte) bool {
	c.Duplicates, c.hashes = nil, c.hashes[:0]
	for step := 0; c.FirstTryTime != 0 && f.putIDs.scanMore(c.searchFrom, f.opts.Now().Unix()); step++ {
		if step == maxStepsUnderLock {
			return false
		}
	}
	if c.FirstTryTime != 0 || c.HasPutIDs && f.putIDs.retried.usedSlots > 0 {
		f.findByPutID(c, records)
	}
	if c.Window > 0 {
		f.findInWindow(c, records)
	}
	return true
}

// findCopy returns the newest record at c.candidates that has at most maxSize bytes and passes a test, or nil.
func (f *Filter) findCopy(c *Check, maxSize int, same func(*record.View) bool) (first *FirstCopy) {
	slices.Sort(c.candidates)
	for _, offset := range slices.Backward(slices.Compact(c.candidates)) {
		if first != nil || c.WithdrawnOffsets[offset] {
			continue
		}
		f.putIDs.log.withRecord(offset, maxSize, func(v *record.View) {
			if same(v) {
				first = f.firstCopyOf(v)
			}
		})
	}
	return first
}

func (f *Filter) firstCopyOf(v *record.View) *FirstCopy {
	id, _ := v.Property(record.PropertyUniqueKey)
	first := &FirstCopy{v.PhysicalOffset, v.QueueOffset, v.StoreTimestamp, v.Size, v.QueueID, v.StoreHost, string(id), nil}
	if e, waits := f.opts.TicketRules.TicketOf(v); waits {
		first.Ticket, first.QueueID, first.QueueOffset = &e, waiting.RealQueue(v), -1
	}
	return first
}

func (f *Filter) findByPutID(c *Check, records [][]byte) {
	v, now := &c.view, c.Now.Unix()
	for i, rec := range records {
		if record.Decode(rec, v) != nil {
			continue
		}
		id, _ := v.PutID()
		// A first try can only be a duplicate if its retry has overtaken it.
		if c.candidates = f.putIDs.retried.find(c.candidates[:0], f.putIDs.hash(id), now); c.FirstTryTime != 0 {
			c.candidates = f.putIDs.scanned.find(c.candidates, f.putIDs.hash(id), now)
		}
		if id == 0 || len(c.candidates) == 0 {
			continue
		}
		first := f.findCopy(c, len(rec)+maxSizeDifference, func(first *record.View) bool { return samePut(first, v) })
		if first == nil {
			continue
		}
		c.setDuplicate(i, len(records), Duplicate{First: first, SamePut: true})
		if c.FirstTryTime != 0 {
			f.putIDs.remember(id, first.Offset, now)
		}
	}
}

func (f *Filter) findInWindow(c *Check, records [][]byte) {
	w, v := &f.window, &c.view
	if w.windows.ByTopic[c.Topic] == 0 { // The topic's window was removed just now.
		return
	}
	for w.readNewRecords(w.log.End(), c.Now) {
	}
	var earlier map[uint64][]int // the records before this one, by hash
	if len(records) > 1 {
		earlier = make(map[uint64][]int, len(records))
	}
	for i, rec := range records {
		if !c.MustStore(i) || record.Decode(rec, v) != nil || isHalf(v) {
			continue
		}
		hash := w.hashOf(originalTopic(v), v)
		equal := earlier[hash]
		if at := slices.IndexFunc(equal, func(j int) bool { return isSameMessage(records[j], v) }); at >= 0 {
			c.setDuplicate(i, len(records), Duplicate{EarlierInBatch: equal[at] + 1})
			continue
		}
		if earlier != nil && len(equal) < maxEqual {
			earlier[hash] = append(equal, i)
		}
		if duplicate := f.duplicateInWindow(c, hash); duplicate.First != nil {
			c.setDuplicate(i, len(records), duplicate)
		} else {
			c.hashes = append(c.hashes, hash)
		}
	}
}

// duplicateInWindow looks for the first copy of c.view, which has that hash.
func (f *Filter) duplicateInWindow(c *Check, hash uint64) Duplicate {
	w, v := &f.window, &c.view
	if c.candidates = w.table.find(c.candidates[:0], hash, c.Now.Unix()); len(c.candidates) == 0 {
		return Duplicate{}
	}
	maxSize := int(v.Size) + maxSizeDifference
	if _, keyed := v.Property(rocketmq.PropertyDedupKey); keyed {
		maxSize = math.MaxInt
	}
	first := f.findCopy(c, maxSize, func(first *record.View) bool {
		return w.contains(c.Topic, first, c.Now) && sameMessage(first, v)
	})
	return Duplicate{First: first}
}

func isSameMessage(rec []byte, v *record.View) bool {
	first := new(record.View)
	return record.Decode(rec, first) == nil && sameMessage(first, v)
}

// AddStored registers the appended records of a put, as they are in the log. The group is still locked.
func (f *Filter) AddStored(c *Check, stored [][]byte) {
	w, v, now := &f.window, &c.view, c.Now.Unix()
	for i, rec := range stored {
		if c.FirstTryTime == 0 && c.Window == 0 || record.Decode(rec, v) != nil {
			break
		}
		if id, _ := v.PutID(); c.FirstTryTime != 0 {
			f.putIDs.remember(id, v.PhysicalOffset, now)
		}
		// If the record is the next one that the window lacks, adding it here spares the next put a read of the log.
		if len(c.hashes) == len(stored) && v.PhysicalOffset == w.scannedTo {
			w.add(c.hashes[i], v, w.windows.ByTopic[c.Topic], now)
			w.scannedTo, w.lastRecord = w.scannedTo+int64(v.Size), identityOf(v)
		}
	}
}
