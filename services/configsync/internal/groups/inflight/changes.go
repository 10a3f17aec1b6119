package inflight

import "slices"

// queueHead is what a snapshot has of a queue beside its open offsets. No queue has the zero value.
type queueHead struct {
	nextOffset, blockedUntil int64
	lastDelivery             uint64
	heldAtReset              int
	resetEpoch               uint32
	ordered, isSet           bool
}

func (q *Queue) head() queueHead {
	return queueHead{q.next, q.blockedUntil, q.lastDelivery, q.heldAtReset, q.resetEpoch, q.ordered, true}
}

// savedQueue says how a queue differs from what was written of it. With the zero value all of it is written.
type savedQueue struct {
	head queueHead
	// Only offsets below this one were written. A message leased and finished between two snapshots is not recorded.
	writtenBelow   int64
	changedOffsets []int64 // offsets that were written as open; unsorted, and with repeats
}

// spareChanges is by how many the changes may outnumber the open offsets before the whole queue is written instead.
const spareChanges = 1024

// markChanged records that an open offset or its lease changes, or that the offset is finished.
func (q *Queue) markChanged(e *entry) {
	if e.lease != nil {
		e.lease.markChanged()
	}
	s := &q.lastSaved
	switch n := len(s.changedOffsets); {
	case e.offset >= s.writtenBelow || n > 0 && s.changedOffsets[n-1] == e.offset:
	case n > len(q.open)+spareChanges:
		q.MarkUnsaved()
	default:
		s.changedOffsets = append(s.changedOffsets, e.offset)
	}
}

// markChanged records that the lease changes.
func (l *Lease) markChanged() {
	if l.writer != nil && !l.isDirty {
		l.isDirty, l.writer.changedLeases = true, append(l.writer.changedLeases, l)
	}
}

// MarkUnsaved makes the next Append write the whole queue.
func (q *Queue) MarkUnsaved() { q.lastSaved = savedQueue{} }

// HasChanges reports whether Append has anything to write.
func (q *Queue) HasChanges() bool {
	return q.lastSaved.head != q.head() || len(q.lastSaved.changedOffsets) > 0
}

// takeChanges returns the changed offsets, ascending, and the new entries. The queue then counts as saved.
func (q *Queue) takeChanges() (changed []int64, added []entry) {
	first, _ := q.search(q.lastSaved.writtenBelow)
	changed = q.lastSaved.changedOffsets
	slices.Sort(changed)
	q.lastSaved = savedQueue{head: q.head(), writtenBelow: q.next}
	return slices.Compact(changed), q.open[first:]
}

// savedMember is a member as it was last written.
type savedMember struct {
	member             *Member
	seenAt, reportedAt int64
	hasLeft            bool
}

func savedMemberOf(m *Member) savedMember { return savedMember{m, m.SeenAt, m.reportedAt, m.Left} }

func (s savedMember) changed() bool { return s != savedMemberOf(s.member) }

// HasChanges reports whether AppendLeasesAndMembers has anything to write.
func (w *Writer) HasChanges() bool {
	return len(w.changedLeases) > 0 || slices.ContainsFunc(w.members, savedMember.changed)
}

// AppendLeasesAndMembers appends the changed leases and members that the preceding calls of Append have left out.
func (w *Writer) AppendLeasesAndMembers(b []byte) []byte {
	leases := slices.DeleteFunc(w.changedLeases, func(l *Lease) bool { return !l.isDirty })
	b, w.changedLeases = appendNumbers(b, int64(len(leases))), nil
	for _, l := range leases {
		b = w.appendLease(b, l)
	}
	for i, saved := range w.members {
		if saved.changed() {
			b, w.members[i] = w.appendMember(appendNumbers(b, int64(i+1)), saved.member), savedMemberOf(saved.member)
		}
	}
	return appendNumbers(b, 0)
}

// ReadLeasesAndMembers reads what AppendLeasesAndMembers wrote.
func (r *Reader) ReadLeasesAndMembers() {
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		r.readLease()
	}
	for r.Err() == nil {
		n := r.Uvarint(uint64(len(r.membersByNumber)))
		if n == 0 {
			return
		}
		r.readMember(r.membersByNumber[n-1])
	}
}
