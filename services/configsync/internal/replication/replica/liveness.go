package replica

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// probeInterval is the pause between two probes of a peer, and takeOverProbeInterval is that pause while a new
	// leader waits for the peer.
	probeInterval         = 500 * time.Millisecond
	takeOverProbeInterval = 50 * time.Millisecond
	// MaxReconnectPause is the longest pause that a connection to a peer may make between two attempts to connect.
	MaxReconnectPause = 200 * time.Millisecond
	// deadPeerWait is how long a new leader waits for a dead peer. It covers MaxReconnectPause with its jitter and one
	// takeOverProbeInterval, so a peer that has just come back is noticed.
	deadPeerWait = 350 * time.Millisecond
)

// ProbeResult is what one probe has shown of a peer.
type ProbeResult struct {
	Responded, Leading bool
	// Unreachable says that there is no connection to the peer.
	Unreachable bool
	// HasNewerTables reports whether the response has shown changes that this node still lacks.
	HasNewerTables func() bool
}

// Liveness decides how long a new leader waits for a peer. It probes the peers all the time, so that a failover does
// not wait for a peer that is known to be dead. All methods may be called concurrently.
type Liveness struct {
	timeout   time.Duration
	probe     func(ctx context.Context, peer string) ProbeResult
	startedAt time.Time

	mu            sync.Mutex // guards the following
	peers         map[string]peerState
	anyNodeHasLed bool // This node or a peer has led since this process started.
}

// peerState is what the probes have shown of one peer.
type peerState struct {
	lastGoodProbe ProbeResult // the last probe to which the peer responded
	respondedAt   time.Time
	unreachable   bool // The latest probe found no connection.
}

// NewLiveness returns a Liveness that waits for a peer until the timeout. If probe is nil, no peer counts as dead.
func NewLiveness(timeout time.Duration, probe func(ctx context.Context, peer string) ProbeResult) *Liveness {
	return &Liveness{timeout: timeout, probe: probe, startedAt: time.Now(), peers: map[string]peerState{}}
}

// Run probes these peers until ctx ends. It returns at once if there is nothing to probe.
func (l *Liveness) Run(ctx context.Context, peers []string) {
	if l.probe != nil {
		forEachPeer(peers, func(_ int, peer string) { l.keepProbing(ctx, peer, probeInterval) })
	}
}

// RecordLeading records that this node leads.
func (l *Liveness) RecordLeading() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.anyNodeHasLed = true
}

// RetryWhileAlive calls try until it returns true, the peer is dead, or the timeout has passed.
func (l *Liveness) RetryWhileAlive(
	ctx context.Context, peer string, pause backoff.Backoff, try func(context.Context) bool,
) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	if l.probe != nil {
		watching.Go(func() { l.keepProbing(ctx, peer, takeOverProbeInterval) })
		watching.Go(func() {
			defer cancel()
			for wait := l.minWaitForPeer(peer); backoff.Sleep(ctx, wait) && !l.isDead(peer); {
				wait = takeOverProbeInterval
			}
		})
	}
	for !try(ctx) {
		if !pause.Wait(ctx) {
			return
		}
	}
}

// minWaitForPeer returns how long a new leader waits for a peer even if that peer is dead. Consumers would wait in vain
// for the leader that has just crashed.
func (l *Liveness) minWaitForPeer(peer string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if st := l.peers[peer]; st.lastGoodProbe.Leading && time.Since(st.respondedAt) < 2*probeInterval {
		return takeOverProbeInterval
	}
	return deadPeerWait
}

func (l *Liveness) keepProbing(ctx context.Context, peer string, interval time.Duration) {
	for again := true; again; again = backoff.Sleep(ctx, interval) {
		p := l.probe(ctx, peer)
		if ctx.Err() != nil {
			return
		}
		l.mu.Lock()
		st := l.peers[peer]
		st.unreachable = p.Unreachable
		if p.Responded {
			st.lastGoodProbe, st.respondedAt = p, time.Now()
		}
		l.peers[peer], l.anyNodeHasLed = st, l.anyNodeHasLed || p.Leading
		l.mu.Unlock()
	}
}

// isDead reports whether a new leader need not wait for a peer.
func (l *Liveness) isDead(peer string) bool {
	l.mu.Lock()
	st, anyNodeHasLed := l.peers[peer], l.anyNodeHasLed
	l.mu.Unlock()
	switch {
	case !anyNodeHasLed:
		return false // The group is starting, and this node's tables may have any age.
	case time.Since(cmp.Or(st.respondedAt, l.startedAt)) >= max(l.timeout, 2*probeInterval):
		return true
	}
	// A peer that is ahead may be restarting, and its changes would be lost.
	return st.unreachable && st.lastGoodProbe.Responded && !st.lastGoodProbe.HasNewerTables()
}
