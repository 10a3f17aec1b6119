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
	isLeader  bool
	logID     uint64
	startedAt time.Time
	epoch     int64 // It is 0 for a config sync node, and for a storage that must not replace a master.
}

// heartbeats has the latest heartbeats of a broker group's storages, or of its config sync nodes. They spare a poll
// that would find nothing new. After any change or silence, a poll decides who the master is.
type heartbeats struct {
	nodeAddresses    []string
	masterBeatWakeup syncx.Wakeup // A node has said that it leads.

	mu                  sync.Mutex // It guards the following fields.
	latest              map[string]timedHeartbeat
	changedSinceConfirm bool // A heartbeat has differed since the last call of confirmMaster.
}

type timedHeartbeat struct {
	heartbeat
	at time.Time
}

func newHeartbeats(nodes []string) *heartbeats {
	return &heartbeats{nodeAddresses: nodes, masterBeatWakeup: syncx.NewWakeup(), latest: map[string]timedHeartbeat{}}
}

func (hs *heartbeats) record(addr string, beat heartbeat) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.changedSinceConfirm = hs.changedSinceConfirm || beat != hs.latest[addr].heartbeat
	hs.latest[addr] = timedHeartbeat{beat, time.Now()}
	if beat.isLeader {
		hs.masterBeatWakeup.Send()
	}
}

// successorOf returns a node that has lately led the same log in a later epoch than master, or "". That happens if a
// promotion is forced while the old master runs on.
func (hs *heartbeats) successorOf(master string) (successor string) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	newest := hs.latest[master]
	for _, addr := range hs.nodeAddresses {
		beat := hs.latest[addr]
		if beat.isLeader && time.Since(beat.at) < PollInterval && beat.logID == newest.logID && beat.epoch > newest.epoch {
			successor, newest = addr, beat
		}
	}
	return successor
}

// epochLedBy returns the epoch of which a node has last said that it is the master, or 0.
func (hs *heartbeats) epochLedBy(addr string) int64 {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if beat := hs.latest[addr]; beat.isLeader {
		return beat.epoch
	}
	return 0
}

// confirmMaster waits for the master's next heartbeat, for PollInterval at most. It reports whether all nodes have
// lately repeated their roles, and only that master leads.
func (hs *heartbeats) confirmMaster(ctx context.Context, master string) bool {
	select {
	case <-hs.masterBeatWakeup:
	case <-time.After(PollInterval):
		return false
	case <-ctx.Done():
		return false
	}
	hs.mu.Lock()
	defer hs.mu.Unlock()
	holds := !hs.changedSinceConfirm && hs.latest[master].isLeader
	hs.changedSinceConfirm = false
	for _, addr := range hs.nodeAddresses {
		beat := hs.latest[addr]
		holds = holds && time.Since(beat.at) < PollInterval && beat.isLeader == (addr == master)
	}
	return holds
}
