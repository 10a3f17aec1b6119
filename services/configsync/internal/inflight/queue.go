package inflight

import (
	"cmp"
	"math"
	"slices"
)

const (
	// Never is later than any time.
	Never = math.MaxInt64
	// Unconfirmed is how long a lease lasts whose message was not reported as sent.
	Unconfirmed = 10_000
	// Grace is how long a member may still acknowledge what it held when it left, or when the coordinator changed.
	Grace = 3_000
)

// Member is a consumer. Its owner keeps the fields up to date.
type Member struct {
	ID   string
	Seen int64 // its last call
	Left bool
}

// Lease is one delivery: the terms on which a request gets messages. It is not changed once it holds one.
type Lease struct {
	Delivery    uint64 // no other lease ever has it
	Attempt     uint64 // the same for a request that is repeated; 0: none
	Member      *Member
	Invisible   int64
	RenewUntil  int64 // up to then Invisible counts from Member.Seen; 0: it does not
	MaxAttempts int32 // 0: no limit
	MaxOpen     int32 // with so many open offsets a queue gives no new ones
	Ordered     bool
}

// Action says what to do with leased messages. The numbers are those of the proto's LeaseAction.
type Action uint8

// Actions.
const (
	Deliver Action = iota + 1
	DeadLetter
	Retry
)

// Run is consecutive leased offsets.
type Run struct {
	Offset   int64
	Count    int32
	Attempts int32 // earlier deliveries
	Action   Action
	Delivery uint64
	ScanEnd  int64 // up to where Skip may extend it; 0: not at all
}

type phase uint8

const (
	leased    phase = iota // not sent yet
	repeated               // likewise, but two requests have it, so that neither may give it back
	moving                 // on its way to another topic
	sent                   // counted
	postponed              // counted, and its time is fixed
)

// entry is an open offset.
type entry struct {
	offset   int64
	until    int64
	lease    *Lease // the current delivery; nil: none
	attempts int32
	phase    phase
}

func (e *entry) of(delivery uint64) bool { return e.lease != nil && e.lease.Delivery == delivery }

func (e *entry) renewed() bool { return e.phase == sent && e.lease != nil && e.lease.RenewUntil > 0 }

// deadline is when the entry is due again.
func (e *entry) deadline() int64 {
	switch l := e.lease; {
	case !e.renewed():
		return e.until
	case l.Member.Left:
		return l.Member.Seen + Grace
	default:
		return max(e.until, min(l.Member.Seen+l.Invisible, l.RenewUntil))
	}
}

// Queue is the state of one group in one queue. The zero value starts at offset 0.
type Queue struct {
	resetEpoch uint32
	next       int64
	open       []entry // ascending
	ordered    bool

	begin, end int64 // of what is readable
	due        int64 // before this time no open offset can be taken
	hold       int64 // before this time nothing can
	newFirst   bool  // new messages get the larger half of the next batch
}

// Floor is the lowest unfinished offset.
func (q *Queue) Floor() int64 {
	if len(q.open) > 0 {
		return q.open[0].offset
	}
	return q.next
}

// Next is the first offset that was never handed out.
func (q *Queue) Next() int64 { return q.next }

// End is the offset after the last readable message.
func (q *Queue) End() int64 { return q.end }

// Open is the number of unfinished offsets below Next.
func (q *Queue) Open() int { return len(q.open) }

// ResetEpoch is that of the group's offset which this state continues.
func (q *Queue) ResetEpoch() uint32 { return q.resetEpoch }

// Follow takes the group's committed offset. With another reset epoch the queue starts there anew.
func (q *Queue) Follow(resetEpoch uint32, offset int64) {
	if resetEpoch != q.resetEpoch {
		*q = Queue{resetEpoch: resetEpoch, next: q.begin, begin: q.begin, end: q.end}
	}
	q.finishBelow(offset)
}

// SetBounds takes the first and the next offset that the storage shows.
func (q *Queue) SetBounds(begin, end int64) {
	if q.end < q.next {
		q.due = 0
	}
	q.begin, q.end = begin, end
	q.finishBelow(begin)
}

func (q *Queue) finishBelow(offset int64) {
	if offset > q.Floor() {
		i, _ := q.search(offset)
		q.remove(0, i)
		q.next = max(q.next, offset)
	}
}

// Truncate forgets the offsets from end on: they belong to other messages now.
func (q *Queue) Truncate(end int64) {
	i, _ := q.search(end)
	q.remove(i, len(q.open))
	q.next = min(q.next, end)
}

func (q *Queue) search(offset int64) (int, bool) {
	return slices.BinarySearchFunc(q.open, offset, func(e entry, o int64) int { return cmp.Compare(e.offset, o) })
}

func (q *Queue) remove(from, to int) {
	if from < len(q.open)-to { // acknowledgements come near the front
		copy(q.open[to-from:], q.open[:from])
		clear(q.open[:to-from])
		q.open = q.open[to-from:]
	} else {
		q.open = slices.Delete(q.open, from, to)
	}
	if len(q.open) == 0 {
		q.open = nil
	}
	if q.ordered {
		q.due = 0
	}
}

// Recheck is called when a member has left.
func (q *Queue) Recheck() { q.due = 0 }

// Due returns a time before which Take gives nothing, unless the queue is changed. After a Take that gave nothing it
// lies in the future.
func (q *Queue) Due(maxOpen int32) int64 {
	switch {
	case q.fresh(maxOpen) > 0 && (!q.ordered || len(q.open) == 0):
		return q.hold
	case len(q.open) == 0:
		return Never
	}
	return max(q.due, q.hold)
}

// fresh is the number of new offsets that may be handed out.
func (q *Queue) fresh(maxOpen int32) int {
	return int(max(0, min(q.end-q.next, int64(maxOpen)-int64(len(q.open)))))
}

// Summary describes the open offsets.
type Summary struct {
	Invisible, Due, MaxAttempts int32
	LockedBy                    string
}

// Summarize also adds to held how many messages each member holds.
func (q *Queue) Summarize(now int64, held map[string]int32) (s Summary) {
	for i := range q.open {
		e := &q.open[i]
		if s.MaxAttempts = max(s.MaxAttempts, e.attempts); e.deadline() <= now {
			s.Due++
			continue
		}
		if s.Invisible++; e.lease != nil && e.lease.Member != nil {
			if held[e.lease.Member.ID]++; q.ordered {
				s.LockedBy = e.lease.Member.ID
			}
		}
	}
	return s
}
