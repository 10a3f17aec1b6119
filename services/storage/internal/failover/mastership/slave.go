package mastership

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// stableLinkTime is how long a link must last to reset the backoff between reconnects.
const stableLinkTime = 10 * time.Second

// runSlave is the task of a slave. It finds an upstream, follows it, and begins again, until ctx ends. With ha.failover
// it follows only the address master, and the actor restarts the task when the master changes.
func (m *Manager) runSlave(ctx context.Context, master string) {
	m.updateState(func(s *State) { s.Reason, s.Remedy = ReasonSlave, "send to the master" })
	pause := m.opts.newBackoff()
	last := ""
	var failure loglevel.FailureTracker
	for {
		begun, connects := time.Now(), m.State().Upstream.ConnectCount
		err := m.findAndFollowUpstream(ctx, master)
		if ctx.Err() != nil {
			m.recordLinkDown(context.Cause(ctx))
			return
		}
		m.recordLinkDown(err)
		if m.callActor(ctx, linkEnded{}) != nil {
			return
		}
		if errdefs.ReasonOf(err) == reasonKeyRemoved { // Puts wait for this node meanwhile.
			continue
		}
		// A link that comes up and ends for the same reason again and again has not worked.
		reason := cmp.Or(errdefs.ReasonOf(err), err.Error())
		if m.State().Upstream.ConnectCount > connects && (reason != last || time.Since(begun) > stableLinkTime) {
			failure.Worked()
		}
		m.slog.Log(ctx, failure.Failed(reason), "no link to the upstream", "error", err)
		if last = reason; time.Since(begun) > stableLinkTime {
			pause.Reset()
		}
		if !pause.Wait(ctx) {
			return
		}
	}
}

// findAndFollowUpstream follows the configured upstream or, failing that, the writable master that the peers name.
func (m *Manager) findAndFollowUpstream(ctx context.Context, master string) error {
	switch {
	case m.State().site.Elsewhere:
		addr, err := m.sites.findRemoteUpstream(ctx)
		if err != nil {
			return err
		}
		return m.followMaster(ctx, addr)
	case m.opts.MasterIsRocketMQ:
		return m.followRocketMQ(ctx)
	case master != "":
		return m.followMaster(ctx, master)
	case m.opts.AutoFailover:
		r, _ := m.Readiness()
		return ErrNoUpstream.WithRemedy("%s", cmp.Or(r.NotReadyRemedy, errMasterChanged.Remedy))
	}
	err := error(ErrNoUpstream)
	if addr := m.opts.MasterAddress; addr != "" {
		err = m.follow(ctx, addr, followPurpose{})
		if ctx.Err() != nil || m.peers.GroupSize() == 1 {
			return err
		}
	}
	r := m.peers.withTimeout(m.sites.peerTimeout()).Poll(ctx)
	addr := r.MasterAddress()
	switch {
	case addr != "" && addr != m.opts.MasterAddress:
		return m.followMaster(ctx, addr)
	case m.opts.MasterAddress != "":
		return err
	}
	if m.State().site.Unlisted {
		return ErrNoUpstream.WithRemedy("this node is a standby, and its group may still take sends: run "+
			"`tandemctl status` at the group's site, and repair the network%s", r.SilentPeersText())
	}
	if r.AllLackHistory() && m.log.End() == 0 {
		return ErrNoUpstream.WithRemedy("%s%s", remedyNoHistory, r.SilentPeersText())
	}
	return ErrNoUpstream.WithRemedy("%s%s", ErrNoUpstream.Remedy, r.SilentPeersText())
}

// followMaster shows addr as the writable master, and follows it.
func (m *Manager) followMaster(ctx context.Context, addr string) error {
	m.updateUpstream(func(*UpstreamLink) {}, addr)
	return m.follow(ctx, addr, followPurpose{requiresMaster: true})
}

// follow replicates from addr until the link ends, and returns the error that has ended it.
func (m *Manager) follow(ctx context.Context, addr string, why followPurpose) error {
	if l := m.State().Lineage; l.Promised.Number == 0 {
		if err := m.learnPromiseFromPeers(ctx, l); err != nil {
			return err
		}
	}
	return m.runFollowSession(ctx, addr, why)
}

// learnPromiseFromPeers asks the peers which epoch a node without a saved promise may have promised, and saves it.
func (m *Manager) learnPromiseFromPeers(ctx context.Context, l epoch.Lineage) error {
	// A candidate collects promises for no longer than this, so it has stopped counting on those from before the start.
	roundLeft := maxPromiseWait + 2*m.opts.FailoverTimeout - time.Since(m.startedAt)
	r := m.peers.Poll(ctx)
	d := epoch.DecideFollowWithoutPromise(l, r.States, m.peers.GroupSize(), m.opts.RequiredSlaves)
	missing := d.MissingPeerCount
	isEarly := d.Granted && roundLeft > 0 && epoch.MayMissRound(r.States, m.peers.GroupSize())
	if !d.Granted || isEarly {
		d = epoch.DecideReplacementFollow(l, m.opts.NodeID, r.States)
	}
	if !d.Granted && isEarly {
		return ErrTooFewPeers.WithRemedy("none is needed: this node follows in %s, or when all peers respond%s",
			roundLeft.Round(time.Second), r.SilentPeersText())
	}
	if !d.Granted {
		return ErrTooFewPeers.With("missing", missing).WithRemedy("%s%s", ErrTooFewPeers.Remedy, r.SilentPeersText())
	}
	if !d.NeedsSave {
		return nil
	}
	return m.callActor(ctx, promiseLearned{d.NextLineage.Promised})
}

// copyRestOfBetterLog fetches the rest of the better-ranked log of node nodeID and its epoch history, as a slave would.
// It fails with LOG_DIVERGES if that log does not extend this one.
func (m *Manager) copyRestOfBetterLog(ctx context.Context, addr string, nodeID int64) error {
	err := m.runFollowSession(ctx, addr, followPurpose{copiesBestLog: true})
	m.recordLinkDown(err)
	switch errdefs.ReasonOf(err) {
	case errCopied.Reason:
		return nil
	case epoch.ReasonLogDiverges, epoch.ReasonBadAnswer:
		d := epoch.WaitOnDivergence(nodeID)
		return errdefs.New(errdefs.FailedPrecondition, d.Reason,
			"the best-ranked log does not extend this one").WithRemedy("%s", d.Remedy)
	}
	return err
}

// markCompleteWhenCaughtUp first waits until the log is flushed up to want, the master's end at the handshake.
func (m *Manager) markCompleteWhenCaughtUp(ctx context.Context, l epoch.Lineage, want int64) {
	if want < 0 || l.Complete() || m.log.Written().Wait(ctx, want) != nil {
		return
	}
	var once repeatLogLimiter
	for pause := m.opts.newBackoff(); ctx.Err() == nil; pause.Wait(ctx) {
		flushed, err := m.log.FlushNow(ctx)
		if err == nil {
			err = m.log.MarkComplete()
		}
		if err == nil {
			err = m.callActor(ctx, caughtUp{flushed})
		}
		if err == nil {
			m.slog.Info("node is complete", "end", flushed)
			return
		}
		if once.ShouldLog(err.Error(), time.Now()) {
			m.slog.Warn("node is not complete yet", "error", err)
		}
	}
}

// followRocketMQ holds a link to a RocketMQ master: no control stream, no epochs, Readable is the local end.
func (m *Manager) followRocketMQ(ctx context.Context) error {
	l := m.State().Lineage
	if len(l.Epochs) > 0 || l.Promised.Number > 0 {
		return ErrLegacyEpochs.With("last_epoch", l.HighestEpoch().Number)
	}
	if err := m.log.Ready(); err != nil {
		return err
	}
	empty := m.log.End() <= m.log.FirstOffset()
	if empty && m.opts.RocketMQFirstOffset > 0 && m.log.End() != m.opts.RocketMQFirstOffset {
		if err := m.log.Reset(m.opts.RocketMQFirstOffset); err != nil {
			return err
		}
	}
	args := replication.StreamArgs{Addr: m.opts.MasterAddress, Probe: true}
	if m.log.End() == 0 {
		args.EmptyReport = 1
	}
	m.recordLinkUp(m.opts.MasterAddress, epoch.FollowAnswer{End: m.log.End()})
	learned := watermark.New(watermark.Max)
	ctx, steps := m.newLinkTrace(ctx, args.Addr)
	traceConnect := steps.catchUpWatcher(&args, 0) // RocketMQ does not say where its log ends.
	err := m.pullStreamWithTasks(ctx, args, traceConnect,
		func(ctx context.Context) { mirrorReadable(ctx, m.log, learned) })
	steps.end(ctx, err)
	if e := errdefs.As(err); e != nil && e.Class == errdefs.FailedPrecondition { // Trying again would not help.
		return &linkRefusedError{e}
	}
	return err
}

func (m *Manager) recordLinkUp(addr string, a epoch.FollowAnswer) {
	now := time.Now()
	master := ""
	if a.WritableMaster {
		master = addr
	}
	m.updateUpstream(func(up *UpstreamLink) {
		up.Address, up.State, up.End, up.ReadableEnd = addr, replication.LinkCatchingUp, a.End, a.ReadableEnd
		up.FirstOffset, up.LastAnswerAt, up.Reason, up.Remedy = a.FirstOffset, now, "", ""
		up.CannotReachSlave = a.Reason == epoch.ReasonNotAtAddress
		up.ConnectCount++
	}, master)
}

// recordLinkDown records why the link ended.
func (m *Manager) recordLinkDown(err error) {
	state := replication.LinkDisconnected
	if r := (*linkRefusedError)(nil); errors.As(err, &r) {
		state = replication.LinkRefused
	}
	m.updateState(func(s *State) {
		up := &s.Upstream
		if up.State == replication.LinkCatchingUp || up.State == replication.LinkStalled {
			s.lostMaster = formerMaster{up.Address, time.Now()}
		}
		up.State, up.Reason, up.Remedy = state, reasonOf(err), remedyOf(err)
	})
}
