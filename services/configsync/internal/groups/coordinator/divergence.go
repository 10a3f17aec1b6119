package coordinator

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A divergent master has served from a log which the present one does not continue, as after a forced promotion that
// has not prevailed. The present log was never truncated, but to the divergent master's consumers it is as if it had
// been. Only the divergent master's snapshot shows that there was one.

// isOfDivergentMaster reports whether a snapshot is of a log version that the session neither has nor has ended, and
// whose epochs the log lacks.
func (s *session) isOfDivergentMaster(other *snapshot.Snapshot) bool {
	id := other.LastTruncation.ID
	if id == 0 || id == s.truncations.last.ID || other.Epoch() > s.epoch {
		return false
	}
	for _, e := range s.epochHistory {
		if e.ID == id || e == other.Epochs.Last() {
			return false
		}
	}
	return !slices.ContainsFunc(s.truncations.chain, func(link position.TruncationLink) bool {
		return link.PreviousID == id
	})
}

// recordDivergences begins a new log version for each divergent master among the snapshots, where the logs diverge.
func (s *session) recordDivergences(all []*snapshot.Snapshot) {
	for _, other := range all {
		if !s.isOfDivergentMaster(other) {
			continue
		}
		at := s.sharedLogEnd(other)
		s.opts.Log.Warn("another master has served consumers from a log that is given up; classic consumers go back",
			slog.Int64("epoch", other.Epoch()), slog.Int64("offset", at))
		s.truncations.chain = s.truncations.chain.Extend(position.TruncationLink{
			PreviousID: s.truncations.last.ID, LogOffset: at,
		})
		s.truncations.chain = s.truncations.chain.Extend(position.TruncationLink{
			PreviousID: other.LastTruncation.ID, LogOffset: at,
		})
		// The id of the epoch may name the log version that ends here.
		s.truncations.last = position.LastTruncation{ID: rand.Uint64() | 1, LogOffset: at, Time: time.Now().UnixMilli()}
	}
}

// mergeBroadcasterRewinds adds the rewinds of broadcasting consumers from the snapshots that are not of the last epoch
// of a log.
func (s *session) mergeBroadcasterRewinds(all []*snapshot.Snapshot, log epochs.History) {
	for _, other := range all {
		if other.Data != nil && other.Epochs.Last() != log.Last() {
			s.groupMeta.Broadcasters.MergeRewinds(&s.decodeSnapshot(other).Meta.Broadcasters)
			s.saver.markDirty()
		}
	}
}

// otherLogSuspicion says whether the classic consumers of a group may lately have read in another log. A master that
// this session has replaced can serve for as long as it is silent, and its classic consumers come over afterwards.
// Where masters are elected, a peer is silent after every election, and cannot serve.
func (s *session) otherLogSuspicion(group string) position.OtherLogEvidence {
	isRecent := func(ms int64) bool { return time.Since(time.UnixMilli(ms)) < position.MaxAbsence }
	byHand, silent := !s.opts.StorageRole().HasFailover, s.owner.hasSilentPeers()
	switch t := &s.truncations; {
	case isRecent(t.last.Time), byHand && t.beganWithTruncation && (silent || isRecent(t.peerReturnedAt.Load())):
		return position.DeposedLog
	case s.groupMeta.Delivered.HasUnknownLogReader(group), byHand && silent && isRecent(s.startedAt.UnixMilli()):
		return position.SuspectedLog
	}
	return position.NoOtherLog
}

func (ld *leader) hasSilentPeers() bool { return !ld.snapshotPoll.IsComplete() }

// findDivergentMaster fetches the snapshots of the silent peers until ctx ends. If a peer is a divergent master, it
// calls end, and that peer stays silent for the rest of this session.
func (ld *leader) findDivergentMaster(ctx context.Context, end context.CancelFunc) {
	ld.snapshotPoll.RetrySilent(ctx, ld.snapshotPoll.SilentPeers(), newBackoff(),
		func(ctx context.Context, peer string) bool {
			other, err := ld.coordinator.fetchAnySnapshot(ctx, peer)
			switch {
			case err != nil:
				return false
			case other == nil:
			case ld.isOfDivergentMaster(other):
				end()
				return false
			default:
				ld.mergeBroadcasterRewinds([]*snapshot.Snapshot{other}, ld.epochHistory)
			}
			ld.truncations.peerReturnedAt.Store(time.Now().UnixMilli())
			return true
		})
}

// awaitDivergenceCheck keeps a divergent master from replacing its snapshot before the leader has seen it. The wait is
// bounded, as the caller may be a node that the leader does not reach, or another peer may stay silent.
func (c *Coordinator) awaitDivergenceCheck(ctx context.Context, req *configsyncv1.FetchSnapshotRequest) error {
	ld, leads := c.currentSessionOwner().(*leader)
	if !leads {
		if _, _, err := c.opts.Role.LeadingEpoch(); err == nil {
			return errStartingOrStopping // the next session has yet to see the snapshots
		}
		return nil
	}
	isKnown := req.GetVersion() == 0 || slices.Contains(ld.inheritedSnapshotVersions, req.GetVersion())
	if req.GetEpoch() >= ld.epoch || isKnown || !ld.hasSilentPeers() {
		return nil
	}
	ld.snapshotPoll.Wait(ctx, fetchWait, ld.done)
	if syncx.IsClosed(ld.done) {
		return errStartingOrStopping
	}
	return ctx.Err()
}
