package core

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// MaxTopics bounds the producer groups about whose transactions one client is asked. Each transactional topic of a
// gRPC client is such a group.
const MaxTopics = 1 << 14

// Producer is a connection over which a client can be asked about transactions.
type Producer struct {
	ID string
	// Ask reports whether the connection has taken a check. The client answers at any proxy.
	Ask func(from *route.Broker, check *client.Check) bool

	groups   []string // producer groups about whose transactions it is asked; sorted, guarded by Producers.mu
	possible []string // groups for which it may have no checker; guarded by Producers.mu
}

// Producers holds the producers at this proxy. The master of each broker group knows them through a relay, and chooses
// among the producers of all proxies.
type Producers struct {
	relays []*client.Relay
	needed *syncx.Event // It fires when the first producer is added.

	mu   sync.Mutex
	byID map[string][]*Producer // the newest last: a connection may outlive the one that replaces it
}

func newProducers(brokers []*route.Broker) *Producers {
	ps := &Producers{byID: map[string][]*Producer{}, needed: syncx.NewEvent()}
	for _, b := range brokers {
		relay := b.TxAndRecallClient.Relay(func(id string, check *client.Check) bool {
			ps.mu.Lock()
			p := ps.newest(id)
			ps.mu.Unlock()
			return p != nil && p.Ask(b, check)
		})
		relay.MarksAnswers = true
		ps.relays = append(ps.relays, relay)
	}
	return ps
}

// Run passes the checks of all broker groups on, from the first producer until ctx ends. It goes on after a failure.
func (ps *Producers) Run(ctx context.Context, failed func(error)) {
	select {
	case <-ps.needed.Done():
	case <-ctx.Done():
		return
	}
	var all sync.WaitGroup
	for _, relay := range ps.relays {
		all.Go(func() {
			for pause := (backoff.Backoff{Min: time.Second, Max: time.Minute}); ; pause.Wait(ctx) {
				err := relay.Run(tracing.Untraced(ctx))
				if ctx.Err() != nil {
					return
				}
				failed(err)
			}
		})
	}
	all.Wait()
}

// Add lets a producer be asked about its own transactions, and about other producers' transactions in these groups.
func (ps *Producers) Add(p *Producer, groups []string) {
	ps.needed.Fire()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	known := slices.Contains(ps.byID[p.ID], p)
	if !known {
		ps.byID[p.ID] = append(ps.byID[p.ID], p)
	}
	if p.join(groups...) || !known {
		ps.publish(p.ID)
	}
}

// SetPossible names the groups for which a producer that was added may have no checker: see client.Relay.
func (ps *Producers) SetPossible(p *Producer, groups []string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if groups = groups[:min(len(groups), MaxTopics)]; !slices.Equal(groups, p.possible) {
		p.possible = groups
		ps.publish(p.ID)
	}
}

// BeganTransaction adds a producer group to a client that has shown to have a checker, if it is at this proxy.
func (ps *Producers) BeganTransaction(id, group string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.newest(id); p != nil && p.join(group) {
		ps.publish(id)
	}
}

// join reports whether one of the groups is new.
func (p *Producer) join(groups ...string) (added bool) {
	for _, group := range groups {
		if i, found := slices.BinarySearch(p.groups, group); !found && len(p.groups) < MaxTopics {
			p.groups, added = slices.Insert(p.groups, i, group), true
		}
	}
	return added
}

// Remove undoes Add, if there was one.
func (ps *Producers) Remove(p *Producer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if i := slices.Index(ps.byID[p.ID], p); i >= 0 {
		if ps.byID[p.ID] = slices.Delete(ps.byID[p.ID], i, i+1); len(ps.byID[p.ID]) == 0 {
			delete(ps.byID, p.ID)
		}
		ps.publish(p.ID)
	}
}

// Has reports whether the client with this id is a producer at this proxy.
func (ps *Producers) Has(id string) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.newest(id) != nil
}

func (ps *Producers) newest(id string) *Producer {
	if all := ps.byID[id]; len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

func (ps *Producers) publish(id string) {
	for _, relay := range ps.relays {
		if p := ps.newest(id); p != nil {
			relay.Set(id, p.groups)
			relay.SetPossible(id, p.possible)
		} else {
			relay.Remove(id)
		}
	}
}
