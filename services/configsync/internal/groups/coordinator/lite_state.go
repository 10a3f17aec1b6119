package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// bindingSnapshotKey is the topic name under which a snapshot keeps the lite group's parent topic and callers.
func (lg *liteGroup) bindingSnapshotKey() string { return rocketmq.LiteQueue(lg.parent, "") }

// addToSnapshot adds to a snapshot what has changed in the lite group, or all of it.
func (lg *liteGroup) addToSnapshot(now int64, out *sweepResult) {
	lg.snapshotQueues(now, lg.bindingSnapshotKey(), nil, 0, out)
	out.liteRows = lg.membership.AppendRows(out.liteRows, out.isFullSnapshot)
}

// saveIfChanged asks for a snapshot if subscriptions have changed. It returns the stamp for awaitReplicated.
func (lg *liteGroup) saveIfChanged() (changedAt int64) {
	if s := lg.group.session; lg.seenChangeCount != lg.membership.ChangeCount() {
		lg.seenChangeCount, lg.lastChangeStamp = lg.membership.ChangeCount(), s.saver.latestStamp.Load()
		s.saver.saveSoon()
	}
	return lg.lastChangeStamp
}

// writeWait is how long a change of subscriptions waits for the node's own disk.
const writeWait = time.Second

// awaitReplicated waits until this node, and as many peers as a send needs, have a snapshot after a stamp. It returns
// false if that does not happen soon.
func (s *session) awaitReplicated(ctx context.Context, after int64) bool {
	if !s.owner.isSoleCoordinator() {
		return false
	}
	if after <= s.lite.replicatedStamp.Load() {
		return true
	}
	wait := writeWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	if s.saver.writtenStamp.WaitUntil(ctx, after+1, time.Now().Add(wait)) != nil || s.saver.file.IsUnsaved() ||
		s.opts.Confirmer.Await(ctx, replica.LiteSubscription) != nil {
		return false
	}
	s.lite.replicatedStamp.Store(after) // If concurrent calls lower it, the next one only asks the peers again.
	return true
}

// hasMissedOtherSite reports whether the other site may have served members since a snapshot. Their changes
// do not reach a site that is cut off, so only a planned switch to the next generation hands all of them over.
func (s *session) hasMissedOtherSite(from *snapshot.Snapshot) bool {
	return s.siteChangesSince(from) > 0 && s.takeover.afterCrash
}

// siteChangesSince returns how often the serving site may have changed since a snapshot.
func (s *session) siteChangesSince(from *snapshot.Snapshot) int64 {
	if s.takeover.standbyNeverLed {
		return 0
	}
	return epochs.GenerationOf(s.epochHistory.Last().Epoch) - epochs.GenerationOf(from.Epoch())
}

// resumeLiteGroups gives the members of the resumed lite groups their subscriptions back.
func (s *session) resumeLiteGroups(from *lite.SavedGroups) {
	for _, g := range s.allGroups() {
		g.mu.Lock()
		if lg := g.lite; lg != nil {
			lg.applyTables()
			lg.membership.Resume(from, s.now())
		}
		g.mu.Unlock()
	}
}

// doubtLiteLeases is called when an acting master has served. Its progress in lite topics is not merged, and an expiry
// discards its offsets there. A batch that was finished there would stay with its member, which renews it.
func (s *session) doubtLiteLeases() {
	for _, g := range s.allGroups() {
		g.mu.Lock()
		for _, sub := range g.subs {
			if sub.isLite() {
				sub.queues[0].DoubtReports(s.now())
			}
		}
		g.mu.Unlock()
	}
}

func (s *session) describeInheritedSnapshot(found foundSnapshots) lite.SnapshotOrigin {
	from := found.newest
	// The coordinator of an epoch that the log lacks may have led beside another one, which has taken changes too.
	wasAlone := slices.ContainsFunc(s.epochHistory, func(e epochs.Entry) bool { return e.Epoch == from.Epoch() })
	return lite.SnapshotOrigin{
		WriterCrashed: s.takeover.afterCrash, WasSoleCoordinator: wasAlone, MayLackChanges: s.hasMissedOtherSite(from),
		MostPeersSilent: len(found.silentPeers) > max(1, len(s.opts.Peers)/2),
		ForActingMaster: !s.owner.isSoleCoordinator(),
		TakenAt:         min(0, min(from.TakenAt, from.Version)-s.startedAt.UnixMilli()),
	}
}
