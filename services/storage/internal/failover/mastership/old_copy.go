package mastership

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// This file exchanges the stamps by which a node learns that it runs on an old copy of its folder; see epoch.Stamps.
// A node checks a note before it answers, or before it uses the answer. It takes a peer's stamp only from an answer:
// that comes from the peer's listed address, and after the peer has checked the previous stamp.

// errOldCopy withholds an answer from this node until it has saved that it is not complete.
var errOldCopy = errdefs.New(errdefs.Unavailable, epoch.ReasonOldCopy,
	"this node has started from an old copy of its data directory").
	WithRemedy("none is needed: it counts as empty until it has caught up")

// stampExchange is the state of the exchange.
type stampExchange struct {
	book *statefile.StampBook
	// lacked is a stamp that shows an old copy, until the actor has acted on it. It is 0 otherwise.
	lacked atomic.Int64
	// writableFrom is Manager.writableFromOffset, for other goroutines than the actor.
	writableFrom atomic.Int64
	// checkedForWitness is the epoch.StampNote.Checked of the next request to the witness.
	checkedForWitness         atomic.Int64
	lackDue, saveDue, pollDue syncx.Wakeup
	// shortEpoch is an epoch whose master has had less of it than this node. The master may have outgrown this node
	// since. The task owns it.
	shortEpoch epochs.Entry
}

func (m *Manager) setUpStamps() {
	s := &m.stamps
	s.book = m.stateFiles.OpenStampBook()
	s.lackDue, s.saveDue, s.pollDue = syncx.NewWakeup(), syncx.NewWakeup(), syncx.NewWakeup()
}

func (m *Manager) stampNote() epoch.StampNote {
	return m.stamps.book.Note(m.State().Lineage.Epochs.First().ID)
}

func (m *Manager) isOfThisLog(n epoch.StampNote) bool {
	return n.LogID != 0 && n.LogID == m.State().Lineage.Epochs.First().ID
}

// checkOwnStamp looks at what the sender of a note about this log has seen of this node. After errOldCopy, the actor
// is about to act.
func (m *Manager) checkOwnStamp(n epoch.StampNote) (hasDiverged bool, err error) {
	m.noteWritesAsMaster()
	seen := n.Seen[m.opts.NodeID]
	isOldCopy, hasDiverged := m.stamps.book.Check(seen)
	if isOldCopy && !hasDiverged {
		m.stamps.lacked.Store(seen)
		m.stamps.lackDue.Send()
		return false, errOldCopy
	}
	m.saveStampsIfDue()
	return hasDiverged, nil
}

func (m *Manager) saveStampsIfDue() {
	if m.stamps.book.IsDue() {
		m.stamps.saveDue.Send()
	}
}

// noteWritable records that the node is about to accept writes. A new epoch changes its log even without a put.
func (m *Manager) noteWritable(w leadershipWon) {
	m.stamps.writableFrom.Store(w.end)
	m.stamps.book.ForgetOldCopy()
	if w.decision.Action == epoch.LeadNow {
		m.stamps.book.MarkLed(w.end)
		m.saveStampsIfDue()
	}
}

// noteWritesAsMaster records whether a master that has resumed its epoch has appended to it.
func (m *Manager) noteWritesAsMaster() {
	isMaster := m.State().isCurrentMaster
	if from := m.stamps.writableFrom.Load(); isMaster && m.log.End() != from {
		m.stamps.book.MarkLed(from)
	}
}

// answerStamps returns the note for the answer to r.
func (m *Manager) answerStamps(ctx context.Context, r epoch.PromiseRequest) (epoch.StampNote, error) {
	if !m.isOfThisLog(r.Stamps) {
		return epoch.StampNote{}, nil
	}
	hasDiverged, err := m.checkOwnStamp(r.Stamps)
	if err != nil {
		if err := m.callActor(ctx, oldCopyFound{}); err != nil {
			return epoch.StampNote{}, err
		}
		hasDiverged, _ = m.stamps.book.Check(r.Stamps.Seen[m.opts.NodeID])
	}
	note := m.stampNote()
	if hasDiverged {
		note.Diverged, note.DivergedAt = true, m.stamps.book.LedFrom()
	}
	if r.Stamps.Own > note.Seen[r.NodeID] {
		m.stamps.pollDue.Send()
	}
	return note, nil
}

// takeAnsweredStamps handles the note in the answer of a peer, or of the witness with the key id.
func (m *Manager) takeAnsweredStamps(id int64, n epoch.StampNote) error {
	if !m.isOfThisLog(n) {
		return nil
	}
	// The old stamp keeps this node from truncating for a peer that has diverged, until the node is in step again.
	switch st := m.State(); {
	case st.isCurrentMaster || st.upstreamID != epoch.None:
		m.stamps.book.ForgetOldCopy()
		m.stamps.book.See(n.LogID, id, n.Own)
	case n.Diverged:
		m.stamps.book.SeeOldCopy(n.DivergedAt)
	default:
		m.stamps.book.See(n.LogID, id, n.Own)
	}
	_, err := m.checkOwnStamp(n)
	return err
}

// stampingPeers adds the stamps to each call of Promise at a node of ha.peers.
type stampingPeers struct {
	Peers
	manager *Manager
}

func (p stampingPeers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	if r.ToOtherSite || !slices.Contains(p.manager.opts.Peers, addr) {
		return p.Peers.Promise(ctx, addr, r)
	}
	r.Stamps = p.manager.stampNote()
	h, err := p.Peers.Promise(ctx, addr, r)
	if err == nil {
		err = p.manager.takeAnsweredStamps(h.NodeID, h.Stamps)
	}
	return h, err
}

// consultWithStamps calls the witness. It cannot ask this node back, so it is told which stamp has been checked.
func (m *Manager) consultWithStamps(ctx context.Context, r epoch.WitnessRequest) (epoch.WitnessAnswer, error) {
	r.Stamps = m.stampNote()
	r.Stamps.Checked = m.stamps.checkedForWitness.Load()
	a, err := m.opts.Pair.ConsultWitness(ctx, m.opts.Pair.WitnessAddress, r)
	if err == nil {
		err = m.takeAnsweredStamps(epoch.WitnessStampKey(a.Record.ID), a.Stamps)
	}
	if err == nil {
		m.stamps.checkedForWitness.Store(a.Stamps.Seen[m.opts.NodeID])
	}
	return a, err
}

// countAsEmpty makes a node that has been found on an old copy incomplete. A master gives up its epoch, and fetches
// what it lacks. If it has written to its log meanwhile, no rank can compare that log, and it is left to the operator.
func (m *Manager) countAsEmpty() error {
	seen := m.stamps.lacked.Load()
	if isOldCopy, _ := m.stamps.book.Check(seen); isOldCopy {
		m.stopTask(errOldCopy)
		if m.writable {
			if err := m.stopWrites(errOldCopy.Reason, errOldCopy.Remedy); err != nil {
				return err
			}
		}
	}
	if isOldCopy, hasDiverged := m.stamps.book.Check(seen); isOldCopy && !hasDiverged {
		next := epoch.AfterOldCopy(m.lineage)
		save := m.saveLineage
		if m.opts.AutoFailover && next.Role.IsMaster() {
			next = epoch.AfterStepDown(next)
			save = func(l epoch.Lineage) error { return m.stepDown(l, errOldCopy) }
		}
		if err := save(next); err != nil {
			return err
		}
		m.cleanStop = false
		m.dropFollowers(errOldCopy)
		m.stamps.book.Rebuild(seen)
		m.saveStampsIfDue()
		m.slog.Warn("started from an old copy of the data directory: this node counts as empty until it has caught up")
	}
	m.stamps.lacked.CompareAndSwap(seen, 0)
	return nil
}

// guardAgainstOldCopy corrects a plan that may remove bytes, where either log may be an old copy. It also names an old
// copy as the cause of a conflict of epochs, because that tells the operator which log to keep.
func (m *Manager) guardAgainstOldCopy(
	ctx context.Context, addr string, own epoch.SlaveState, a epoch.FollowAnswer, p epoch.FollowPlan,
) epoch.FollowPlan {
	if !p.SaveRollback && !p.CompareLogs && p.Reason != epoch.ReasonEpochConflict {
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, m.peers.Timeout)
	defer cancel()
	if err := m.checkUpstreamIsNoOldCopy(ctx, addr, own, a); err != nil {
		return epoch.FollowPlan{Refused: true, Reason: reasonOf(err), Remedy: remedyOf(err)}
	}
	// An old copy that has resumed its epoch has written other bytes under the same epoch, so they can differ earlier.
	if first := max(own.FirstOffset, a.FirstOffset); p.Truncate && own.EqualUpTo == 0 && first < p.NewEnd {
		from := max(first, p.NewEnd-tailSize)
		theirs, _, err := m.peers.RangeChecksum(ctx, addr, from, p.NewEnd, tailSize)
		if err != nil {
			return epoch.FollowPlan{Refused: true, Reason: reasonOf(err), Remedy: remedyOf(err)}
		}
		if sum, err := m.checksummer.sum(ctx, from, p.NewEnd); err == nil && !slices.Equal(theirs, []uint32{sum}) {
			return epoch.FollowPlan{CompareLogs: true, CompareFrom: first, CompareTo: p.NewEnd}
		}
	}
	return p
}

// checkUpstreamIsNoOldCopy exchanges stamps with the upstream at addr, whose first answer is a.
func (m *Manager) checkUpstreamIsNoOldCopy(
	ctx context.Context, addr string, own epoch.SlaveState, a epoch.FollowAnswer,
) error {
	if m.opts.AllowDataLoss {
		return nil
	}
	if own.IsAheadOfMaster(a) {
		m.stamps.shortEpoch = a.Epochs.Last()
	}
	isOldCopy := a.WritableMaster && m.stamps.shortEpoch == a.Epochs.Last()
	if len(m.stampNote().Seen) > 0 && slices.Contains(m.opts.Peers, addr) {
		h, err := m.peers.Promise(ctx, addr, m.promiseRequest(epochs.Key{}))
		if err != nil {
			return err
		}
		if a.WritableMaster && (!h.WritableMaster || h.Epochs.Last() != a.Epochs.Last()) {
			return errMasterChanged // It may have learned from this very call that it runs on an old copy.
		}
		isOldCopy = isOldCopy || h.Stamps.Diverged
	}
	if isOldCopy {
		return linkRefusal(epoch.ReasonOldCopy, epoch.RemedyOldCopy)
	}
	return nil
}

// blameOldCopy corrects the reason why this master waits, if it has reused an epoch's number on an old copy.
func (m *Manager) blameOldCopy(d epoch.LeadDecision, peers []epoch.PeerState) epoch.LeadDecision {
	showsOldCopy := func(h epoch.PeerState) bool {
		_, hasDiverged := m.stamps.book.Check(h.Stamps.Seen[m.opts.NodeID])
		return hasDiverged && m.isOfThisLog(h.Stamps)
	}
	if d.Reason == epoch.ReasonEpochConflict && slices.ContainsFunc(peers, showsOldCopy) {
		d.Reason, d.Remedy = epoch.ReasonOldCopy, epoch.RemedyOldCopy
	}
	return d
}

// runStampSaves makes a new stamp when the log or the promise has changed, and saves the stamps, until ctx ends.
func (m *Manager) runStampSaves(ctx context.Context) {
	t := time.NewTicker(statefile.StampInterval)
	defer t.Stop()
	var failure loglevel.FailureTracker
	for end, promised := m.log.End(), m.State().Lineage.Promised; ctx.Err() == nil; {
		select {
		case <-m.stamps.saveDue:
		case <-t.C:
		case <-ctx.Done():
		}
		if nowEnd, nowPromised := m.log.End(), m.State().Lineage.Promised; nowEnd != end || nowPromised != promised {
			end, promised = nowEnd, nowPromised
			m.noteWritesAsMaster()
			m.stamps.book.MarkChanged()
		}
		switch stamped, err := m.stamps.book.Save(); {
		case err != nil:
			m.slog.Log(ctx, failure.Failed(""), "peers may not recognise an old copy of this node", "error", err)
		case stamped:
			failure.Worked()
			m.stamps.pollDue.Send()
		}
	}
}

// stampPollPause is the least time between two polls for the sake of stamps.
const stampPollPause = 50 * time.Millisecond

// runStampPolls asks the peers at the start, and whenever either side has a new stamp, until ctx ends. A group with
// ha.failover has its heartbeats for that.
func (m *Manager) runStampPolls(ctx context.Context) {
	for backoff.Sleep(ctx, stampPollPause) {
		m.peers.Poll(ctx)
		select {
		case <-m.stamps.pollDue:
		case <-ctx.Done():
		}
	}
}
