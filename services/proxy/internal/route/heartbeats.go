package route

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// HeartbeatInterval is how often a node repeats its role. That heartbeat must arrive before a poll is due.
const HeartbeatInterval = PollInterval - PollInterval/20

// heartbeat is a node's role and identity, taken from a message that the proxy gets anyway.
type heartbeat struct {
	leads     bool
	logID     uint64
	startedAt time.Time
}

// heartbeats has the latest heartbeats of a broker group's storages, or of its config sync nodes. They spare a poll
// that would find nothing new. They never choose a master: after any change or silence, a poll decides.
type heartbeats struct {
	nodes      []string
	masterSeen syncx.Wakeup // A node has said that it leads.

	mu      sync.Mutex // It guards the following fields.
	latest  map[string]timedHeartbeat
	changed bool // A heartbeat has differed since the last call of confirmMaster.
}

type timedHeartbeat struct {
	heartbeat
	at time.Time
}

func newHeartbeats(nodes []string) *heartbeats {
	return &heartbeats{nodes: nodes, masterSeen: syncx.NewWakeup(), latest: map[string]timedHeartbeat{}}
}

func (cs *heartbeats) record(addr string, c heartbeat) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.changed = cs.changed || c != cs.latest[addr].heartbeat
	cs.latest[addr] = timedHeartbeat{c, time.Now()}
	if c.leads {
		cs.masterSeen.Send()
	}
}

// confirmMaster waits for the master's next heartbeat, for PollInterval at most. It reports whether all nodes have
// lately repeated their roles, and only that master leads.
func (cs *heartbeats) confirmMaster(ctx context.Context, master string) bool {
	select {
	case <-cs.masterSeen:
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
