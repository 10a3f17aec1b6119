package position_test

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/position"
)

// This file models the reports of proxies, and what the coordinator remembers of them and of its verdicts.

func (w *world) connect() *connection {
	w.connections++
	return &connection{position: position.New(), visitor: position.ConnectionID{Proxy: 1, Connection: w.connections}}
}

func (w *world) hangUp(c *connection) {
	c.isClosed = true
	if c.check != nil { // See Limits: a late position report of a connection that reads would be a second member's.
		c.check.report.Conn.IsReading = false
	}
	w.report(c)
}

func (w *world) report(c *connection) {
	p, changed := c.position.TakeUnreportedProgress(c.visitor, !c.isClosed, w.now)
	if !changed || p.TruncationID != w.history.ID {
		return
	}
	w.note("reports %+v", p)
	w.reaches[p.BroadcasterID] = w.reaches[p.BroadcasterID].Advance(p, w.end())
	if p.IsOfBroadcaster() {
		w.reaches[position.AllBroadcasters] = w.reaches[position.AllBroadcasters].Advance(p, w.end())
	}
}

func (w *world) loseReaches() {
	for name, r := range w.reaches {
		w.reaches[name] = r.MarkLost(w.end())
	}
}

func (w *world) hasFollowed(client string) bool {
	return w.group.WasEverReset() && w.followed[client] == w.group.ResetID()
}

func (w *world) recall(s *position.Situation, c position.Report) {
	s.Saved = position.SavedState{
		Truncations: w.chain, QueueEndAt: map[int64]int64{},
		Broadcaster: w.readers[c.BroadcasterID], UnnamedBroadcaster: w.readers[""],
		AllMembersRewinds: w.readers[c.SharedStateKey()],
		Delivered:         w.reaches[c.BroadcasterID], UnnamedDelivered: w.reaches[""],
		SharedDelivered: w.reaches[c.SharedStateKey()],
	}
	for _, point := range s.LogEndsOfLostRanges(c) {
		s.Saved.QueueEndAt[point] = point
	}
	for _, point := range s.NeededLogOffsets(c) {
		s.Saved.QueueEndAt[point] = point
	}
	s.HasFollowedReset = s.HasFollowedReset ||
		w.hasFollowed(w.follower) && s.MayBeSameBroadcaster(c, w.reaches[w.follower])
}

func (w *world) remember(s position.Situation, c position.Report, a position.CheckAnswer) {
	w.readers[c.BroadcasterID] = s.BroadcasterStateAfter(c, a.Verdict)
	if a.Verdict == position.Rewind && c.BroadcasterID != "" {
		w.readers[c.SharedStateKey()] = s.Saved.AllMembersRewinds.AfterRewind(c.NextOffset, a.RewindTo)
	}
	if s.ShowsFollowed(c, a.Verdict) {
		w.followed[c.BroadcasterID], w.follower = w.group.ResetID(), c.BroadcasterID
	}
	w.reaches[c.BroadcasterID] = s.DeliveredRangeAfter(c, a.Verdict)
	w.reaches[c.SharedStateKey()] = s.SharedDeliveredAfter(c, a.Verdict)
	if c.BroadcasterID != "" && a.Verdict == position.Stay && c.Conn.IsReading && w.reaches[""].ReaderConn == c.Conn.ID {
		delete(w.reaches, "")
	}
}

// expectOnlyFrom lets the consumer return after new messages, and expects exactly those from an offset on.
func (w *world) expectOnlyFrom(offset int64) {
	for range 10 {
		w.put()
	}
	before := w.received
	if w.settle(); w.received-before != w.end()-offset {
		w.fail("the consumer gets %d messages instead of those from %d on", w.received-before, offset)
	}
}

func TestAnUnknownLogCostsNeitherASkipNorARepeat(t *testing.T) {
	walks(t, ordinarySteps, func(w *world) {
		if w.kind == position.Plain || w.group.ResetEpoch > 0 { // See Limits.
			return
		}
		w.expectOnlyFrom(w.end())
		w.reconnect()
		w.hasUnknownLog = true
		w.next += 1 + w.rand.Int64N(5)
		if w.stored = w.next; w.broadcasts {
			w.restart()
		}
		w.expectOnlyFrom(w.end())
	})
}

func TestEarlierTruncationsAddNoRepeats(t *testing.T) {
	walks(t, slices.Concat(ordinarySteps, truncationSteps), func(w *world) {
		for longest := w.longest; len(w.log) <= longest+10; {
			w.put()
		}
		w.settle()
		w.restart()
		w.truncate()
		if w.chance(2) {
			w.stayAway()
		}
		w.expectOnlyFrom(w.end())
	})
}
