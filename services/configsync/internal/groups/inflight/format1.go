package inflight

import (
	"encoding/binary"
	"math"
)

// graceOnly is the flag of format 1 for an offset that is invisible for GracePeriod after loading. That format has no
// members, so it cannot tell how long a renewed or ordered lease lasts.
const graceOnly = 4

// AppendFormat1 appends the state of q for a node of version 0.2.0.
func (w *Writer) AppendFormat1(b []byte, q *Queue) []byte {
	b = appendNumbers(b, int64(q.resetEpoch), q.next, packBits(q.ordered), int64(len(q.openEntries)))
	var from int64
	var last *Lease
	for i := range q.openEntries {
		e := &q.openEntries[i]
		changed := e.lease != nil && e.lease != last
		flags, left := packBits(e.lease != nil, changed), e.deadline()-w.Now
		if e.phase == due {
			left = 0
		} else if left > 0 && e.phase != postponed && (q.ordered || e.phase != sent || e.lease.autoRenews()) {
			flags, left = flags|graceOnly, 0
		}
		b, from = appendNumbers(b, e.offset-from, int64(e.attempts-e.excusedTries), left, flags), e.offset+1
		if changed {
			b, last = binary.AppendUvarint(b, e.lease.DeliveryID), e.lease
		}
	}
	return b
}

// ReadFormat1 reads a queue that version 0.2.0 wrote. Finish and RebaseToNow have nothing to add to it.
func (r *Reader) ReadFormat1() Queue {
	q := Queue{}
	r.readHeader(&q)
	var lease *Lease
	for n, from := r.Count(), int64(0); n > 0 && r.Err() == nil; n-- {
		e := entry{offset: from + r.readInt(maxSaved), attempts: r.readInt32(), phase: postponed, attemptCounted: true}
		from, e.dueAt = e.offset+1, r.rebasedDeadline(r.readInt(maxLeft))
		flags := r.readInt(2*graceOnly - 1)
		if flags&graceOnly != 0 {
			e.dueAt, e.excusedTries = r.Now+GracePeriod, min(e.attempts, 1)
		}
		if flags&newDelivery != 0 {
			lease = &Lease{DeliveryID: r.Uvarint(math.MaxUint64)}
		}
		if flags&hasLease != 0 {
			e.lease = lease
		}
		r.addOpenEntry(&q, e)
	}
	return q
}
