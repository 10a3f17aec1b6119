package inflight

import (
	"maps"
	"slices"
)

// remaining converts the time that was left at the snapshot to a deadline on the new clock.
func (r *Reader) remaining(left int64) int64 { return r.Now + max(0, left-max(r.Age, 0)) }

// Resume is called after Finish. It moves the times of the queues from the writer's clock, which showed WrittenAt at
// the snapshot, to the clock that shows Now. The leases go to their members, the oldest first.
func (r *Reader) Resume() {
	for q := range r.queues {
		q.blockedUntil = r.remaining(q.blockedUntil - r.WrittenAt)
		for i := range q.open {
			r.resumeEntry(&q.open[i])
		}
	}
	resumed := map[*Member]*Member{}
	for _, delivery := range slices.Sorted(maps.Keys(r.leases)) {
		l := r.leases[delivery]
		l.activeAt = r.Now - max(0, r.WrittenAt-l.idleSince()) - max(r.Age, 0)
		if l.arriveBy > 0 {
			l.arriveBy = max(r.remaining(l.arriveBy-r.WrittenAt), r.Now+UnsentTimeout)
		}
		if l.staysUncertain = l.uncertainSince > 0; l.staysUncertain || r.Crashed {
			l.uncertainSince = r.Now
		}
		if l.Member != nil && resumed[l.Member] == nil {
			resumed[l.Member] = r.resumeMember(l.Member)
		}
		l.Member = resumed[l.Member]
		held := l.held
		for l.held = 0; l.held < held; {
			l.addMessage()
		}
	}
}

// resumeEntry gives a member time to report about a message that it holds, which it could not while no coordinator led.
func (r *Reader) resumeEntry(e *entry) {
	if e.phase == due || e.deadline() <= r.WrittenAt {
		e.until = r.Now
		return
	}
	e.until = r.remaining(e.until - r.WrittenAt)
	if l := e.lease; e.held() {
		l.couldNotReport = l.couldNotReport || e.phase == sent && !l.autoRenews() && e.until == r.Now
		e.until = max(e.until, r.Now+GracePeriod)
	}
}

// resumeMember returns the group's member for a saved one. Time without a coordinator does not count against it.
func (r *Reader) resumeMember(saved *Member) *Member {
	m := &Member{ID: saved.ID, Seen: r.Now - max(0, r.WrittenAt-saved.Seen), Left: saved.Left, reportedAt: -maxLeft}
	switch same := r.Members[m.ID]; {
	case m.Left:
	case same != nil && same.Seen == m.Seen:
		return same
	case same == nil || same.Seen < m.Seen: // Otherwise the member has left and come back since.
		r.Members[m.ID] = m
	}
	return m
}
