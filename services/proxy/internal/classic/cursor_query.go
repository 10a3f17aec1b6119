package classic

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file collects how far the connections at all proxies have read for a group. Package position needs that for a
// consumer that has moved, and tools show it as the messages in flight.

const (
	// cursorQueryCode is the code of the question to the other proxies. No client sends it.
	cursorQueryCode = 32_001
	// cursorQueryTimeout bounds the wait for a proxy that does not answer.
	cursorQueryTimeout = time.Second
)

// cursorSnapshot is a cursor as other connections and proxies see it.
type cursorSnapshot struct {
	position.Handoff
	Queue              MessageQueue `json:"queue"`
	ClientAddr         string       `json:"address"` // the client's side of the connection
	ClientHost         string       `json:"host"`
	ClientID           string       `json:"clientId"` // empty before a heartbeat
	Broadcasting       bool         `json:"broadcasting"`
	HasPendingPull     bool         `json:"pulling"` // a pull is waiting on the connection
	UnackedRetryLogEnd int64        `json:"copyEnd"`
	// IdleMs is the time since the last pull, and -1 without any.
	IdleMs int64 `json:"idleMs"`
}

// cursorQuery asks for the cursors of a group, in one queue or in all.
type cursorQuery struct {
	Group string        `json:"group"`
	Queue *MessageQueue `json:"queue"`
}

// snapshot describes the cursor. m is its client as the last heartbeat showed it, or nil.
func (c *cursor) snapshot(m *member, now time.Time) cursorSnapshot {
	t := cursorSnapshot{
		Queue: c.messageQueue(), ClientAddr: c.conn.remoteAddrText, ClientHost: c.conn.remoteAddr.Addr().String(),
		IdleMs: -1, HasPendingPull: c.pendingPulls.Load() > 0,
		UnackedRetryLogEnd: c.conn.unackedRetryLogEnd(c.broker, c.group),
	}
	if m != nil {
		t.ClientID, t.Broadcasting = m.GetClientId(), m.GetBroadcasting()
	}
	c.withPosition(func(p *position.Position) {
		if t.Handoff = p.Handoff(now); !c.pulledAt.IsZero() {
			t.IdleMs = max(0, now.Sub(c.pulledAt).Milliseconds())
		}
	})
	return t
}

func (q groupQueue) messageQueue() MessageQueue { return MessageQueue{q.broker.Name, q.id, q.topic} }

// mayBeSameClient reports whether another connection's cursor in the same queue can belong to the client of this one.
// All members of a broadcasting group read the queue, so only their ids tell them apart.
func (t cursorSnapshot) mayBeSameClient(other cursorSnapshot) bool {
	switch {
	case other.Queue != t.Queue || other.ClientAddr == t.ClientAddr:
		return false
	case t.Broadcasting || t.ClientID != "" && other.ClientID != "":
		return other.ClientID == t.ClientID
	}
	return other.ClientHost == t.ClientHost
}

// localCursors answers a query from this proxy's connections. present says whether the group has any here.
func (s *Server) localCursors(question cursorQuery) (found []cursorSnapshot, present bool) {
	members, now := s.groups.connectionsOf(question.Group), time.Now()
	for c, m := range members {
		if q := question.Queue; q != nil {
			at := groupQueue{s.brokerByName(q.BrokerName), question.Group, queue{q.Topic, q.QueueID}}
			if cursor := c.findCursor(at); cursor != nil {
				found = append(found, cursor.snapshot(m, now))
			}
			continue
		}
		for _, cursor := range c.cursorsOf(nil, question.Group) {
			found = append(found, cursor.snapshot(m, now))
		}
	}
	return found, len(members) > 0
}

// queryCursors collects the cursors of all proxies. It leaves out the proxies that do not answer in time.
func (s *Server) queryCursors(ctx context.Context, question cursorQuery) []cursorSnapshot {
	found, _ := s.localCursors(question)
	others, through := s.groups.countOtherProxies(question.Group)
	if others == 0 {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, cursorQueryTimeout)
	defer cancel()
	body, _ := json.Marshal(question) // Strings and numbers cannot fail.
	// A proxy of release 5 takes every question for a producer query. It stays silent, as it lists no inner producers.
	header := &frame.Command{Code: cursorQueryCode, Fields: map[string]string{"producerGroup": innerProducerGroup}}
	answers, done, err := through.askOtherProxies(ctx, "", relayedFrame{header, body})
	defer done()
	for ; others > 0 && err == nil; others-- {
		select {
		case a := <-answers:
			var more []cursorSnapshot
			err = json.Unmarshal(a.body, &more)
			found = append(found, more...)
		case <-ctx.Done():
			return found
		}
	}
	s.logFailure("Relay", nil, err)
	return found
}

// answerCursorQuery answers the question of another proxy, if this proxy has a client of the group.
func (b *Broker) answerCursorQuery(p relayedFrame) {
	var question cursorQuery
	if json.Unmarshal(p.body, &question) != nil {
		return
	}
	if found, present := b.server.localCursors(question); present {
		b.answerOtherProxy(p.Command, found)
	}
}

// sameClientCursors returns the cursors that this cursor's client may have left in its queue on other connections.
func (c *cursor) sameClientCursors(all []cursorSnapshot) (found []cursorSnapshot) {
	own := c.snapshot(c.conn.server.groups.membersOnConn(c.conn)[c.group], time.Now())
	for _, t := range all {
		if own.mayBeSameClient(t) {
			found = append(found, t)
		}
	}
	return found
}

// adoptFromOldConn reports whether the client has come from another connection, at which it has already done what a
// coordinator's answer demands. The position then has to be checked again.
func (c *cursor) adoptFromOldConn(ctx context.Context, a position.CheckAnswer, id position.CheckID) (followed bool) {
	worthAsking := false
	c.withPosition(func(p *position.Position) { worthAsking = p.MayAdoptHandoff(a) })
	if !worthAsking || c.pendingPulls.Load() == 0 {
		return false
	}
	inQueue := c.conn.server.queryCursors(ctx, cursorQuery{c.group, new(c.messageQueue())})
	for _, t := range c.sameClientCursors(inQueue) {
		c.withPosition(func(p *position.Position) { followed = !t.HasPendingPull && p.AdoptHandoff(t.Handoff, a, id) })
		if followed {
			if t.UnackedRetryLogEnd > 0 {
				c.conn.recordUnackedRetry(c.broker, c.group, t.UnackedRetryLogEnd)
			}
			return true
		}
	}
	return false
}

// cursorsNeedingNotice returns the cursors whose client has not got its offset correction on any connection.
func (c *conn) cursorsNeedingNotice() (due []*cursor) {
	ctx, cancel := requestContext()
	defer cancel()
	byGroup := map[string]map[MessageQueue][]cursorSnapshot{}
	for _, cursor := range c.cursorsOf(nil, "") {
		needed := false
		if cursor.withPosition(func(p *position.Position) { needed = p.NeedsResetNotice(time.Now()) }); !needed {
			continue
		}
		if byGroup[cursor.group] == nil {
			byGroup[cursor.group] = c.server.cursorsByQueue(ctx, cursor.group)
		}
		for _, t := range cursor.sameClientCursors(byGroup[cursor.group][cursor.messageQueue()]) {
			cursor.withPosition(func(p *position.Position) { needed = needed && !p.WasCorrectedElsewhere(t.Handoff) })
		}
		if needed {
			due = append(due, cursor)
		}
	}
	return due
}

// cursorsByQueue returns the cursors of a consumer group at all proxies.
func (s *Server) cursorsByQueue(ctx context.Context, group string) map[MessageQueue][]cursorSnapshot {
	all := map[MessageQueue][]cursorSnapshot{}
	for _, t := range s.queryCursors(ctx, cursorQuery{Group: group}) {
		all[t.Queue] = append(all[t.Queue], t)
	}
	return all
}

// PulledOffsets returns how far the classic consumers of a group, at all proxies, have pulled each queue.
func (s *Server) PulledOffsets(ctx context.Context, group string) map[MessageQueue]int64 {
	offsets := map[MessageQueue]int64{}
	for q, all := range s.cursorsByQueue(ctx, group) {
		offsets[q] = pulledOffset(all)
	}
	return offsets
}

// pulledOffset returns the offset after the messages that a queue's last classic reader has been given, or 0.
func pulledOffset(cursors []cursorSnapshot) int64 {
	cursors = slices.DeleteFunc(slices.Clone(cursors), func(t cursorSnapshot) bool {
		return t.IdleMs < 0 || t.Broadcasting
	})
	if len(cursors) == 0 {
		return 0
	}
	last := slices.MinFunc(cursors, func(a, b cursorSnapshot) int {
		return cmp.Or(cmp.Compare(a.IdleMs, b.IdleMs), cmp.Compare(b.NextOffset, a.NextOffset))
	})
	if !last.Validated.Known { // the consumer is being moved, and drops what it holds
		return 0
	}
	return last.NextOffset
}
