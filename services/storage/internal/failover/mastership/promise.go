package mastership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// ErrWrongCluster says that the caller is not in this node's broker group.
var ErrWrongCluster = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonWrongCluster,
	"the caller belongs to another cluster or broker").
	WithRemedy("check cluster, brokerName and ha.peers")

// ErrUnrelated says that a node has the names of this group, and another log. Metadata: logs, the ids of both.
var ErrUnrelated = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonUnrelated,
	"the two nodes have the logs of different groups").WithRemedy(epoch.RemedyUnrelated)

func unrelatedLogsError(a, b epochs.Entry) error {
	return ErrUnrelated.With("logs", fmt.Sprintf("%016x,%016x", a.ID, b.ID))
}

// checkSameLog refuses the answer of a peer with the log of another group. A slave with allowDataLoss may follow it.
func (m *Manager) checkSameLog(h epoch.PeerState) error {
	own := m.State().Lineage
	yields := m.opts.AllowDataLoss && !own.Role.IsMaster() && h.WritableMaster
	if !yields && epoch.AreLogsUnrelated(own.Epochs, m.log.End(), h.Epochs, h.End) {
		return unrelatedLogsError(own.Epochs.First(), h.Epochs.First())
	}
	return nil
}

// ErrEpochTooFar says that no promotion can have led to the epoch that a caller wants promised. Metadata: epoch, known.
var ErrEpochTooFar = errdefs.New(errdefs.OutOfRange, epoch.ReasonEpochTooFar,
	"the epoch lies too far above every one that this node and its peers know of").
	WithRemedy("find out who asks: a node of this group asks for one more than its peers know of. Then promote the node that is to be master")

// CheckSameGroup refuses a node of another group, and during a drill every node.
func (m *Manager) CheckSameGroup(cluster, broker string) error {
	if cluster != m.opts.Cluster || broker != m.opts.BrokerName {
		return ErrWrongCluster.With("cluster", m.opts.Cluster).With("broker_name", m.opts.BrokerName)
	}
	if m.opts.Sites.Drill {
		return errDrill
	}
	return nil
}

// OnPromise answers a peer. Before it accepts an epoch, it saves the promise and closes all links; a master also
// becomes a slave and its waiting puts end. An error means that nothing was promised, or that the disk may hold the
// promise.
func (m *Manager) OnPromise(ctx context.Context, r epoch.PromiseRequest) (h epoch.PeerState, err error) {
	if err := m.CheckSameGroup(r.Cluster, r.BrokerName); err != nil {
		return h, err
	}
	if r.Site.ToOtherSite && r.ProcessID == m.processID {
		return h, errdefs.Invalid("address", "leads to the caller itself").WithRemedy("correct DNS, or the address")
	}
	if err := m.sites.receiveSiteReport(ctx, r); err != nil {
		return h, err
	}
	if r.Site.ToOtherSite {
		m.sites.observeRemoteClaim(ctx, r)
		return m.ownPeerState(r), nil // The other site gets no promise.
	}
	if r.IdentifyOnly {
		return epoch.PeerState{NodeID: m.opts.NodeID, ProcessID: m.processID}, nil
	}
	if r.NodeID == m.opts.NodeID {
		return h, errdefs.Invalid("node_id", "%d is this node's too", r.NodeID)
	}
	if err := m.checkNotClone(ctx, r); err != nil {
		return h, err
	}
	stamps, err := m.answerStamps(ctx, r)
	if err != nil {
		return h, err
	}
	unlisted := m.sites.observeMasterClaim(ctx, r)
	if m.opts.AutoFailover && r.Epoch.Number == 0 {
		h = m.onHeartbeat(r)
		h.CallerUnlisted, h.Stamps = unlisted, stamps
		return h, nil
	}
	if span := trace.SpanContextFromContext(ctx); span.IsSampled() {
		m.lastPromiseTrace.Store(&promiseTrace{epoch: r.Epoch.Number, span: span})
	}
	call := &promiseCall{request: r}
	if err = m.callActor(ctx, call); errors.Is(err, ErrEpochTooFar) && m.peers.GroupSize() > 1 {
		set := m.peers
		set.Timeout /= 3 // The caller waits for the answer meanwhile.
		call.peers = set.Poll(ctx).States
		err = m.callActor(ctx, call)
	}
	call.state.CallerUnlisted, call.state.Stamps = unlisted, stamps
	return call.state, err
}

// decideAndPromise promises the epoch of r if the lineage and the peers' states allow it.
func (m *Manager) decideAndPromise(r epoch.PromiseRequest, peers []epoch.PeerState) (h epoch.PeerState, err error) {
	if r.Epoch.Number > 0 && m.lineage.Epochs.IsOfOtherGroup(m.log.End(), r.FirstEpoch) {
		return h, unrelatedLogsError(r.FirstEpoch, m.lineage.Epochs.First())
	}
	refused := ""
	if r.IsElection {
		refused = "ha.failover is off"
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { refused = e.PromiseRefusal(s, r) })
	}
	if site := m.State().site; r.Epoch.Number > 0 && (site.Elsewhere || r.Epoch.Number < site.EpochFloor()) {
		refused = "the candidate's site does not have the newest generation"
	}
	if refused != "" {
		if m.voteRefusalLog.ShouldLog(fmt.Sprint(r.NodeID, r.Epoch.Number), time.Now()) {
			m.slog.Info("vote refused", "candidate", r.NodeID, "epoch", r.Epoch.Number, "reason", refused)
		}
		return m.ownPeerState(r), nil
	}
	d := epoch.DecidePromise(m.lineage, r, peers)
	if d.EpochTooFar {
		return h, ErrEpochTooFar.With("epoch", r.Epoch.Number).With("known", epoch.HighestKnownEpoch(m.lineage, peers))
	}
	if err := m.applyPromise(d); err != nil {
		return h, err
	}
	if d.DropLinks {
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { e.OnPromised(s, r.NodeID) })
	}
	h = m.ownPeerState(r)
	h.GavePromise = d.Accepted
	return h, nil
}

// applyPromise carries out d: it saves the promise, then ends what belongs to an older epoch.
func (m *Manager) applyPromise(d epoch.PromiseDecision) error {
	switch {
	case d.StepDown:
		if err := m.stepDown(d.NextLineage, ErrSteppedDown); err != nil {
			return err
		}
	case d.NeedsSave:
		if err := m.saveLineage(d.NextLineage); err != nil {
			return err
		}
	}
	if d.DropLinks {
		m.dropFollowers(ErrPromised)
	}
	if d.StepDown || d.DropLinks {
		m.stopTask(ErrPromised)
	}
	return nil
}

// ownPeerState returns what this node says of itself to the caller of r. It does not wait for the actor.
func (m *Manager) ownPeerState(r epoch.PromiseRequest) epoch.PeerState {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.electorInput()
	l := s.Lineage
	h := epoch.PeerState{
		NodeID: m.opts.NodeID, Epochs: l.Epochs, Promised: l.Promised, End: s.End, First: m.log.FirstOffset(),
		Complete: l.Complete(), WritableMaster: s.Writable, HAAddress: m.opts.HAAddress, FileSize: m.log.FileSize(),
		LacksHistory: l.LacksHistory, RequiredSlaves: m.opts.RequiredSlaves, GroupAcks: l.GroupAcks,
		DurableEnd: l.DurableEnd, VouchedEpoch: m.state.voucher.EpochAt(s.End),
		ProcessID: m.processID, WitnessProcessID: m.witnessCloneCheck.answeringProcessID(), ClockMillis: s.Now.UnixMilli(),
	}
	if h.ListsNoPeers = m.peers.GroupSize() == 1; m.sites.agreesOnSites(r.Site) {
		h.Site = m.sites.siteReportFor(r.Site.Address)
	}
	if r := m.state.divergentMaster; s.Now.Sub(r.calledAt) <= divergentMasterTTL {
		h.UnlistedMasterAddr = r.address
	}
	if m.state.forcedPromotion.Epoch == l.HighestEpoch() {
		h.PromotionSurvivors = m.state.forcedPromotion.Survivors
	}
	if m.elector != nil {
		h.Ballot = m.elector.Ballot(s, r)
	}
	return h
}
