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
	// askTrails is the code of the question to the other proxies. No client sends it.
	askTrails = 32_001
	// trailTime bounds the wait for a proxy that does not answer.
	trailTime = time.Second
)

// trail is a cursor as other connections and proxies see it.
type trail struct {
	position.Handoff
	Queue        MessageQueue `json:"queue"`
	Address      string       `json:"address"` // of the connection
	Host         string       `json:"host"`
	ClientID     string       `json:"clientId"` // empty before a heartbeat
	Broadcasting bool         `json:"broadcasting"`
	Pulling      bool         `json:"pulling"` // a pull waits there
	CopyEnd      int64        `json:"copyEnd"`
	// IdleMs is the time since the last pull, and -1 without any.
	IdleMs int64 `json:"idleMs"`
}

// trailQuestion asks for the trails of a group, in one queue or in all.
type trailQuestion struct {
	Group string        `json:"group"`
	Queue *MessageQueue `json:"queue"`
}

// trail describes the cursor of a member, which may be nil.
func (c *cursor) trail(m *member, now time.Time) trail {
	t := trail{
		Queue: c.messageQueue(), Address: c.conn.remote, Host: c.conn.from.Addr().String(), IdleMs: -1,
		Pulling: c.pulls.Load() > 0, CopyEnd: c.conn.copyEnd(c.broker, c.group),
	}
	if m != nil {
		t.ClientID, t.Broadcasting = m.GetClientId(), m.GetBroadcasting()
	}
	c.with(func(p *position.Position) {
		if t.Handoff = p.Handoff(now); !c.pulledAt.IsZero() {
			t.IdleMs = max(0, now.Sub(c.pulledAt).Milliseconds())
		}
	})
	return t
}

func (q groupQueue) messageQueue() MessageQueue { return MessageQueue{q.broker.Name, q.id, q.topic} }

// mayBeOfClient reports whether another connection's trail in the same queue can belong to the client of this one.
// All members of a broadcasting group read the queue, so only their ids tell them apart.
func (t trail) mayBeOfClient(other trail) bool {
	switch {
	case other.Queue != t.Queue || other.Address == t.Address:
		return false
	case t.Broadcasting || t.ClientID != "" && other.ClientID != "":
		return other.ClientID == t.ClientID
	}
	return other.Host == t.Host
}

// trailsHere answers a question for the connections of this proxy. present says whether any is of the group.
func (s *Server) trailsHere(question trailQuestion) (found []trail, present bool) {
	members, now := s.groups.connectionsOf(question.Group), time.Now()
	for c, m := range members {
		if q := question.Queue; q != nil {
			at := groupQueue{s.broker(q.BrokerName), question.Group, queue{q.Topic, q.QueueID}}
			if cursor := c.findCursor(at); cursor != nil {
				found = append(found, cursor.trail(m, now))
			}
			continue
		}
		for _, cursor := range c.cursorsOf(nil, question.Group) {
			found = append(found, cursor.trail(m, now))
		}
	}
	return found, len(members) > 0
}

// trails answers a question for all proxies. It leaves out the proxies that do not answer in time.
func (s *Server) trails(ctx context.Context, question trailQuestion) []trail {
	found, _ := s.trailsHere(question)
	others, through := s.groups.otherProxies(question.Group)
	if others == 0 {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, trailTime)
	defer cancel()
	body, _ := json.Marshal(question) // strings and numbers
	// A proxy of release 5 takes every question for one about producers, and is silent if it has none of the group.
	header := &frame.Command{Code: askTrails, Fields: map[string]string{"producerGroup": innerProducers}}
	answers, done, err := through.askOthers(ctx, "", parcel{header, body})
	defer done()
	for ; others > 0 && err == nil; others-- {
		select {
		case a := <-answers:
			var more []trail
			err = json.Unmarshal(a.body, &more)
			found = append(found, more...)
		case <-ctx.Done():
			return found
		}
	}
	s.logFailure("Relay", nil, err)
	return found
}

// nameTrails answers the question of another proxy, if this proxy has a client of the group.
func (b *Broker) nameTrails(p parcel) {
	var question trailQuestion
	if json.Unmarshal(p.body, &question) != nil {
		return
	}
	if found, present := b.s.trailsHere(question); present {
		b.answerProxy(p.Command, found)
	}
}

// ofClient returns the trails that the cursor's client may have left in its queue on other connections.
func (c *cursor) ofClient(all []trail) (found []trail) {
	own := c.trail(c.conn.s.groups.membersAt(c.conn)[c.group], time.Now())
	for _, t := range all {
		if own.mayBeOfClient(t) {
			found = append(found, t)
		}
	}
	return found
}

// followTrail reports whether the client has come from another connection, at which it has already done what a
// coordinator's answer demands. The position then has to be checked again.
func (c *cursor) followTrail(ctx context.Context, a position.Answer, ticket position.CheckID) (followed bool) {
	worthAsking := false
	c.with(func(p *position.Position) { worthAsking = p.MayAdoptHandoff(a) })
	if !worthAsking || c.pulls.Load() == 0 {
		return false
	}
	for _, t := range c.ofClient(c.conn.s.trails(ctx, trailQuestion{c.group, new(c.messageQueue())})) {
		c.with(func(p *position.Position) { followed = !t.Pulling && p.AdoptHandoff(t.Handoff, a, ticket) })
		if followed {
			if t.CopyEnd > 0 {
				c.conn.noteCopy(c.broker, c.group, t.CopyEnd)
			}
			return true
		}
	}
	return false
}

// cursorsToNotice returns the cursors that need a notice, unless their client has got the order elsewhere.
func (c *conn) cursorsToNotice() (due []*cursor) {
	ctx, cancel := bounded()
	defer cancel()
	byGroup := map[string]map[MessageQueue][]trail{}
	for _, cursor := range c.cursorsOf(nil, "") {
		needed := false
		if cursor.with(func(p *position.Position) { needed = p.NeedsResetNotice(time.Now()) }); !needed {
			continue
		}
		if byGroup[cursor.group] == nil {
			byGroup[cursor.group] = c.s.trailsByQueue(ctx, cursor.group)
		}
		for _, t := range cursor.ofClient(byGroup[cursor.group][cursor.messageQueue()]) {
			cursor.with(func(p *position.Position) { needed = needed && !p.WasCorrectedElsewhere(t.Handoff) })
		}
		if needed {
			due = append(due, cursor)
		}
	}
	return due
}

// trailsByQueue returns all trails of a group.
func (s *Server) trailsByQueue(ctx context.Context, group string) map[MessageQueue][]trail {
	all := map[MessageQueue][]trail{}
	for _, t := range s.trails(ctx, trailQuestion{Group: group}) {
		all[t.Queue] = append(all[t.Queue], t)
	}
	return all
}

// PulledOffsets returns how far the classic consumers of a group, at all proxies, have pulled each queue.
func (s *Server) PulledOffsets(ctx context.Context, group string) map[MessageQueue]int64 {
	offsets := map[MessageQueue]int64{}
	for q, all := range s.trailsByQueue(ctx, group) {
		offsets[q] = pulledTo(all)
	}
	return offsets
}

// pulledTo returns the offset after the messages that a queue's last classic reader has been given, or 0.
func pulledTo(trails []trail) int64 {
	trails = slices.DeleteFunc(slices.Clone(trails), func(t trail) bool { return t.IdleMs < 0 || t.Broadcasting })
	if len(trails) == 0 {
		return 0
	}
	last := slices.MinFunc(trails, func(a, b trail) int {
		return cmp.Or(cmp.Compare(a.IdleMs, b.IdleMs), cmp.Compare(b.Next, a.Next))
	})
	if !last.Validated.Known { // the consumer is being moved, and drops what it holds
		return 0
	}
	return last.Next
}
