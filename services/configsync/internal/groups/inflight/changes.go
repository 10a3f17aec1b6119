package inflight

import "slices"

// queueHeader is what a snapshot has of a queue beside its open offsets. No queue has the zero value.
type queueHeader struct {
	nextOffset, blockedUntil int64
	lastDeliveryID           uint64
	heldCountAtReset         int
	resetEpoch               uint32
	ordered, isSet           bool
}

func (q *Queue) header() queueHeader {
	return queueHeader{q.next, q.blockedUntil, q.lastDeliveryID, q.heldCountAtReset, q.resetEpoch, q.ordered, true}
}

// queueSaveState says how a queue differs from what was written of it. With the zero value all of it is written.
type queueSaveState struct {
	header queueHeader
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
	s := &q.saveState
	switch n := len(s.changedOffsets); {
	case e.offset >= s.writtenBelow || n > 0 && s.changedOffsets[n-1] == e.offset:
	case n > len(q.openEntries)+spareChanges:
		q.MarkUnsaved()
	default:
		s.changedOffsets = append(s.changedOffsets, e.offset)
	}
}

// markChanged records that the lease changes.
func (l *Lease) markChanged() {
	if l.snapshotWriter != nil && !l.isDirty {
		l.isDirty, l.snapshotWriter.changedLeases = true, append(l.snapshotWriter.changedLeases, l)
	}
}

// MarkUnsaved makes the next Append write the whole queue.
func (q *Queue) MarkUnsaved() { q.saveState = queueSaveState{} }

// HasChanges reports whether Append has anything to write.
func (q *Queue) HasChanges() bool {
	return q.saveState.header != q.header() || len(q.saveState.changedOffsets) > 0
}

// takeChanges returns the changed offsets, ascending, and the new entries. The queue then counts as saved.
func (q *Queue) takeChanges() (changed []int64, added []entry) {
	first, _ := q.findEntry(q.saveState.writtenBelow)
	changed = q.saveState.changedOffsets
	slices.Sort(changed)
	q.saveState = queueSaveState{header: q.header(), writtenBelow: q.next}
	return slices.Compact(changed), q.openEntries[first:]
}

// savedMember is a member as it was last written.
type savedMember struct {
	member                *Member
	seenAt, lastSettledAt int64
	hasLeft               bool
}

func savedMemberOf(m *Member) savedMember {
	return savedMember{m, m.SeenAt, m.lastSettledAt, m.HasLeft}
}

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
