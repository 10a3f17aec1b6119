package mastership

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

type actorEnvelope struct {
	input actorMessage
	done  chan error
}

// roleTask is a goroutine that does the slow work of the current role for the actor. One task runs at a time.
type roleTask struct {
	cancel    context.CancelCauseFunc
	done      chan struct{}
	startedAt time.Time
}

// Run is the actor. It works until ctx ends, and is called once.
func (m *Manager) Run(ctx context.Context) error {
	defer close(m.runReturned)
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	heartbeats.Go(func() { m.sites.runMasterClaims(ctx) })
	heartbeats.Go(func() { m.sites.watchOtherSite(ctx) })
	if m.opts.AutoFailover {
		heartbeats.Go(func() { m.runHeartbeats(ctx) })
		heartbeats.Go(func() { m.runConfigSyncHandovers(ctx) })
	}
	if m.opts.AutoFailover || m.opts.Sites.hasStandby() {
		heartbeats.Go(func() { m.runDiskWriteProbes(ctx) })
	}
	if len(m.opts.Peers) > 0 {
		heartbeats.Go(func() { m.runStampSaves(ctx) })
		if !m.opts.AutoFailover {
			heartbeats.Go(func() { m.runStampPolls(ctx) })
		}
	}
	for ctx.Err() == nil {
		if m.roleTask == nil {
			m.startTask(ctx)
		}
		select {
		case e := <-m.inbox:
			e.done <- m.handleActorMessage(e.input)
		case <-m.electorTickDue:
			m.tick()
		case <-m.stamps.lackDue:
			_ = m.countAsEmpty() // After a failure, the next exchange of stamps tries again.
		case <-m.sites.reconcileDue:
			_ = m.sites.reconcile() // A record that could not be saved stays in memory, and is saved later.
		case <-m.roleTask.done:
			m.stopTask(nil)
		case <-ctx.Done():
		}
	}
	m.stopTask(ErrStopping)
	return m.shutDown()
}

// callActor passes an input to the actor, and waits for the result. After an error of ctx, the input was not handled.
func (m *Manager) callActor(ctx context.Context, in actorMessage) error {
	e := actorEnvelope{input: in, done: make(chan error, 1)}
	select {
	case m.inbox <- e:
		return <-e.done
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-m.runReturned:
		return ErrStopping
	}
}

// callActorNoCancel is for an input that cannot fail. Tasks do not use it: the actor may wait for them.
func (m *Manager) callActorNoCancel(ctx context.Context, in actorMessage) {
	_ = m.callActor(context.WithoutCancel(ctx), in) // an actor that has ended has undone everything
}

// handleActorMessage carries out the calls of peers and operators, which may stop the task, and passes on the rest.
func (m *Manager) handleActorMessage(in actorMessage) (err error) {
	switch in := in.(type) {
	case *promiseCall:
		in.state, err = m.decideAndPromise(in.request, in.peers)
	case *followCall:
		in.answer, err = m.admitFollower(in.request, in.tail, in.follower)
	case followerLeft:
		m.removeFollower(in.follower)
	case *holdPutsCall:
		in.hold, err = m.holdPuts(in.request)
	case holdEnded:
		m.endPutHold(in.hold)
	case promoteCall:
		err = m.beginPromotion(in)
	case promoteCallerLeft:
		if m.promotion != nil {
			m.promotion.force = false
			m.failChangeSpan(ErrHalfWay)
		}
	case *takeOverCall:
		in.election, err = m.takeOver(in)
	case siteCall:
		err = m.sites.decideGeneration(in, m.putHold != nil)
	case oldCopyFound:
		err = m.countAsEmpty()
	case *demoteCall:
		in.result, err = m.demote()
	default:
		err = m.handleTaskReport(in)
	}
	return err
}

// handleTaskReport carries out what the task reports. It never stops the task, which waits for the answer.
func (m *Manager) handleTaskReport(in actorMessage) error {
	next := m.lineage
	switch in := in.(type) {
	case *leadFactsQuery:
		in.state = m.leadDecisionInput()
	case candidacy:
		if m.lineage.Promised != in.expectedPromise || !m.lineage.Role.IsMaster() {
			return errCandidacy
		}
		next.CandidateEpoch = in.epoch // a restart recognises the promises made to it
		return m.saveLineage(next)
	case leadershipWon:
		return m.becomeWritable(in)
	case writesBlocked:
		m.reportWritesBlocked(in.reason, in.remedy)
	case stepDownDecided:
		return m.stepDownUnpromised()
	case peersPolled:
		m.markPeersReached(in.result.Addresses...)
		m.updateState(func(s *State) { s.unlistedByPeers = in.result.unlistedBy })
		return m.applyPeerStates(in.result.States)
	case syncFlushChange:
		next.SyncFlush = m.opts.SyncFlush || in.on
		return m.saveLineage(next)
	case *handshakeStateQuery:
		*in = handshakeStateQuery{lineage: m.lineage, downstreamIDs: m.downstreamIDs(), pathToMaster: m.lastNodeIDsToMaster}
	case promiseLearned:
		next.Promised = in.epochKey
		return m.saveLineage(next)
	case historyWillChange:
		m.dropFollowers(ErrHistoryChanged)
		if in.resetsLog {
			return m.saveLineage(epoch.AfterLogReset(next))
		}
	case linkStarted:
		m.cleanStop, m.lastNodeIDsToMaster = false, in.pathToMaster
		m.setUpstreamPath(in.pathToMaster)
		// Until this save, a new node has no log that stamps could be about.
		defer m.stamps.pollDue.Send()
		in.nextLineage.Membership = m.lineage.Membership // a tick may have changed it since the task asked
		in.nextLineage.SyncFlush = m.opts.SyncFlush
		return m.saveLineage(in.nextLineage)
	case linkEnded:
		m.setUpstreamPath(nil)
	case caughtUp:
		return m.saveLineage(epoch.AfterCatchUp(m.lineage, in.flushed, m.opts.RequiredSlaves))
	case requiredAcksLearned:
		next.GroupAcks = next.GroupAcks.WithUpstream(in.answer.GroupAcks, in.answer.WritableMaster)
		return m.saveLineage(next)
	default:
		return fmt.Errorf("unknown input %T", in)
	}
	return nil
}

func (m *Manager) startTask(ctx context.Context) {
	m.setUpstreamPath(nil)
	el, master, begun := m.election, m.knownMaster.addr, m.writableFromOffset
	change := m.takeChange()
	run := func(ctx context.Context) { m.runSlave(ctx, master) }
	switch {
	case m.writable:
		run = func(ctx context.Context) { m.runMaster(ctx, begun, change) }
	case m.State().site.Elsewhere && el == nil:
	case m.lineage.Role.IsMaster():
		run = m.runStartingMaster
	case el != nil:
		run = func(ctx context.Context) { el.failure = m.runElection(ctx, el) }
	}
	ctx, cancel := context.WithCancelCause(m.withChangeSpan(ctx))
	t := &roleTask{cancel: cancel, done: make(chan struct{}), startedAt: time.Now()}
	m.roleTask = t
	go func() {
		defer close(t.done)
		run(ctx)
	}()
}

// stopTask ends the task and waits for it, so that no append or truncation of an old role comes after the input that
// ends the role. What the task was about to report is not carried out.
func (m *Manager) stopTask(reason error) {
	if m.roleTask != nil {
		m.roleTask.cancel(reason)
		<-m.roleTask.done
		m.roleTask = nil
	}
	if m.election != nil {
		m.endElection(cmp.Or(reason, m.election.failure))
	}
}

// setUpstreamPath records the node ids from the upstream to the master. above is nil without an upstream.
func (m *Manager) setUpstreamPath(above []int64) {
	m.nodeIDsToMaster = append([]int64{m.opts.NodeID}, above...)
	m.updateState(func(s *State) {
		s.upstreamID = epoch.None
		if len(above) > 0 {
			s.upstreamID = above[0]
		}
	})
}

// shutDown ends all puts and links at the end of the process; the role stays.
func (m *Manager) shutDown() error {
	m.endPromotion(ErrStopping)
	m.failChangeSpan(ErrStopping)
	m.setWritable(false, ErrStopping.Reason, "start the storage again")
	m.dropFollowers(ErrStopping)
	m.log.SetAhead(false)
	_ = m.sites.saveRecord(m.State().site, 0) // On a full disk, the next start learns the generation from the other nodes.
	return m.saveLineage(m.lineage)
}

// stepDown saves the role of a slave, and then ends puts and links. Unless the task has asked for that, the caller must
// also stop the task before it answers.
func (m *Manager) stepDown(next epoch.Lineage, reason error) error {
	if err := m.saveLineage(next); err != nil {
		return err
	}
	m.cleanStop = false
	m.endPromotion(reason)
	m.failChangeSpan(reason)
	m.setWritable(false, errdefs.ReasonOf(reason), "send to the master")
	m.log.SetAhead(false)
	m.dropFollowers(reason)
	m.metrics.roleChanges.add(next.Role.String())
	m.slog.Info("stepped down", "promise_epoch", next.Promised.Number, "reason", errdefs.ReasonOf(reason))
	return nil
}

// stepDownUnpromised steps down without a promise: a peer knows of a newer epoch, or the node has to be elected again.
func (m *Manager) stepDownUnpromised() error {
	if m.writable {
		m.withElector((*epoch.Elector).OnOutranked)
	}
	return m.stepDown(epoch.AfterStepDown(m.lineage), ErrSteppedDown)
}
