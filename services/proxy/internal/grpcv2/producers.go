package grpcv2

import (
	"context"
	"slices"
	"sync"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// handoverTime is how long a Telemetry stream that takes no check holds up those of the other producers.
const handoverTime = 100 * time.Millisecond

// producers are the Telemetry streams over which transactions are checked. The master of each broker group knows them
// through a relay, and chooses among those of all proxies.
type producers struct {
	relays map[*route.Broker]*client.Relay

	mu   sync.Mutex
	byID map[string][]*session // the newest last: a stream may outlive the one that replaces it
}

// RelayChecks passes the checks of all broker groups on to the producers, until ctx ends.
func (s *Server) RelayChecks(ctx context.Context) error {
	var all sync.WaitGroup
	for _, relay := range s.producers.relays {
		all.Go(func() {
			for pause := (backoff.Backoff{Min: time.Second, Max: time.Minute}); ; pause.Wait(ctx) {
				err := relay.Run(route.Untraced(ctx))
				if ctx.Err() != nil {
					return
				}
				s.log(ctx, "CheckTransactions", statusOf(err))
			}
		})
	}
	all.Wait()
	return nil
}

func newProducers(brokers []*route.Broker) *producers {
	ps := &producers{relays: map[*route.Broker]*client.Relay{}, byID: map[string][]*session{}}
	for _, b := range brokers {
		ps.relays[b] = b.Producer.Relay(func(id string, check *client.Check) bool { return ps.ask(b, id, check) })
	}
	return ps
}

// add has a producer asked about its own transactions, and about those of others on these topics.
func (ps *producers) add(p *session, topics []string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	known := slices.Contains(ps.byID[p.id], p)
	if !known {
		ps.byID[p.id] = append(ps.byID[p.id], p)
	}
	if p.addTopics(topics...) || !known {
		ps.publish(p.id)
	}
}

// beganTransaction adds a topic to a producer that has shown to have a checker, if its stream is at this proxy.
func (ps *producers) beganTransaction(id, topic string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.newest(id); p != nil && p.addTopics(topic) {
		ps.publish(id)
	}
}

// addTopics reports whether one of the topics is new.
func (p *session) addTopics(topics ...string) (added bool) {
	for _, topic := range topics {
		if i, found := slices.BinarySearch(p.topics, topic); !found && len(p.topics) < maxTopics {
			p.topics, added = slices.Insert(p.topics, i, topic), true
		}
	}
	return added
}

func (ps *producers) remove(p *session) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if i := slices.Index(ps.byID[p.id], p); i >= 0 {
		if ps.byID[p.id] = slices.Delete(ps.byID[p.id], i, i+1); len(ps.byID[p.id]) == 0 {
			delete(ps.byID, p.id)
		}
		ps.publish(p.id)
	}
}

func (ps *producers) newest(id string) *session {
	if all := ps.byID[id]; len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

func (ps *producers) publish(id string) {
	for _, relay := range ps.relays {
		if p := ps.newest(id); p != nil {
			relay.Set(id, p.topics)
		} else {
			relay.Remove(id)
		}
	}
}

// ask reports whether a producer's stream has taken a check. The producer answers with EndTransaction at any proxy.
func (ps *producers) ask(b *route.Broker, id string, check *client.Check) bool {
	ps.mu.Lock()
	p := ps.newest(id)
	ps.mu.Unlock()
	half := check.GetMessage()
	if p == nil || tooEarly(p.language, half) {
		return false
	}
	return p.hand(&v2.RecoverOrphanedTransactionCommand{
		Message:       outgoing(&v2.Resource{ResourceNamespace: p.namespace, Name: half.GetMessage().GetTopic()}, half),
		TransactionId: qualify(b, check.GetTransactionId()),
	})
}

// hand gives a check to the stream. One that has not taken the last check is hardly waited for.
func (p *session) hand(check *v2.RecoverOrphanedTransactionCommand) bool {
	wait := handoverTime
	if p.stalled.Load() {
		wait = time.Millisecond
	}
	select {
	case p.checks <- check:
		p.stalled.Store(false)
		return true
	case <-time.After(wait):
		p.stalled.Store(true)
		return false
	}
}
