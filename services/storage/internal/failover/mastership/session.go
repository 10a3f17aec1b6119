package mastership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// errFullResync makes a session repeat its handshake and ask for the upstream's entire log. The upstream is the node
// that this node follows.
var errFullResync = errors.New("a truncation would lose delayed messages")

// linkRefusedError reports that a replication link was refused: the upstream has answered REFUSE or REVOKE, or this
// node has rejected the upstream's answer.
type linkRefusedError struct{ err *errdefs.Error }

func (r *linkRefusedError) Error() string { return r.err.Error() }
func (r *linkRefusedError) Unwrap() error { return r.err }

func linkRefusal(reason, remedy string) error {
	return &linkRefusedError{errdefs.New(errdefs.FailedPrecondition, reason, "the link was refused").WithRemedy("%s", remedy)}
}

// followPurpose says why this node follows another one. With the zero value, it follows its configured upstream,
// whether that is the master or a slave.
type followPurpose struct {
	// requiresMaster is true if the upstream must be the master and accept writes. Only the master's direct slaves can
	// confirm puts.
	requiresMaster bool
	// copiesBestLog is true if this node is about to become master, and first copies a peer's more complete log.
	copiesBestLog bool
	// copySource is set with copiesBestLog. It is the state that the peer to be copied has reported in the election;
	// see epoch.SlaveState.
	copySource *epoch.PeerState
}

// runFollowSession follows the node at addr until the replication link ends. It performs the handshake, in which the
// two nodes compare which masters (epochs) have written their logs. If that does not show where the logs diverge, it
// compares them by checksums. It then truncates the local log if necessary, and receives the stream.
func (m *Manager) runFollowSession(ctx context.Context, addr string, why followPurpose) (err error) {
	ctx, steps := m.newLinkTrace(ctx, addr)
	defer func() { steps.end(ctx, err) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := m.log.Ready(); err != nil {
		return err
	}
	compared, fullResync := int64(0), false
	for {
		st := &handshakeStateQuery{}
		if err := m.callActor(ctx, st); err != nil {
			return err
		}
		own := epoch.SlaveState{
			Lineage: st.lineage, End: m.log.End(), FirstOffset: m.log.FirstOffset(), FileSize: m.fileSizeOrZero(), EqualUpTo: compared,
			CopiesToLead: why.copiesBestLog, CopySource: why.copySource, PathToMaster: st.pathToMaster,
			FullResync: fullResync,
		}
		steps.beginStep("handshake")
		fs, a, err := m.sendFollow(ctx, addr, own, st.downstreamIDs)
		if err != nil {
			return err
		}
		steps.recordAnswer(own, a)
		p := m.guardAgainstOldCopy(ctx, addr, own, a, epoch.DecideFollowPlan(own, a))
		if want := m.opts.LogFileSize; !p.Refused && own.FileSize == 0 && want != 0 && a.FileSize != want {
			p = epoch.FollowPlan{Refused: true, Reason: epoch.ReasonFileSize, Remedy: fmt.Sprintf(
				"mappedFileSizeCommitLog is %d here, and the upstream's files have %d bytes: "+
					"set it to the upstream's size, or remove the setting", want, a.FileSize)}
		}
		gone := why.requiresMaster && !a.WritableMaster
		if p.Refused || p.CompareLogs || gone {
			fs.Close()
		}
		switch {
		case p.Reason == epoch.ReasonUnrelated && m.opts.AllowDataLoss && !why.copiesBestLog && compared == 0:
			compared = epoch.NothingEqual
			continue
		case p.Refused:
			if why.requiresMaster && p.Reason == epoch.ReasonStaleEpoch {
				steps.discard() // This is normal in a change of the master, so it is not traced as a failure.
			}
			return linkRefusal(p.Reason, p.Remedy)
		case gone:
			return ErrNoUpstream
		case p.CompareLogs:
			steps.beginStep("compare", logRangeAttributes(p.CompareFrom, p.CompareTo)...)
			if compared, err = m.compareLogs(ctx, addr, p); err != nil {
				return err
			}
			continue
		}
		if err = m.applyPlanAndStream(ctx, addr, fs, own, a, p, steps); !errors.Is(err, errFullResync) {
			return err
		}
		fullResync = true
	}
}

// applyPlanAndStream prepares the local log as the plan p requires, and then receives the stream. A node that empties
// its log counts as incomplete until it has caught up, because it may lack messages that it had confirmed.
func (m *Manager) applyPlanAndStream(
	ctx context.Context, addr string, fs FollowStream, own epoch.SlaveState, a epoch.FollowAnswer, p epoch.FollowPlan,
	steps *linkTrace,
) error {
	if p.Reset {
		p.NextLineage = epoch.AfterLogReset(p.NextLineage)
	}
	steps.beginPlanStep(own, p)
	err := m.applyPlan(ctx, own, a, p)
	if first := m.log.FirstOffset(); err == nil && first > 0 && first == m.log.End() && m.opts.Seeder != nil {
		err = m.opts.Seeder.Seed(ctx, addr, first)
	}
	if err != nil {
		fs.Close()
		return err
	}
	err = m.receiveStream(ctx, addr, fs, a, p, own.CopiesToLead, steps)
	if errors.Is(err, errCopied) && own.Lineage.Complete() {
		// Before it copied the peer's log, this node had every message that it had confirmed. It has now replaced its
		// log with one that ranks higher in the election, so it counts as having these messages again once the copy is
		// flushed.
		m.markCompleteWhenCaughtUp(ctx, p.NextLineage, a.End)
	}
	return err
}

// fileSizeOrZero returns the size of the log's files, or 0 if the log is empty.
func (m *Manager) fileSizeOrZero() int64 {
	if m.log.End() <= m.log.FirstOffset() {
		return 0
	}
	return m.log.FileSize()
}

// sendFollow opens the gRPC stream Follow to the node at addr, which this node wants to follow, and returns the stream
// with its first answer. below lists the ids of the nodes that follow this node.
func (m *Manager) sendFollow(ctx context.Context, addr string, own epoch.SlaveState, below []int64) (FollowStream, epoch.FollowAnswer, error) {
	l := own.Lineage
	if own.CopiesToLead {
		l = epoch.LineageForCopying(l, own.End)
	}
	self := m.peers.BaseRequest
	req := epoch.FollowRequest{
		Cluster: self.Cluster, BrokerName: self.BrokerName, NodeID: self.NodeID, Address: m.opts.OwnAddress, DownstreamIDs: below,
		Epochs: l.Epochs, Promised: l.Promised, End: own.End, First: own.ReportedFirstOffset(), FileSize: own.FileSize,
		MaxFrame: m.opts.MaxFrameBytes, AcksAfterFlush: m.opts.SyncFlush, EqualUpTo: own.EqualUpTo, ProcessID: m.processID, SupportsTLS: m.opts.EncryptLinksIfPossible,
	}
	var err error
	if req.TailChecksum, req.TailSize, err = m.checksummer.sumTail(ctx, req.First, own.End); err != nil {
		return nil, epoch.FollowAnswer{}, err
	}
	m.updateUpstream(func(up *UpstreamLink) { up.Address, up.State = addr, replication.LinkConnecting }, "")
	fs, err := m.peers.Follow(ctx, addr, req)
	if err != nil {
		return nil, epoch.FollowAnswer{}, fmt.Errorf("follow: %w", err)
	}
	late := time.AfterFunc(m.peers.Timeout, fs.Close)
	a, err := fs.Recv()
	if !late.Stop() && err != nil {
		err = ErrSilent.With("upstream", addr).With("after", m.peers.Timeout)
	}
	if err != nil {
		fs.Close()
		return nil, a, fmt.Errorf("follow: %w", err)
	}
	return fs, a, nil
}

// applyPlan prepares the local log for following another node. As far as the plan requires, it disconnects this node's
// slaves, copies the bytes that the other node lacks to the folder rollback/, truncates the log, and saves the epoch
// history. Each step is durable, and after a crash the next handshake leads to the same result.
func (m *Manager) applyPlan(ctx context.Context, own epoch.SlaveState, a epoch.FollowAnswer, p epoch.FollowPlan) error {
	if p.Truncate && m.opts.Retention != nil {
		resume := m.opts.Retention.Pause()
		defer resume()
		if err := m.checkNoDelayedMessageLost(p.NewEnd, a.FirstOffset); err != nil {
			return err
		}
	}
	if p.DropSlaveLinks {
		if err := m.callActor(ctx, historyWillChange{}); err != nil {
			return err
		}
	}
	kept := p.SaveRollback
	if p.SaveRollback {
		err := m.log.Rollback(p.RollbackFrom, a.Epochs.Last().Epoch, m.opts.MaxRollbackBytes)
		switch full := errdefs.ReasonOf(err) == epoch.ReasonRollbackFull; {
		case full && !m.opts.AllowDataLoss:
			return linkRefusal(epoch.ReasonRollbackFull, fmt.Sprintf(
				"the log range [%d, %d) must be truncated, and its copy does not fit: "+
					"raise ha.rollbackKeep, or make room in rollback/. "+
					"Set allowDataLoss only if these bytes may be lost",
				p.RollbackFrom, own.End))
		case full:
			kept = false
		case err != nil:
			return fmt.Errorf("copy the bytes to be truncated to rollback/: %w", err)
		}
	}
	if p.Reset {
		if err := m.callActor(ctx, historyWillChange{resetsLog: true}); err != nil {
			return err
		}
	}
	if err := m.truncateOrResetLog(p); err != nil {
		return fmt.Errorf("truncate log: %w", err)
	}
	if p.Reset && 0 < own.End && own.End < p.NewEnd {
		m.slog.Warn("the upstream has removed what this log lacks: it starts anew", "end", own.End, "first", p.NewEnd)
		m.updateUpstream(func(up *UpstreamLink) { up.MissedRange = MissedLogRange{own.End, p.NewEnd, time.Now()} }, "")
	}
	if (p.Truncate || p.Reset) && own.End > own.FirstOffset {
		dropped := bytesDroppedForGood(own, p, kept)
		m.slog.Warn("log truncated", "from", own.End, "to", p.NewEnd, "reset", p.Reset, "dropped_bytes", dropped, "upstream_epoch", a.Epochs.Last().Epoch)
		m.updateUpstream(func(up *UpstreamLink) { up.BytesDroppedForGood += dropped }, "")
		m.recordTruncation(own, a, p)
	}
	m.updateState(func(s *State) { s.voucher = a.Voucher() })
	return m.callActor(ctx, linkStarted{p.NextLineage, a.PathToMaster})
}

// checkNoDelayedMessageLost returns errFullResync if a planned truncation would lose a delayed message. The parameter
// to is the offset at which the log would then end. When a delayed message is due, it is delivered by appending a copy
// to the log. If the truncation removes that copy, the message has to be delivered again from its original record. This
// node may already have removed the file with that record, and could then never deliver the message as a master.
//
// errFullResync makes the session copy the followed node's log anew. That helps only if the followed node's log begins
// earlier (at upstreamFirst) than this node's log, so the check is skipped otherwise.
func (m *Manager) checkNoDelayedMessageLost(to, upstreamFirst int64) error {
	first := m.log.FirstOffset()
	if first <= upstreamFirst {
		return nil
	}
	if reopens, err := m.opts.Retention.ReopensRemoved(to); err != nil || !reopens {
		return err
	}
	m.slog.Warn("this node has removed messages that wait again after the truncation: it copies the upstream's log anew",
		"first", first, "upstream_first", upstreamFirst)
	return errFullResync
}

// bytesDroppedForGood returns how many bytes a truncation or a reset removes without a copy. kept says whether the
// diverging bytes were copied to rollback/.
func bytesDroppedForGood(own epoch.SlaveState, p epoch.FollowPlan, kept bool) int64 {
	from := own.FirstOffset
	if p.Truncate {
		from = p.NewEnd
	}
	if kept {
		return p.RollbackFrom - from
	}
	return own.End - from
}

// compareLogs uses checksums to find the offset up to which the local log and the log at addr are equal. If they have
// no record in common, it returns an error, or epoch.NothingEqual with AllowDataLoss.
func (m *Manager) compareLogs(ctx context.Context, addr string, p epoch.FollowPlan) (int64, error) {
	m.slog.Info("comparing logs", "upstream", addr, "from", p.CompareFrom, "to", p.CompareTo)
	equal, err := m.checksummer.findDivergence(ctx, p.CompareFrom, p.CompareTo, func(ctx context.Context, from, to, blockSize int64) ([]uint32, int64, error) {
		ctx, cancel := context.WithTimeout(ctx, checksumTimeout)
		defer cancel()
		return m.peers.RangeChecksum(ctx, addr, from, to, blockSize)
	})
	if err != nil {
		return 0, err
	}
	m.slog.Info("logs compared", "upstream", addr, "equal_to", equal)
	if equal == p.CompareTo {
		return equal, nil
	}
	// Two different records can begin with the same bytes, so go back to the start of the record.
	if equal, err = m.log.RecordStart(equal); err != nil {
		return 0, err
	}
	if equal > p.CompareFrom {
		return equal, nil
	}
	if !m.opts.AllowDataLoss {
		return 0, linkRefusal(epoch.ReasonUnrelated,
			"the logs have no record in common: this folder belongs to another log. "+
				"Start the node in an empty folder, or set allowDataLoss if its messages may be lost")
	}
	return epoch.NothingEqual, nil
}

func (m *Manager) truncateOrResetLog(p epoch.FollowPlan) error {
	if p.NewFileSize > 0 {
		if err := m.log.Adopt(p.NewFileSize); err != nil {
			return err
		}
	}
	switch {
	case p.Truncate:
		return m.log.Truncate(p.NewEnd)
	case p.Reset:
		return m.log.Reset(p.NewEnd)
	}
	return nil
}

// receiveStream receives the log of the followed node (the upstream) until either side ends the link, and returns the
// reason. If copying is true, it ends with errCopied once the local log has reached the end that the upstream reported
// in the handshake.
func (m *Manager) receiveStream(
	ctx context.Context, addr string, fs FollowStream, a epoch.FollowAnswer, p epoch.FollowPlan, copying bool,
	steps *linkTrace,
) error {
	m.recordLinkUp(addr, a)
	m.slog.Info("following", "upstream", addr, "action", a.Action.String(), "from", m.log.End(), "upstream_end", a.End)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer fs.Close()
	learned := watermark.New(a.ReadableEnd)
	progress := func(epoch.FollowAnswer) {}
	if !copying {
		progress = m.requiredAcksSaver(ctx, a.GroupAcks)
	}
	wg.Go(func() { cancel(m.readControlStream(fs, learned, progress)) })
	args := replication.StreamArgs{Addr: a.HAAddress, Token: &a.LinkToken, Frame: int(a.FrameSize), TLS: a.RequiresTLS}
	traceCatchUp := steps.catchUpWatcher(&args, a.End)
	if copying {
		return m.pullStreamWithTasks(ctx, args, traceCatchUp, func(ctx context.Context) {
			if m.log.Written().Wait(ctx, a.End) == nil {
				cancel(errCopied)
			}
		})
	}
	return m.pullStreamWithTasks(ctx, args,
		func(ctx context.Context) { mirrorReadable(ctx, m.log, learned) },
		func(ctx context.Context) { m.markCompleteWhenCaughtUp(ctx, p.NextLineage, p.CatchUpEnd) },
		m.watchLinkStall, traceCatchUp)
}

// pullStreamWithTasks receives the stream until it fails or ctx ends. Meanwhile it runs each function of beside in its
// own goroutine. It cancels and awaits these functions before it returns.
func (m *Manager) pullStreamWithTasks(ctx context.Context, args replication.StreamArgs, beside ...func(context.Context)) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, f := range beside {
		wg.Go(func() { f(ctx) })
	}
	err := m.replicator.Pull(ctx, args)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel()
	wg.Wait()
	return err
}

// readControlStream reads the answers that the followed node sends on the Follow stream after the handshake. It
// advances learned to the offset up to which consumers may read, and passes each answer to progress. It returns the
// reason why the stream has ended.
func (m *Manager) readControlStream(fs FollowStream, learned *watermark.Mark, progress func(epoch.FollowAnswer)) error {
	for {
		a, err := fs.Recv()
		if err != nil {
			return ErrLinkEnded.Wrap(err)
		}
		switch a.Action {
		case epoch.ActionProgress:
			learned.Advance(a.ReadableEnd)
			m.updateUpstream(func(up *UpstreamLink) {
				up.End, up.ReadableEnd, up.LastAnswerAt = max(up.End, a.End), max(up.ReadableEnd, a.ReadableEnd), time.Now()
				up.FirstOffset = a.FirstOffset
			}, "")
			progress(a)
		case epoch.ActionRevoke, epoch.ActionRefuse:
			return linkRefusal(a.Reason, a.Remedy)
		default:
			return linkRefusal(epoch.ReasonBadAnswer, "run the same version on both nodes")
		}
	}
}

// requiredAcksSaver returns a function that handles the answers of the followed node. Each answer says how many slaves
// must confirm a put in this broker group, and the function saves that number whenever it changes. known is the value
// that is already saved. If saving fails, for example on a full disk, the function tries again at most once a second.
func (m *Manager) requiredAcksSaver(ctx context.Context, known epoch.RequiredAcks) func(epoch.FollowAnswer) {
	var failed time.Time
	return func(a epoch.FollowAnswer) {
		if a.GroupAcks == known || time.Since(failed) < time.Second {
			return
		}
		if m.callActor(ctx, requiredAcksLearned{a}) != nil {
			failed = time.Now()
			return
		}
		known = a.GroupAcks
	}
}

// watchLinkStall marks the link as stalled in Status while the slave is behind and makes no progress.
func (m *Manager) watchLinkStall(ctx context.Context) {
	t := time.NewTicker(stallAfter)
	defer t.Stop()
	last := m.log.End()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		end := m.log.End()
		m.updateUpstream(func(up *UpstreamLink) {
			if end == last && end < up.End {
				up.State, up.Reason, up.Remedy = replication.LinkStalled, "STALLED",
					"check the network and the upstream's status; a broken link reconnects automatically"
			} else {
				up.State, up.Reason, up.Remedy = replication.LinkCatchingUp, "", ""
			}
		}, "")
		last = end
	}
}
