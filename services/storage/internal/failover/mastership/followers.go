package mastership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// follower is a slave that replicates from this node.
type follower struct {
	id                int64
	address           string
	downstreamIDs     []int64
	unlisted          bool               // The slave is not in ha.peers.
	disconnected      <-chan struct{}    // closed with the raw connection
	revokeLink        func(reason error) // ends the control stream
	caller            clonecheck.Caller
	cloneVerdict      clonecheck.Verdict // the result of the clone check when the link began
	processID         uint64
	replacedProcesses []uint64 // the earlier processes of this slave whose links were taken over
}

// confirmsPuts reports whether the slave confirms puts.
func (f *follower) confirmsPuts() bool { return !f.unlisted && f.cloneVerdict != clonecheck.Absent }

// duplicateRemedy returns a remedy if next is a second node with the brokerId of old, and "" if it may take the link
// over. The listed address decides. Where it cannot, a process that comes back after another one has taken its link
// shows that both are running.
func (m *Manager) duplicateRemedy(old, next *follower) string {
	switch {
	case next.cloneVerdict == clonecheck.Listed && next.caller.Address == old.caller.Address:
	case next.cloneVerdict == clonecheck.Listed && !next.caller.AddressUnlisted:
	case old.address != next.address:
		return "another node with this brokerId follows already from " + old.address +
			": give each node its own, or wait until that link has ended"
	case next.cloneVerdict == clonecheck.Absent && m.cloneChecker.CheckWithoutProbe(old.caller) == clonecheck.Listed:
		return next.cloneVerdict.Refusal(next.caller).Remedy
	case next.processID != 0 && slices.Contains(old.replacedProcesses, next.processID):
		return fmt.Sprintf("two processes follow as brokerId %d at %s, from %s and from %s: one is a copy of the other. "+
			"Stop it, or give it an empty folder, a brokerId and addresses of its own",
			next.id, next.address, old.caller.SourceIP, next.caller.SourceIP)
	}
	return ""
}

// refuseDuplicate refuses a link, and shows that in Status for as long as the process asks again.
func (m *Manager) refuseDuplicate(f *follower, remedy string) epoch.FollowAnswer {
	m.cloneChecker.RecordRefusal(f.caller, remedy)
	return epoch.FollowAnswer{Action: epoch.ActionRefuse, Reason: epoch.ReasonSameNode, Remedy: remedy}
}

// downstreamIDs returns the node ids below this node, itself included.
func (m *Manager) downstreamIDs() []int64 {
	ids := []int64{m.opts.NodeID}
	for _, f := range m.followers {
		ids = append(ids, f.downstreamIDs...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// OnFollow answers a slave and keeps its control stream until the link ends. send is called from this goroutine only.
func (m *Manager) OnFollow(ctx context.Context, r epoch.FollowRequest, send func(epoch.FollowAnswer) error) error {
	tail, err := m.checksummer.compareTail(ctx, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	f := &follower{
		id: r.NodeID, address: r.Address, downstreamIDs: r.DownstreamIDs, revokeLink: cancel, processID: r.ProcessID,
		unlisted: m.sites.isConfiguredRemote(r.Address) || !m.peers.IsMember(ctx, r.Address, r.NodeID),
	}
	f.caller, f.cloneVerdict = m.identifyFollower(ctx, r)
	call := &followCall{request: r, tail: tail, follower: f}
	if err := m.callActor(ctx, call); err != nil {
		return err
	}
	a := call.answer
	m.metrics.followAnswers.add(a.Action.String(), a.Reason)
	if f.disconnected == nil {
		return send(a)
	}
	defer m.callActorNoCancel(ctx, followerLeft{f})
	if err := send(a); err != nil {
		return err
	}
	var wg sync.WaitGroup
	joined := m.peers.PeerJoinedSignal(ctx, !f.unlisted || m.sites.isConfiguredRemote(r.Address), r.Address, r.NodeID,
		peerPollInterval)
	wg.Go(func() {
		select {
		case <-f.disconnected:
			cancel(ErrLinkEnded)
		case <-joined:
			cancel(ErrReplaced) // The slave connects again, and then confirms puts.
		case <-ctx.Done():
		}
	})
	wg.Go(func() { m.watchFollowerIdentity(ctx, f) })
	err = sendProgressToSlave(ctx, m.log, m.groupAcks, a, func(next epoch.FollowAnswer) error {
		if next.Reason == reasonKeyRemoved {
			return m.askToReconnect(f, next, send)
		}
		return send(next)
	})
	cancel(nil)
	wg.Wait()
	return err
}

// askToReconnect revokes a link, and has puts wait for the slave's next one. It lets the slave close the raw connection
// first, because a slave that sees it break pauses before it connects again.
func (m *Manager) askToReconnect(f *follower, revoke epoch.FollowAnswer, send func(epoch.FollowAnswer) error) error {
	m.slaveLinks.Expect(f.id)
	if err := send(revoke); err != nil {
		return err
	}
	select {
	case <-f.disconnected:
	case <-time.After(slaveConnectTime):
	}
	return nil
}

// groupAcks is what this node knows of the values of ha.required that the group uses.
func (m *Manager) groupAcks() epoch.RequiredAcks {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Lineage.GroupAcks
}

// admitFollower answers a slave's handshake, and grants the link if the slave may replicate.
func (m *Manager) admitFollower(
	r epoch.FollowRequest, tail epoch.TailComparison, f *follower,
) (epoch.FollowAnswer, error) {
	if f.cloneVerdict == clonecheck.Duplicate {
		return m.refuseDuplicate(f, f.cloneVerdict.Refusal(f.caller).Remedy), nil
	}
	a, down := epoch.DecideFollow(epoch.UpstreamState{
		Cluster: m.opts.Cluster, BrokerName: m.opts.BrokerName, NodeID: m.opts.NodeID, Lineage: m.lineage,
		Writable: m.writable, End: m.log.End(), First: m.log.FirstOffset(), FileSize: m.log.FileSize(),
		MaxFrame: m.opts.MaxFrameBytes, PathToMaster: m.nodeIDsToMaster, TailComparison: tail,
	}, r)
	if m.slaveNeedsHigherEpoch(f, r, a) {
		m.updateState(func(s *State) { s.refusedSlaveEpoch = max(s.refusedSlaveEpoch, r.HighestEpoch().Number) })
		// Most nodes have promised this epoch, so the standby's epoch of the same number can confirm nothing.
		down = down ||
			m.writable && m.opts.AutoFailover && m.lineage.EpochHasMajority && m.opts.Pair == nil && m.sites.isConfiguredRemote(r.Address)
	}
	if down && f.cloneVerdict != clonecheck.Absent && !m.isDemotedStandby(f, r) {
		if err := m.stepDownUnpromised(); err != nil {
			return a, err
		}
		m.stopTask(ErrSteppedDown)
	}
	a.HAAddress, a.ReadableEnd = m.opts.HAAddress, m.log.Readable().Load()
	switch a.Action {
	case epoch.ActionStream, epoch.ActionTruncate, epoch.ActionReset:
	default:
		return a, nil
	}
	if err := m.recordSurvivor(f); err != nil {
		return epoch.FollowAnswer{}, err
	}
	return m.grantLink(r, a, f), nil
}

// slaveNeedsHigherEpoch reports whether a slave that is no peer, such as a standby, can follow only an epoch above its
// own. It may be the last node that knows of that epoch, and no candidate asks it, so the group would reuse the number.
func (m *Manager) slaveNeedsHigherEpoch(f *follower, r epoch.FollowRequest, a epoch.FollowAnswer) bool {
	refusedForEpoch := a.Reason == epoch.ReasonStaleEpoch || a.Reason == epoch.ReasonEpochConflict
	sameLog := r.Epochs.First() == m.lineage.Epochs.First() // An emptied or restored group must not overrule its standby.
	return refusedForEpoch && sameLog && f.unlisted && f.cloneVerdict != clonecheck.Absent && !m.isDemotedStandby(f, r)
}

// grantLink gives a slave its link in place of the node's earlier one, and completes the answer a.
func (m *Manager) grantLink(r epoch.FollowRequest, a epoch.FollowAnswer, f *follower) epoch.FollowAnswer {
	if old := m.followers[r.NodeID]; old != nil {
		if remedy := m.duplicateRemedy(old, f); remedy != "" {
			return m.refuseDuplicate(f, remedy)
		}
		f.replacedProcesses = old.replacedProcesses
		if old.processID != r.ProcessID {
			f.replacedProcesses = append(f.replacedProcesses, old.processID)
		}
		old.revokeLink(ErrReplaced)
		delete(m.followers, r.NodeID)
		m.slaveLinks.Revoke(r.NodeID, ErrReplaced)
	}
	a.RequiresTLS = r.SupportsTLS && m.opts.EncryptLinksIfPossible
	token, gone, err := m.slaveLinks.Grant(replication.Grant{
		NodeID: r.NodeID, Address: r.Address, Start: a.Offset, Frame: int(a.FrameSize), Flushes: r.AcksAfterFlush,
		Outside: !f.confirmsPuts(), TLS: a.RequiresTLS,
	})
	if err != nil {
		return epoch.FollowAnswer{Action: epoch.ActionRefuse, Reason: reasonOf(err), Remedy: remedyOf(err)}
	}
	if f.unlisted && !m.sites.isConfiguredRemote(r.Address) {
		m.slog.Warn("a slave that is not among ha.peers follows: no put is confirmed by it", "node", r.NodeID, "address", r.Address)
	}
	if f.cloneVerdict == clonecheck.Absent {
		a.Reason = epoch.ReasonNotAtAddress
	}
	a.LinkToken, f.disconnected = token, gone
	m.followers[r.NodeID] = f
	m.markPeersReached(r.Address)
	m.cloneChecker.RecordAdmission(f.caller)
	m.reportUnreachableSlave(f.id, f.cloneVerdict.Refusal(f.caller))
	return a
}

// removeFollower forgets f and its link, unless another has taken its place.
func (m *Manager) removeFollower(f *follower) {
	if m.followers[f.id] == f {
		delete(m.followers, f.id)
		m.slaveLinks.Revoke(f.id, ErrLinkEnded)
		m.reportUnreachableSlave(f.id, nil)
	}
}

// OnRangeChecksum returns the CRC-32C of each block of [from, to), at most 65,536 of them, and how far they go.
func (m *Manager) OnRangeChecksum(ctx context.Context, from, to, blockSize int64) ([]uint32, int64, error) {
	return m.checksummer.SumBlocks(ctx, from, to, blockSize)
}

// dropFollowers ends all links to slaves and all puts that wait for them.
func (m *Manager) dropFollowers(reason error) {
	for id, f := range m.followers {
		f.revokeLink(reason)
		delete(m.followers, id)
		m.reportUnreachableSlave(id, nil)
	}
	m.slaveLinks.Shut(reason)
}

// isDemotedStandby reports whether a slave is a standby that was promoted and then demoted. No election would ever
// outbid its epoch, so a master that stepped down for it would do so again and again.
func (m *Manager) isDemotedStandby(f *follower, r epoch.FollowRequest) bool {
	return f.unlisted &&
		epochs.GenerationOf(r.HighestEpoch().Number) > epochs.GenerationOf(m.lineage.HighestEpoch().Number)
}
