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
	// maxStepsUnderLock bounds what FindDuplicates reads for a retry, in steps of about 1 MiB. ScanLogFor reads most.
	maxStepsUnderLock = 32
	// maxSizeDifference is by how many bytes two records with the same body can differ in size.
	maxSizeDifference = 64 << 10
)

// PutCheck is one put on its way through a Filter. After Reset its memory serves the next put.
type PutCheck struct {
	Put
	// Duplicates has an element for each record after FindDuplicates, or none if no record is a duplicate.
	Duplicates []Duplicate
	// CancelledCopyOffsets has the log offsets of first copies that were recalled or rolled back. It may be nil.
	CancelledCopyOffsets map[int64]bool

	firstTrySearchOffset int64 // log offset from which on a first try is searched
	newRecordHashes      []uint64
	candidateOffsets     []int64
	currentRecord        record.View
}

// Reset forgets the put.
func (c *PutCheck) Reset() {
	c.Put, c.Duplicates, c.CancelledCopyOffsets, c.currentRecord = Put{}, nil, nil, record.View{}
}

// Put says how the records of a put are checked.
type Put struct {
	Topic  string
	Window time.Duration // the topic's deduplication window, or 0
	// HasPutIDs says that the records have put ids. FirstTryTime is not 0 for a retry: see EarliestFirstTryTime.
	HasPutIDs    bool
	FirstTryTime int64
	Now          time.Time
}

// Duplicate names the earlier copy of a record. The zero value is for a record that has to be stored.
type Duplicate struct {
	// FirstCopy is the copy in the log. IsRetryOfSamePut says that another try of this very put has stored it.
	FirstCopy        *FirstCopy
	IsRetryOfSamePut bool
	// FirstCopyNumberInBatch is the number, from 1, of an equal earlier record in the same put.
	FirstCopyNumberInBatch int
}

// FirstCopy describes the stored copy of a message, as the result of its put did.
type FirstCopy struct {
	Offset, QueueOffset, StoreTimestamp int64
	Size, QueueID                       int32
	StoreHost                           netip.AddrPort
	MessageID                           string
	WaitingTicket                       *waiting.Ticket
}

// MustStore reports whether the record with that index has to be stored.
func (c *PutCheck) MustStore(i int) bool {
	return len(c.Duplicates) == 0 || c.Duplicates[i] == Duplicate{}
}

func (c *PutCheck) setDuplicate(i, of int, r Duplicate) {
	if len(c.Duplicates) == 0 {
		c.Duplicates = make([]Duplicate, of)
	}
	c.Duplicates[i] = r
}

// NeedsLogScan reports whether ScanLogFor may have something to read for the put.
func (f *Filter) NeedsLogScan(c *PutCheck) bool {
	return c.FirstTryTime != 0 || c.Window > 0 && f.windowIndex.backfilledWindows.Load() != f.currentWindows()
}

// ScanLogFor does the reading for a put that may take long, and lets other puts pass meanwhile.
func (f *Filter) ScanLogFor(ctx context.Context, c *PutCheck) error {
	if c.FirstTryTime != 0 {
		c.firstTrySearchOffset = f.putIDs.searchStartOffset(c.FirstTryTime)
	}
	for more := c.FirstTryTime != 0; more && ctx.Err() == nil; {
		f.putIDs.mu.Lock()
		more = f.putIDs.scanMore(c.firstTrySearchOffset, f.opts.Now().Unix())
		f.putIDs.mu.Unlock()
	}
	w := &f.windowIndex
	for more := c.Window > 0 && w.backfilledWindows.Load() != f.currentWindows(); more && ctx.Err() == nil; {
		now := f.opts.Now()
		w.mu.Lock()
		w.applyWindows(f.currentWindows(), now)
		more = w.indexedWindows[c.Topic] < c.Window && now.Before(w.backfillWaitDeadline) && w.readBackfill(now)
		w.mu.Unlock()
	}
	return ctx.Err()
}

// FindDuplicates fills c.Duplicates for the records of a put, which are not stamped yet. It is called after a LockGroup
// that includes the put, and sees only what is in the log. It reports false if the put needs another ScanLogFor first.
func (f *Filter) FindDuplicates(c *PutCheck, records [][]byte) bool {
	c.Duplicates, c.newRecordHashes = nil, c.newRecordHashes[:0]
	for step := 0; c.FirstTryTime != 0 && f.putIDs.scanMore(c.firstTrySearchOffset, f.opts.Now().Unix()); step++ {
		if step == maxStepsUnderLock {
			return false
		}
	}
	if c.FirstTryTime != 0 || c.HasPutIDs && f.putIDs.retriedPuts.usedSlots > 0 {
		f.findByPutID(c, records)
	}
	if c.Window > 0 {
		f.findInWindow(c, records)
	}
	return true
}

// findCopy returns the newest record at c.candidateOffsets that has at most maxSize bytes and passes a test, or nil.
func (f *Filter) findCopy(c *PutCheck, maxSize int, same func(*record.View) bool) (first *FirstCopy) {
	slices.Sort(c.candidateOffsets)
	for _, offset := range slices.Backward(slices.Compact(c.candidateOffsets)) {
		if first != nil || c.CancelledCopyOffsets[offset] {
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
		first.WaitingTicket, first.QueueID, first.QueueOffset = &e, waiting.RealQueue(v), -1
	}
	return first
}

func (f *Filter) findByPutID(c *PutCheck, records [][]byte) {
	v, now := &c.currentRecord, c.Now.Unix()
	for i, rec := range records {
		if record.Decode(rec, v) != nil {
			continue
		}
		id, _ := v.PutID()
		// A first try can only be a duplicate if its retry has overtaken it.
		if c.candidateOffsets = f.putIDs.retriedPuts.find(c.candidateOffsets[:0],
			f.putIDs.hash(id), now); c.FirstTryTime != 0 {
			c.candidateOffsets = f.putIDs.scannedPuts.find(c.candidateOffsets, f.putIDs.hash(id), now)
		}
		if id == 0 || len(c.candidateOffsets) == 0 {
			continue
		}
		first := f.findCopy(c, len(rec)+maxSizeDifference, func(first *record.View) bool { return samePut(first, v) })
		if first == nil {
			continue
		}
		c.setDuplicate(i, len(records), Duplicate{FirstCopy: first, IsRetryOfSamePut: true})
		if c.FirstTryTime != 0 {
			f.putIDs.addRetried(id, first.Offset, now)
		}
	}
}

func (f *Filter) findInWindow(c *PutCheck, records [][]byte) {
	w, v := &f.windowIndex, &c.currentRecord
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
		if at := slices.IndexFunc(equal, func(j int) bool { return sameEncodedMessage(records[j], v) }); at >= 0 {
			c.setDuplicate(i, len(records), Duplicate{FirstCopyNumberInBatch: equal[at] + 1})
			continue
		}
		if earlier != nil && len(equal) < maxEqual {
			earlier[hash] = append(equal, i)
		}
		if duplicate := f.findWindowCopyByHash(c, hash); duplicate.FirstCopy != nil {
			c.setDuplicate(i, len(records), duplicate)
		} else {
			c.newRecordHashes = append(c.newRecordHashes, hash)
		}
	}
}

// findWindowCopyByHash looks for the first copy of c.currentRecord, which has that hash.
func (f *Filter) findWindowCopyByHash(c *PutCheck, hash uint64) Duplicate {
	w, v := &f.windowIndex, &c.currentRecord
	if c.candidateOffsets = w.table.find(c.candidateOffsets[:0], hash, c.Now.Unix()); len(c.candidateOffsets) == 0 {
		return Duplicate{}
	}
	maxSize := int(v.Size) + maxSizeDifference
	if _, keyed := v.Property(rocketmq.PropertyDedupKey); keyed {
		maxSize = math.MaxInt
	}
	first := f.findCopy(c, maxSize, func(first *record.View) bool {
		return w.isInWindow(c.Topic, first, c.Now) && sameMessage(first, v)
	})
	return Duplicate{FirstCopy: first}
}

func sameEncodedMessage(rec []byte, v *record.View) bool {
	first := new(record.View)
	return record.Decode(rec, first) == nil && sameMessage(first, v)
}

// IndexStored registers the appended records of a put, as they are in the log. The group is still locked.
func (f *Filter) IndexStored(c *PutCheck, stored [][]byte) {
	w, v, now := &f.windowIndex, &c.currentRecord, c.Now.Unix()
	for i, rec := range stored {
		if c.FirstTryTime == 0 && c.Window == 0 || record.Decode(rec, v) != nil {
			break
		}
		if id, _ := v.PutID(); c.FirstTryTime != 0 {
			f.putIDs.addRetried(id, v.PhysicalOffset, now)
		}
		// If the record is the next one that the window lacks, adding it here spares the next put a read of the log.
		if len(c.newRecordHashes) == len(stored) && v.PhysicalOffset == w.scannedTo {
			w.add(c.newRecordHashes[i], v, w.windows.ByTopic[c.Topic], now)
			w.scannedTo, w.lastRecord = w.scannedTo+int64(v.Size), recordFingerprintOf(v)
		}
	}
}
