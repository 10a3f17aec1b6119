package grpcv2

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// A push consumer that is cut off or paused may still run its listeners. RocketMQ keeps its messages for it until it
// forgets the client. So the proxy sends the heartbeats that such a consumer omits, unless the consumer has closed its
// connection or its stream.

const (
	// keptFor is how long after its last heartbeat RocketMQ forgets a client at the latest.
	keptFor = 130 * time.Second
	// renewEvery is less than any result of renewedFor.
	renewEvery = 25 * time.Second
	// silentAfter is longer than a working connection is silent, as the proxy pings it after 11 s. It is shorter than
	// the silence at the first renewal if the consumer was cut off just before its next heartbeat, which is 15 s.
	silentAfter = 13 * time.Second
	// maxPushConsumers is as many members as a coordinator takes.
	maxPushConsumers = 100_000
	parallelRenewals = 256
)

// pushConsumer is a push consumer as of its last heartbeat.
type pushConsumer struct {
	member *coordinator.Member
	conn   interface{ Silence() time.Duration }
	// next is the time of its next renewal, and last of the one that lasts until keptFor is over.
	next, last time.Time
}

// pushConsumers holds the push consumers whose heartbeats come to this proxy, by ownID.
type pushConsumers struct {
	mu  sync.Mutex
	all map[string]*pushConsumer
}

// note takes a heartbeat of a consumer whose messages each call renews for so long.
func (ps *pushConsumers) note(id string, p *pushConsumer, renewed time.Duration, now time.Time) {
	p.next, p.last = now.Add(renewEvery), now.Add(keptFor-renewed)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.all == nil {
		ps.all = map[string]*pushConsumer{}
	}
	if len(ps.all) < maxPushConsumers || ps.all[id] != nil {
		ps.all[id] = p
	}
}

func (ps *pushConsumers) forget(id string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.all, id)
}

// due returns the members that the proxy must send a heartbeat for now, and forgets those that need no further one.
func (ps *pushConsumers) due(now time.Time, hasStream func(id string) bool) (members []*coordinator.Member) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for id, p := range ps.all {
		if now.Before(p.next) {
			continue
		}
		mayRun := hasStream(id) || p.conn.Silence() >= silentAfter
		if mayRun {
			members = append(members, p.member)
		}
		if !mayRun || !now.Before(p.last) {
			delete(ps.all, id)
		}
		if p.next = now.Add(renewEvery); p.next.After(p.last) {
			p.next = p.last
		}
	}
	return members
}

func (s *Server) notePushConsumer(ctx context.Context, group string) {
	p := &pushConsumer{member: &coordinator.Member{Group: group, ClientId: clientID(ctx)}, conn: connectionOf(ctx)}
	s.pushed.note(ownID(ctx), p, renewedFor(languageOf(ctx, nil)), time.Now())
}

// RenewForSilent keeps the messages of silent push consumers with them, until ctx ends.
func (s *Server) RenewForSilent(ctx context.Context) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var renewals errgroup.Group
	renewals.SetLimit(parallelRenewals)
	for ctx = tracing.Untraced(ctx); ; {
		select {
		case <-ctx.Done():
			return renewals.Wait()
		case <-ticker.C:
		}
		for _, m := range s.pushed.due(time.Now(), func(id string) bool { return s.consumer(id) != nil }) {
			renewals.Go(func() error {
				s.logFailure(ctx, "Heartbeat", s.core.Everywhere(ctx, func(ctx context.Context, b *route.Broker) error {
					return b.Coordinator.Heartbeat(ctx, m)
				}))
				return nil
			})
		}
	}
}
