package inflight

import "github.com/tandemlog/tandem/services/internal/packed"

// AppendForBackup appends what a restored broker group needs of the queue, as ../snapshot/FORMAT.md says. It leaves
// out the leases, because their receipts do not count in a new log.
func (q *Queue) AppendForBackup(b []byte, now int64) []byte {
	b = appendNumbers(b, q.next, packBits(q.ordered), int64(len(q.openEntries)))
	var from int64
	for i := range q.openEntries {
		e := &q.openEntries[i]
		left, excused := int64(0), e.excusedTries
		if e.phase == postponed {
			left = e.dueAt - now
		} else if e.phase == sent && e.deadline() > now { // The restore ends this attempt, so it is no failure.
			excused++
		}
		b, from = appendNumbers(b, e.offset-from, int64(e.attempts), int64(excused), left), e.offset+1
	}
	return b
}

// ReadFromBackup reads what AppendForBackup has written at a time of the reader's clock, which may be negative. The
// result continues a reset epoch, and is meant for [Queue.Merge]. Errors are in the reader.
func ReadFromBackup(from *packed.Reader, written int64, resetEpoch uint32) Queue {
	r := Reader{Reader: from}
	q := Queue{resetEpoch: resetEpoch, next: r.readInt(maxSaved), ordered: r.readInt(1) == 1}
	var next int64
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		e := entry{offset: next + r.readInt(maxSaved), attempts: r.readInt32(), phase: postponed}
		e.excusedTries, e.dueAt = min(r.readInt32(), e.attempts), max(written+r.readInt(maxLeft), 0)
		r.addOpenEntry(&q, e)
		next = e.offset + 1
	}
	return q
}
