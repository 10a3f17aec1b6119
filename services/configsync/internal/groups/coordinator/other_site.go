package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// A standby keeps its offsets behind its log, so that no group is past a message whose retry it lacks. It accepts
// snapshots at once, as they have the leases and the subscriptions. This file is about a session that begins with such
// a snapshot, which can be far ahead of the offsets.

// hasMissedGeneration reports whether the other site may have served since a snapshot, as it has before a lifted fence.
func (s *session) hasMissedGeneration(from *snapshot.Snapshot) bool {
	return s.siteChangesSince(from) > 1
}

// otherSiteMayHandOver reports whether the other site may have a last snapshot for this node. A master that has
// restarted before it led in its generation no longer knows whether that began with a planned switch.
func otherSiteMayHandOver(role storageclient.Role, own *snapshot.Snapshot) bool {
	hasNotLed := epochs.GenerationOf(own.Epoch()) == epochs.GenerationOf(role.HistoryIfMaster.Last().Epoch)-1
	return role.SiteStatus.GetSwitched() || hasNotLed && role.HowEpochBegan.GetSameNode()
}

// isSlaveOfOtherSite reports whether the node is a slave for which no retry waits, as its master is at the other site.
func isSlaveOfOtherSite(role storageclient.Role) bool {
	return !role.IsWritableMaster && (role.SiteStatus.GetPassive() || role.SiteStatus.GetUndeclared())
}

// isOfLostSite reports whether a snapshot comes from the other site, and that site has not handed over.
func (s *session) isOfLostSite(from *snapshot.Snapshot, role storageclient.Role) bool {
	return isSlaveOfOtherSite(role) || s.siteChangesSince(from) > 0 && !role.SiteStatus.GetSwitched()
}

// standbyNeverLed reports whether the standby has not led in the generation that lies between a snapshot and this
// session, as after an interrupted switch. A leader saves a snapshot before its first call, so an older one there
// proves that.
func (ld *leader) standbyNeverLed(ctx context.Context, from *snapshot.Snapshot) bool {
	const thereAndBack = 2
	before := epochs.GenerationOf(from.Epoch())
	if epochs.GenerationOf(ld.epoch) != before+thereAndBack || len(ld.opts.OtherSitePeers) != 1 {
		return false
	}
	// The standby's storage may have given the generation back before its config sync node has started.
	for giveUp := time.Now().Add(fetchWait); ; {
		theirs, err := ld.coordinator.fetchSnapshot(ctx, ld.opts.OtherSitePeers[0], 0, 0, pollTimeout)
		if err == nil {
			return theirs != nil && epochs.GenerationOf(theirs.Epoch()) <= before
		}
		if time.Now().After(giveUp) || !backoff.Sleep(ctx, pollInterval) {
			return false
		}
	}
}

// rewindToSavedOffsets takes back the queues that begin beyond their saved offsets. A subscription knows only its own
// retries, and the messages in between may have been passed by an earlier subscription or by a classic consumer. A
// group whose start is not among the offsets starts again, by startTimeAtLostSite.
func (s *session) rewindToSavedOffsets(st *snapshot.State, taken int64) {
	st.Meta.SetOtherSiteLostAt(taken)
	if now := time.Now(); taken > now.UnixMilli() { // This site's clock is behind, and dates the new messages.
		st.Meta.StartTimes.CapAt(now.Add(-startMargin).UnixMilli())
	}
	st.Subscriptions = slices.DeleteFunc(st.Subscriptions, func(x snapshot.Subscription) bool {
		_, _, isLite := lite.SplitQueueName(x.Topic)
		return !isLite && !s.hasOffsets(x.Group, x.Topic) && st.Meta.StartTimes.Get(x.Group, x.Topic) > 0
	})
	for _, x := range st.Subscriptions {
		for _, q := range x.Queues {
			if saved := s.savedOffset(x, q); q.FirstUnfinished() > saved {
				q.RewindTo(saved)
			}
		}
	}
}

// recordUntimedStart lets a standby know that a group is not new in a topic, before the offsets get there. Lite topics
// are too many to be recorded.
func (s *session) recordUntimedStart(group, topic string) {
	if _, _, isLite := lite.SplitQueueName(topic); !isLite {
		s.groupMeta.SetUntimedStart(group, topic, time.Now().UnixMilli())
		s.saver.sweepSoon()
	}
}

// startTimeAtLostSite returns when a group has started in a topic, if that was at a site which has been lost since.
// It returns the time 0 if the group may have begun at any message.
func (s *session) startTimeAtLostSite(group, topic string) (_ int64, found bool) {
	lostAt, wasLost := s.groupMeta.OtherSiteLostAt()
	if wasLost && s.groupMeta.HasUntimedStart(group, topic) && !s.hasOffsets(group, topic) {
		return 0, true
	}
	started := s.groupMeta.StartTimes.Get(group, topic)
	return started, wasLost && started > 0 && started <= lostAt
}
