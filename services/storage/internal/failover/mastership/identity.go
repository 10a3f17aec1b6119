package mastership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// This file keeps a copy of a machine from acting as the node. Package clonecheck has the rule.

// ownCloneStatus records whether peers take this process for a clone. The zero value is ready for use.
type ownCloneStatus struct {
	calledByPeer atomic.Bool // a peer has called this process, so the listed address leads here

	mu       sync.Mutex
	refusals map[string]*errdefs.Error // by the address of a peer that takes this process for a duplicate
}

// observe takes the outcome of a call between this process and a peer. A refusal outlasts the peer's silence.
func (id *ownCloneStatus) observe(peer string, err error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if err == nil {
		delete(id.refusals, peer)
	} else if errdefs.ReasonOf(err) == epoch.ReasonSameNode {
		if id.refusals == nil {
			id.refusals = map[string]*errdefs.Error{}
		}
		id.refusals[peer] = errdefs.As(err)
	}
}

// refusal returns why a peer takes this process for a duplicate, or nil.
func (id *ownCloneStatus) refusal() *errdefs.Error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if len(id.refusals) == 0 {
		return nil
	}
	return id.refusals[slices.Min(slices.Collect(maps.Keys(id.refusals)))]
}

// forgetRefusals lets an operator overrule peers that have fallen silent.
func (id *ownCloneStatus) forgetRefusals() {
	id.mu.Lock()
	defer id.mu.Unlock()
	clear(id.refusals)
}

// cloneCheckingPeers names this process in each call of Promise, and learns from each answer.
type cloneCheckingPeers struct {
	Peers
	manager *Manager
}

func (p cloneCheckingPeers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	m := p.manager
	r.ProcessID, r.Address = m.processID, m.opts.OwnAddress
	asked := m.cloneChecker.NextProbeSeq()
	h, err := p.Peers.Promise(ctx, addr, r)
	m.cloneChecker.ObserveProbe(addr, asked, h, err)
	if slices.Contains(m.opts.Peers, addr) {
		m.cloneStatus.observe(addr, err)
		m.witnessCloneCheck.observePeersWitness(h.WitnessProcessID, m.opts.FailoverTimeout)
	} else if m.peers.GroupSize() == 1 && m.sites.isConfiguredRemote(addr) {
		// Only the other site can tell a node without peers that it is a copy.
		m.cloneStatus.observe(addr, err)
	}
	if m.sites.isPeerOrRemote(addr) {
		m.peerClocks.observe(addr, h.ClockMillis)
	}
	return h, err
}

// setUpCloneCheck makes the Registry of callers, and reports the answers of all peers to it.
func (m *Manager) setUpCloneCheck(calls Peers) {
	question := epoch.PromiseRequest{Cluster: m.opts.Cluster, BrokerName: m.opts.BrokerName, NodeID: m.opts.NodeID, IdentifyOnly: true}
	m.cloneChecker = clonecheck.New(clonecheck.Options{
		Probe: func(ctx context.Context, address string) (epoch.PeerState, error) {
			return calls.Promise(ctx, address, question)
		},
		RequireProbeAnswer: m.opts.AutoFailover, CallerTTL: m.opts.newBackoff().Max + 2*m.peers.Timeout, Log: m.slog,
	})
	m.peers.Peers = cloneCheckingPeers{calls, m}
}

// DuplicateNodes returns the processes that call this node under the id of another running node.
func (m *Manager) DuplicateNodes() []clonecheck.DuplicateReport { return m.cloneChecker.Duplicates() }

// withListedAddress gives a caller its address from ha.peers. A peer that advertises another one is found by its id.
func (m *Manager) withListedAddress(c clonecheck.Caller) clonecheck.Caller {
	if slices.Contains(m.opts.Peers, c.Address) {
		return c
	}
	if listed := m.cloneChecker.AddressOf(c.NodeID, m.opts.Peers); listed != "" {
		c.Address = listed
	} else {
		c.AddressUnlisted = true
	}
	return c
}

// checkNotClone refuses each call of a duplicate, and the candidacy of a process that is not at its address.
func (m *Manager) checkNotClone(ctx context.Context, r epoch.PromiseRequest) error {
	c := clonecheck.Caller{NodeID: r.NodeID, Address: r.Address, ProcessID: r.ProcessID, SourceIP: r.SourceIP}
	c = m.withListedAddress(c)
	if c.AddressUnlisted || c.ProcessID == 0 {
		return nil
	}
	var verdict clonecheck.Verdict
	switch {
	case r.Epoch.Number > 0:
		verdict = m.cloneChecker.Check(ctx, c, m.peers.cloneProbeTimeout())
	case m.opts.AutoFailover: // This node's own heartbeats ask the address.
		verdict = m.cloneChecker.CheckWithoutProbe(c)
	default:
		verdict = m.cloneChecker.CheckAllowingAbsent(ctx, c, m.peers.cloneProbeTimeout())
	}
	if verdict == clonecheck.Listed {
		m.cloneStatus.calledByPeer.Store(true)
		m.cloneStatus.observe(c.Address, nil)
	}
	return m.cloneChecker.Admit(c, verdict, r.Epoch.Number > 0)
}

// identifyFollower returns the process that asks for a link, and the verdict on it.
func (m *Manager) identifyFollower(ctx context.Context, r epoch.FollowRequest) (clonecheck.Caller, clonecheck.Verdict) {
	c := m.withListedAddress(clonecheck.Caller{NodeID: r.NodeID, Address: r.Address, SourceIP: r.SourceIP})
	if r.NodeID != m.opts.NodeID && m.CheckSameGroup(r.Cluster, r.BrokerName) == nil {
		c.ProcessID = r.ProcessID
	}
	return c, m.cloneChecker.Check(ctx, c, m.peers.cloneProbeTimeout())
}

// watchFollowerIdentity ends a slave's link when the result of its clone check changes. The slave then reconnects.
func (m *Manager) watchFollowerIdentity(ctx context.Context, f *follower) {
	for pause := (backoff.Backoff{Min: 50 * time.Millisecond, Max: time.Second}); pause.Wait(ctx); {
		verdict := m.cloneChecker.Check(ctx, f.caller, m.peers.cloneProbeTimeout())
		if verdict == clonecheck.Duplicate || (verdict == clonecheck.Absent) != (f.cloneVerdict == clonecheck.Absent) {
			f.revokeLink(ErrReplaced)
			return
		}
	}
}

// reportUnreachableSlave lists in Status a slave that does not answer at its address, or removes it if refusal is nil.
func (m *Manager) reportUnreachableSlave(nodeID int64, refusal *errdefs.Error) {
	m.updateState(func(s *State) {
		absent := map[int64]string{} // Callers of State have the old map.
		maps.Copy(absent, s.UnreachableSlaveRemedies)
		if delete(absent, nodeID); refusal != nil {
			absent[nodeID] = refusal.Remedy
		}
		s.UnreachableSlaveRemedies = absent
	})
}
