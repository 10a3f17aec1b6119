package classic

import (
	"context"
	"slices"
	"time"
	"unicode/utf8"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// A client that has moved keeps its old connections open, for ever if it asks for routes there, and says only on its
// present connection that it leaves a group. This file keeps the old connections from speaking for it.

const (
	// silenceTime is RocketMQ's: a member without a heartbeat for so long has left. silenceStep is how often that is
	// checked.
	silenceTime, silenceStep = 2 * time.Minute, 5 * time.Second
	// departureTime bounds the wait for a coordinator that is to pass a departure on.
	departureTime = 500 * time.Millisecond
)

// announceDeparture tells the coordinators and the other proxies that a client has left a group. If that fails, a
// member still ends after silenceTime.
func (s *Server) announceDeparture(note *configsyncv1.ClientNote) {
	s.useCoordinators()
	ctx, cancel := context.WithTimeout(context.Background(), departureTime)
	defer cancel()
	route.DoAll(s.brokers, func(b *Broker) error {
		select {
		case b.notes <- note:
		case <-s.stopping:
		case <-ctx.Done():
		}
		return nil
	})
}

// depart calls announceDeparture without delaying the answer to a request.
func (c *conn) depart(note *configsyncv1.ClientNote) {
	if id := note.GetClientId(); CheckClientID(id) == nil && utf8.ValidString(id) && c.take(requestCost) {
		c.spawn(requestCost, func() { c.s.announceDeparture(note) })
	}
}

// leaveEverywhere ends a client's membership at the other proxies, if the caller may be a member of the group.
func (r *Request) leaveEverywhere(id, group string) {
	if core.CheckGroup(group) == nil && r.Caller.May(rights.Sub, rights.Group(group)) {
		r.conn.depart(&configsyncv1.ClientNote{ClientId: id, LeftGroup: group})
	}
}

// takeDeparture carries out the announcement of another proxy.
func (s *Server) takeDeparture(note *configsyncv1.ClientNote) {
	if group := note.GetLeftGroup(); group != "" {
		s.groups.suspend(group, note.GetClientId())
	}
	if group := note.GetLeftProducerGroup(); group != "" { // the client would ignore checks, and they would count
		for _, c := range s.clients.ofOwnID(note.GetClientId()) {
			s.leaveProducers(c, group)
		}
	}
}

func (s *Server) leaveProducers(c *conn, group string) {
	s.changeProducers(c, func(groups []string) []string {
		return slices.DeleteFunc(groups, func(g string) bool { return g == group })
	})
}

// suspend stops reporting a client id as a member of a group. Another process with that id is notified of the change,
// and its request for the list makes it a member again.
func (gs *groups) suspend(name, id string) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g := gs.all[name]; g != nil {
		for _, p := range g.presences {
			if p.member != nil && p.member.GetClientId() == id {
				p.suspended = true
				p.dropKept()
				gs.touch(name)
			}
		}
	}
}

// noteUse notes that the client of a presence acts as a member. It needs the lock.
func (gs *groups) noteUse(p *presence, now time.Time) {
	if p.suspended {
		gs.touch(p.name)
	}
	p.usedAt, p.suspended = now, false
}

// watchSilence suspends the members that do not use their connections any more, until ctx ends.
func (gs *groups) watchSilence(ctx context.Context) {
	for ctx.Err() == nil {
		backoff.Sleep(ctx, silenceStep)
		gs.suspendSilent(time.Now())
	}
}

func (gs *groups) suspendSilent(now time.Time) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for name, g := range gs.all {
		for _, p := range g.presences {
			if p.member != nil && !p.suspended && now.Sub(p.usedAt) >= silenceTime {
				p.suspended = true
				p.dropKept()
				gs.touch(name)
			}
		}
	}
}
