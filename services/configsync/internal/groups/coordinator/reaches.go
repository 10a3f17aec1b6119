package coordinator

import (
	"context"
	"log/slog"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/internal/position"
)

// readableWait bounds the wait of a check for the last messages of the previous epoch.
const readableWait = time.Second

// loseInheritedReaches ends the reaches that were Reading in a snapshot. A puller that is still connected is checked
// again before it reads in a new epoch, and that renews its reach.
func (s *session) loseInheritedReaches(ctx context.Context, from *snapshot.Snapshot) error {
	if s.notes.Reaches.Len() == 0 || !s.server.keepsOrder() { // Pullers may read on at a master that a stand-in has lost.
		return nil
	}
	if s.hasMissedGeneration(from) { // The other site's log may have parted from this one before its end.
		s.notes.Reaches.EndAtLastReports()
		return nil
	}
	logEnd := s.lineage.Last().Start
	if from.Lineage.Last() == s.lineage.Last() {
		log, err := s.o.Storage.Log(ctx)
		if err != nil {
			return err
		}
		logEnd = max(log.Written, log.Readable)
	}
	s.notes.Reaches.LoseInherited(logEnd)
	return nil
}

// endAtLoss returns the end that a queue had at an offset of the log. A new master shows the last messages before its
// epoch only after a moment, so an end below the offset that a puller wants is asked for again.
func (s *session) endAtLoss(ctx context.Context, q groupQueue, logEnd, wanted int64) (int64, error) {
	if logEnd <= 0 { // To List, 0 means the complete log.
		return 0, nil
	}
	ends, err := s.o.Storage.List(ctx, q.topic, logEnd)
	final, deadline := !s.server.keepsOrder(), time.Now().Add(readableWait)
	for err == nil && !final && ends.Max(q.topic, q.id) < wanted && time.Now().Before(deadline) {
		if ends, final, err = s.o.Storage.Below(ctx, logEnd); !final && !backoff.Sleep(ctx, askAgain) {
			return 0, ctx.Err()
		}
	}
	return ends.Max(q.topic, q.id), err // It is too low while the archive cannot be read, which only repeats messages.
}

// sweepReaches notices lost proxies.
func (s *session) sweepReaches() {
	role := s.o.StorageRole()
	if s.server.keepsOrder() && s.notes.Reaches.LoseSilent(s.pullers.ConnectedProxies(), role.Readable) {
		s.saver.noteChange()
	}
}

func (s *session) updateReach(q groupQueue, broadcaster string, next func(position.DeliveredRange) position.DeliveredRange) {
	if s.notes.Reaches.Update(q.key(), broadcaster, next) {
		s.saver.noteChange()
	}
}

// takeProgress takes the report of a proxy.
func (s *session) takeProgress(report *configsyncv1.PullerProgress) {
	logEnd := s.o.StorageRole().Readable
	for _, m := range report.GetQueues() {
		if p := position.ProgressFromProto(m); p.TruncationID == s.truncations.history.ID {
			q := groupQueue{m.GetGroup(), m.GetQueue().GetTopic(), m.GetQueue().GetQueueId()}
			advance := func(r position.DeliveredRange) position.DeliveredRange { return r.Advance(p, logEnd) }
			s.updateReach(q, p.Broadcaster, advance)
			if p.Broadcasts() {
				s.updateReach(q, position.AllBroadcasters, advance)
			}
		}
	}
}

// noteReach notes what a verdict means for the reach of a puller.
func (s *session) noteReach(q groupQueue, now position.Situation, claim position.Report, verdict position.Verdict) {
	if now.RevealsOtherLog(claim) && s.notes.Reaches.NoteReturn(q.group) {
		s.o.Log.Info("a consumer brings an offset that this log has not given it, and goes back to its group's offset",
			slog.String("group", q.group), slog.String("topic", q.topic), slog.Int64("offset", claim.Next))
	}
	s.updateReach(q, claim.Broadcaster, func(r position.DeliveredRange) position.DeliveredRange {
		now.Saved.Delivered = r // A report may have come during the check.
		return now.DeliveredAfter(claim, verdict)
	})
	s.updateReach(q, claim.SharedName(), func(r position.DeliveredRange) position.DeliveredRange {
		now.Saved.SharedDelivered = r
		return now.SharedDeliveredAfter(claim, verdict)
	})
	if claim.Broadcaster == "" || verdict != position.Stay || !claim.Conn.Reading {
		return
	}
	// What the puller has read before its heartbeat now counts under its name.
	s.updateReach(q, "", func(unnamed position.DeliveredRange) position.DeliveredRange {
		if unnamed.Reader == claim.Conn.ID {
			return position.DeliveredRange{}
		}
		return unnamed
	})
}
