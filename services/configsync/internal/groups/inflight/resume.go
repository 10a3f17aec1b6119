package inflight

import (
	"maps"
	"slices"
)

// rebasedDeadline converts the time that was left at the snapshot to a deadline on the new clock.
func (r *Reader) rebasedDeadline(left int64) int64 { return r.Now + max(0, left-max(r.SnapshotAge, 0)) }

// RebaseToNow is called after Finish. It moves the times of the queues from the writer's clock, which showed WrittenAt
// at the snapshot, to the clock that shows Now. The leases go to their members, the oldest first.
func (r *Reader) RebaseToNow() {
	for q := range r.queues {
		q.blockedUntil = r.rebasedDeadline(q.blockedUntil - r.WrittenAt)
		for i := range q.openEntries {
			r.rebaseEntry(&q.openEntries[i])
		}
	}
	resumed := map[*Member]*Member{}
	for _, delivery := range slices.Sorted(maps.Keys(r.leases)) {
		l := r.leases[delivery]
		l.lastWorkAt = r.Now - max(0, r.WrittenAt-l.idleSince()) - max(r.SnapshotAge, 0)
		if l.arrivalDeadline > 0 {
			l.arrivalDeadline = max(r.rebasedDeadline(l.arrivalDeadline-r.WrittenAt), r.Now+UnsentTimeout)
		}
		if l.spansEarlierCrash = l.acksUncertainSince > 0; l.spansEarlierCrash || r.AfterCrash {
			l.acksUncertainSince = r.Now
		}
		if l.Member != nil && resumed[l.Member] == nil {
			resumed[l.Member] = r.resumeMember(l.Member)
		}
		l.Member = resumed[l.Member]
		held := l.heldCount
		for l.heldCount = 0; l.heldCount < held; {
			l.addMessage()
		}
	}
}

// rebaseEntry gives a member time to report about a message that it holds, which it could not while no coordinator led.
func (r *Reader) rebaseEntry(e *entry) {
	if e.phase == due || e.deadline() <= r.WrittenAt {
		e.dueAt = r.Now
		return
	}
	e.dueAt = r.rebasedDeadline(e.dueAt - r.WrittenAt)
	if l := e.lease; e.isHeld() {
		l.endedInOutage = l.endedInOutage || e.phase == sent && !l.autoRenews() && e.dueAt == r.Now
		e.dueAt = max(e.dueAt, r.Now+GracePeriod)
	}
}

// resumeMember returns the group's member for a saved one. Time without a coordinator does not count against it.
func (r *Reader) resumeMember(saved *Member) *Member {
	m := &Member{ID: saved.ID, SeenAt: r.Now - max(0, r.WrittenAt-saved.SeenAt), HasLeft: saved.HasLeft, lastSettledAt: -maxLeft}
	switch same := r.Members[m.ID]; {
	case m.HasLeft:
	case same != nil && same.SeenAt == m.SeenAt:
		return same
	case same == nil || same.SeenAt < m.SeenAt: // Otherwise the member has left and come back since.
		r.Members[m.ID] = m
	}
	return m
}
