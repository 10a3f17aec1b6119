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

// errFullResync makes a session ask again, for the entire log of its upstream.
var errFullResync = errors.New("a truncation would lose waiting messages")

// linkRefusedError is an upstream's REFUSE or REVOKE, or a slave's rejection of an answer.
type linkRefusedError struct{ err *errdefs.Error }

func (r *linkRefusedError) Error() string { return r.err.Error() }
func (r *linkRefusedError) Unwrap() error { return r.err }

func linkRefusal(reason, remedy string) error {
	return &linkRefusedError{errdefs.New(errdefs.FailedPrecondition, reason, "the link was refused").WithRemedy("%s", remedy)}
}

// followPurpose is why a node is followed. The zero value is for the configured upstream, master or not.
type followPurpose struct {
	// requiresMaster requires the upstream to still be the writable master, as only its direct slaves confirm puts.
	requiresMaster bool
	// copiesBestLog says that this node fetches a better log before it becomes master. See also SlaveState.
	copiesBestLog bool
	copySource    *epoch.PeerState
}

// runFollowSession runs one replication link to its end: the handshake, a comparison by checksums if the histories have
// no common epoch, a truncation if needed, and the stream.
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
		p := epoch.DecideFollowPlan(own, a)
		if want := m.opts.LogFileSize; !p.Refused && own.FileSize == 0 && want != 0 && a.FileSize != want {
			p = epoch.FollowPlan{Refused: true, Reason: epoch.ReasonFileSize, Remedy: fmt.Sprintf(
				"mappedFileSizeCommitLog is %d here, and the upstream's files have %d bytes: set it to that, or leave it out to take that", want, a.FileSize)}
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
				steps.discard() // In an ordinary change, a slave that has just promised asks the old master once more.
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

// applyPlanAndStream applies the plan and streams. A node that empties its log is incomplete until it has caught up.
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
	if errors.Is(err, errCopied) && own.Lineage.Complete() { // The node has exchanged its log for a better-ranked one.
		m.markCompleteWhenCaughtUp(ctx, p.NextLineage, a.End)
	}
	return err
}

// fileSizeOrZero is 0 for a log without files.
func (m *Manager) fileSizeOrZero() int64 {
	if m.log.End() <= m.log.FirstOffset() {
		return 0
	}
	return m.log.FileSize()
}

// sendFollow sends the Follow and takes the first answer.
func (m *Manager) sendFollow(ctx context.Context, addr string, own epoch.SlaveState, below []int64) (FollowStream, epoch.FollowAnswer, error) {
	l := own.Lineage
	if own.CopiesToLead {
		l = epoch.LineageForCopying(l, own.End)
	}
	self := m.peers.BaseRequest
	req := epoch.FollowRequest{
		Cluster: self.Cluster, BrokerName: self.BrokerName, NodeID: self.NodeID, Address: m.opts.OwnAddress, DownstreamIDs: below,
		Epochs: l.Epochs, Promised: l.Promised, End: own.End, First: own.ReportedFirstOffset(), FileSize: own.FileSize,
		AnswersWithProcessID: true,
		MaxFrame:             m.opts.MaxFrameBytes, AcksAfterFlush: m.opts.SyncFlush, EqualUpTo: own.EqualUpTo, ProcessID: m.processID, SupportsTLS: m.opts.EncryptLinksIfPossible,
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

// applyPlan disconnects this node's slaves, copies the diverging bytes to rollback/, truncates the log, and saves the
// epoch history. Each step is durable, and after a crash the next Follow reaches the same result.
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
			return linkRefusal(epoch.ReasonRollbackFull, fmt.Sprintf("[%d, %d) has to be truncated and does not fit: "+
				"raise ha.rollbackKeep, or make room in rollback/. Only where these bytes may be lost: allowDataLoss",
				p.RollbackFrom, own.End))
		case full:
			kept = false
		case err != nil:
			return fmt.Errorf("keep what is truncated: %w", err)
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
	}
	return m.callActor(ctx, linkStarted{p.NextLineage, a.PathToMaster})
}

// checkNoDelayedMessageLost returns errFullResync if a truncation would make a message wait again that this node has
// removed, and that the upstream may still have. As the next master, this node would never deliver that message.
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

// bytesDroppedForGood returns how much of the log a truncation or a reset removes for good: all but what was kept.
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

// compareLogs finds by checksums how far this log and the log at addr are equal.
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
	// Records that differ have leading bytes in common: the logs diverge where the record begins.
	if equal, err = m.log.RecordStart(equal); err != nil {
		return 0, err
	}
	if equal > p.CompareFrom {
		return equal, nil
	}
	if !m.opts.AllowDataLoss {
		return 0, linkRefusal(epoch.ReasonUnrelated, "not one record is the same: this folder belongs to another log. "+
			"Start in an empty folder; only where what is here may go, set allowDataLoss")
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

// receiveStream receives until the link ends, by whichever side, and returns why.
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

// pullStreamWithTasks receives the stream, and runs the functions of beside meanwhile, until the stream or ctx ends.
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

// readControlStream passes an upstream's later answers to progress, and returns why the control stream has ended.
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

// requiredAcksSaver returns a function that saves each change of the upstream's RequiredAcks. known is the saved value.
// On a full disk, the function tries again every second.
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
				up.State, up.Reason, up.Remedy = replication.LinkStalled, "STALLED", "look at the network and at the upstream's Status; the link begins again by itself when it breaks"
			} else {
				up.State, up.Reason, up.Remedy = replication.LinkCatchingUp, "", ""
			}
		}, "")
		last = end
	}
}
