package lite

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// javaClient behaves like the LiteSubscriptionManager of RocketMQ's Java client 5.2.2. It never receives, so it learns
// of losses only by the watch of its proxy. Each step of a call or a notice is an event of its own.
type javaClient struct {
	id  string
	set map[string]bool

	call    *SubscriptionChange // the application's call that has not returned
	stage   stage
	list    *SubscriptionChange // a list on its way to the coordinator
	cursor  uint64              // of the proxy's watch
	notices []string            // on their way to the client
}

type stage int

const (
	sent stage = iota
	applied
	answered
)

// model is an exclusive group with its clients.
type model struct {
	*server
	clients []*javaClient
	// owner has, for each lite topic, the last subscriber unless it has unsubscribed since.
	owner, savedOwner map[string]string
}

func (c *javaClient) subscribeLite(name string) {
	if c.call == nil && !c.set[name] {
		c.call, c.stage = &SubscriptionChange{Add: []string{name}}, sent
	}
}

func (c *javaClient) unsubscribeLite(name string) {
	if c.call == nil && c.set[name] {
		c.call, c.stage = &SubscriptionChange{Remove: []string{name}}, sent
	}
}

func (c *javaClient) takeNotices() {
	for _, name := range c.notices {
		delete(c.set, name)
	}
	c.notices = nil
}

func (m *model) makeSafe() {
	m.save()
	m.savedOwner = maps.Clone(m.owner)
}

// advance takes the next step of a client's call.
func (m *model) advance(c *javaClient) {
	if c.call == nil {
		return
	}
	name, subscribes := slices.Concat(c.call.Add, c.call.Remove)[0], len(c.call.Add) > 0
	switch c.stage {
	case sent:
		c.list = nil // The proxy sets a list aside that a change has overtaken.
		if m.apply(c.id, *c.call); subscribes {
			m.owner[name] = c.id
		} else if m.owner[name] == c.id {
			delete(m.owner, name)
		}
	case applied:
		m.makeSafe()
		c.takeNotices() // They were written before the answer.
	case answered:
		if c.call, c.set[name] = nil, true; !subscribes {
			delete(c.set, name)
		}
	}
	c.stage++
}

// watch fetches notices, unless the proxy is busy with a call of the client.
func (m *model) watch(c *javaClient) {
	if member := m.FindMember(c.id); member != nil && (c.call == nil || c.stage != applied) {
		m.makeSafe()
		c.notices, c.cursor = append(c.notices, member.TopicsLostSince(c.cursor)...), member.LostTopicCursor()
	}
}

// advanceList makes a list, or lets it arrive. Takeovers and notices may come in between.
func (m *model) advanceList(c *javaClient) {
	if c.list != nil {
		m.apply(c.id, *c.list)
		c.list = nil
	} else if c.call == nil {
		c.list = &SubscriptionChange{Source: ClientList, Add: slices.Sorted(maps.Keys(c.set)), ReplacesAll: true}
	}
}

// crash loses what is not safe. Answers that are on their way arrive before the election ends, and the proxies make the
// other calls again.
func (m *model) crash() {
	for _, c := range m.clients {
		if c.stage == answered {
			m.advance(c)
		}
		c.stage = sent
	}
	m.restart(afterCrash)
	m.owner = maps.Clone(m.savedOwner)
}

// checkAgreement lets a second pass, in which no client lists its lite topics.
func (m *model) checkAgreement() error {
	for _, c := range m.clients {
		for c.call != nil {
			m.advance(c)
		}
	}
	m.pass(reminderDelay)
	for _, c := range m.clients {
		m.watch(c)
		c.takeNotices()
		for _, name := range liteTopics {
			state, owns := m.SubscriptionState(m.FindMember(c.id), name), m.owner[name] == c.id
			if c.set[name] != owns || (state == Holding) != owns || state == Waiting {
				return fmt.Errorf("%s belongs to %q, but %s is %v and has the set %v", name, m.owner[name], c.id, state, c.set)
			}
		}
	}
	return nil
}

func (m *model) step() {
	c, name := pick(m.random, m.clients...), pick(m.random, liteTopics...)
	switch n := m.random.IntN(40); {
	case n < 7:
		c.subscribeLite(name)
	case n < 10:
		c.unsubscribeLite(name)
	case n < 24:
		m.advance(c)
	case n < 30:
		m.watch(c)
	case n < 35:
		c.takeNotices()
	case n < 38:
		m.advanceList(c)
	case n < 39: // The stream breaks, or its proxy crashes.
		c.notices, c.cursor = nil, 0
	default:
		m.crash()
	}
}

func TestTheServerAndJavaClientsAgreeOnTheLastSubscriber(t *testing.T) {
	for seed := range uint64(300) {
		m := &model{server: newServer(t, seed), owner: map[string]string{}, savedOwner: map[string]string{}}
		for _, id := range clientIDs {
			m.clients = append(m.clients, &javaClient{id: id, set: map[string]bool{}})
		}
		for round := range 20 {
			for range m.random.IntN(80) {
				m.step()
			}
			if err := m.checkAgreement(); err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
		}
	}
}
