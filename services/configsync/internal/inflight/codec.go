package inflight

import (
	"encoding/binary"
	"math"

	"github.com/tandemlog/tandem/pkg/packed"
)

// Flags of a saved offset.
const (
	hasLease    = 1 << iota
	newDelivery // another one than the last that was written
	graceOnly   // its time is not saved
	allFlags    = 1<<iota - 1
)

// Bounds of saved offsets and times, so that nothing overflows.
const maxSaved, maxLeft = 1 << 61, 1 << 40

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(max(n, 0)))
	}
	return b
}

// Append appends the state of q as ../coordinator/FORMAT.md says.
//
// A lease that depends on a member or locks a queue is saved without its time. Its message may be acknowledged after
// the snapshot, and then the next coordinator would wait for an acknowledgement that never comes.
func (q *Queue) Append(b []byte, now int64) []byte {
	var ordered, from int64
	if q.ordered {
		ordered = 1
	}
	b = appendNumbers(b, int64(q.resetEpoch), q.next, ordered, int64(len(q.open)))
	var delivery uint64
	for i := range q.open {
		e := &q.open[i]
		flags, left := int64(0), e.deadline()-now
		if left > 0 && e.phase != postponed && (q.ordered || e.phase != sent || e.renewed()) {
			flags, left = graceOnly, 0
		}
		if e.lease != nil {
			if flags |= hasLease; e.lease.Delivery != delivery {
				flags, delivery = flags|newDelivery, e.lease.Delivery
			}
		}
		b, from = appendNumbers(b, e.offset-from, int64(e.attempts), left, flags), e.offset+1
		if flags&newDelivery != 0 {
			b = binary.AppendUvarint(b, delivery)
		}
	}
	return b
}

// Read reads what Append wrote age milliseconds ago. Errors are in r. An ordered queue gives nothing for Grace: a
// member may hold a batch that the snapshot does not know.
func Read(r *packed.Reader, now, age int64) (q Queue) {
	number := func(limit uint64) int64 { return int64(r.Uvarint(limit)) }   //nolint:gosec // bounded
	q.resetEpoch, q.next = uint32(number(math.MaxUint32)), number(maxSaved) //nolint:gosec // bounded
	if q.ordered = number(1) == 1; q.ordered {
		q.hold = now + Grace
	}
	var lease *Lease
	for n, from := r.Count(), int64(0); n > 0 && r.Err() == nil; n-- {
		e := entry{offset: from + number(maxSaved), phase: postponed}
		e.attempts = int32(number(math.MaxInt32 - 1)) //nolint:gosec // bounded
		e.until = now + max(0, number(maxLeft)-max(age, 0))
		flags := number(allFlags)
		if flags&graceOnly != 0 {
			e.until = now + Grace
		}
		if flags&newDelivery != 0 {
			lease = &Lease{Delivery: r.Uvarint(math.MaxUint64)}
		}
		if flags&hasLease != 0 {
			e.lease = lease
		}
		if from = e.offset + 1; from > q.next {
			r.Failf("open offset %d is not below next, %d", e.offset, q.next)
		}
		q.open = append(q.open, e)
	}
	return q
}
