package route

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// HeartbeatInterval is how often a node renews its claim. The claim must arrive before a poll is due.
const HeartbeatInterval = PollInterval - PollInterval/20

// claim is what a node has said of itself in a message that the proxy gets anyway.
type claim struct {
	leads     bool
	logID     uint64
	startedAt time.Time
}

// claims has the latest claims of a broker group's storages, or of its config sync nodes. They spare a poll that would
// find nothing new. They never choose a master: after any change or silence, a poll decides.
type claims struct {
	nodes   []string
	renewed syncx.Wakeup // A node has said that it leads.

	mu      sync.Mutex // guards the following
	latest  map[string]datedClaim
	changed bool // since the last call of confirm
}

type datedClaim struct {
	claim
	at time.Time
}

func newClaims(nodes []string) *claims {
	return &claims{nodes: nodes, renewed: syncx.NewWakeup(), latest: map[string]datedClaim{}}
}

func (cs *claims) note(addr string, c claim) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.changed = cs.changed || c != cs.latest[addr].claim
	cs.latest[addr] = datedClaim{c, time.Now()}
	if c.leads {
		cs.renewed.Send()
	}
}

// confirm waits for the master's next claim, for PollInterval at most. It reports whether all nodes have lately repeated
// their claims, and only that master leads.
func (cs *claims) confirm(ctx context.Context, master string) bool {
	select {
	case <-cs.renewed:
	case <-time.After(PollInterval):
		return false
	case <-ctx.Done():
		return false
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	holds := !cs.changed && cs.latest[master].leads
	cs.changed = false
	for _, addr := range cs.nodes {
		c := cs.latest[addr]
		holds = holds && time.Since(c.at) < PollInterval && c.leads == (addr == master)
	}
	return holds
}
