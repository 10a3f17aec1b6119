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

// A push consumer that is cut off, paused or blocked by a job may still run its listeners. RocketMQ keeps its messages for it until it
// forgets the client. So the proxy sends the heartbeats that such a consumer omits, unless the consumer has closed its
// connection or its stream.

const (
	// keptFor is how long after its last heartbeat RocketMQ forgets a client at the latest.
	keptFor = 130 * time.Second
	// renewEvery is less than any result of renewedFor.
	renewEvery = 25 * time.Second
	// firstRenewal is that pause after a receive, which may come up to 10 s after the last heartbeat.
	firstRenewal = 15 * time.Second
	// silentAfter is longer than a working connection is silent, as the proxy pings it after 11 s. It is shorter than
	// the silence at the first renewal if the consumer was cut off just before its next heartbeat, which is 15 s.
	silentAfter = 13 * time.Second
	// maxPushConsumers is as many members as a coordinator takes.
	maxPushConsumers = 100_000
	parallelRenewals = 256
)

// pushConsumer is a push consumer as of its last call.
type pushConsumer struct {
	group, client string
	conn          interface{ Silence() time.Duration }
	// next is the time of its next renewal, and last of the one that lasts until keptFor is over.
	next, last time.Time
}

// pushConsumers holds the push consumers whose heartbeats or receives come to this proxy, by ownID.
type pushConsumers struct {
	mu  sync.Mutex
	all map[string]*pushConsumer
}

// note takes a heartbeat of a consumer whose messages each call renews for so long.
func (ps *pushConsumers) note(id string, p pushConsumer, renewed time.Duration, now time.Time) {
	p.next, p.last = now.Add(renewEvery), now.Add(keptFor-renewed)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.put(id, p)
}

// noteReceive takes a receive for a sign that the consumer's last heartbeat is not overdue. A balancer may send all
// recent heartbeats to other proxies, and only the proxy of its stream can tell a blocked consumer from a dead one.
func (ps *pushConsumers) noteReceive(id string, p pushConsumer, renewed time.Duration, now time.Time) {
	p.next, p.last = now.Add(firstRenewal), now.Add(keptFor-renewed-renewed/3)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if known := ps.all[id]; known == nil {
		ps.put(id, p)
	} else if p.last.After(known.last) {
		known.conn, known.last = p.conn, p.last
	}
}

// put needs the lock.
func (ps *pushConsumers) put(id string, p pushConsumer) {
	if ps.all == nil {
		ps.all = map[string]*pushConsumer{}
	}
	if len(ps.all) < maxPushConsumers || ps.all[id] != nil {
		ps.all[id] = &p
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
			members = append(members, &coordinator.Member{Group: p.group, ClientId: p.client})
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

func pushConsumerOf(ctx context.Context, group string) pushConsumer {
	return pushConsumer{group: group, client: clientID(ctx), conn: connectionOf(ctx)}
}

func (s *Server) notePushConsumer(ctx context.Context, group string) {
	s.pushed.note(ownID(ctx), pushConsumerOf(ctx, group), renewedFor(languageOf(ctx, nil)), time.Now())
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
