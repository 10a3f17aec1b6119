package coordinator

import (
	"context"
	"log/slog"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file carries consumer groups over a restore from an archive or a backup. The restored offsets lack what a
// group had finished beyond its lowest unfinished message, the groups that started after they were read, the earlier
// truncations that a broadcasting consumer has yet to follow, and how many messages retention has taken from a group.

const (
	// startMargin allows for a start that was chosen before the offsets were read, and was saved afterwards.
	startMargin = time.Second
	// unknownTime is RestoreInfo.OffsetsReadAt at a leader without the restore's file. It is before every message.
	unknownTime = 0
)

// StartAndProgressVersions returns two numbers. The first changes when a group gets its first offset in a topic or is
// reset, and the second with the result of ExportProgress. Lite topics come and go too often to count.
func (c *Coordinator) StartAndProgressVersions() (starts uint64, progress int64) {
	for key, offsets := range c.opts.Tables.Snapshot(entry.ConsumerOffsets).ScanGroupOffsets("") {
		if topic, _, _ := entry.SplitOffsetKey(key); !table.IsLiteTopicQueue(topic) && offsets.HasAnyOffset() {
			starts += (xxhash.Sum64String(key) | 1) * (uint64(offsets.MaxResetEpoch()) + 1)
		}
	}
	if s := c.session.Load(); s != nil && s.usage.openMessages.Load() > 0 {
		progress = s.saver.latestStamp.Load()
	}
	return starts, progress
}

// ExportProgress returns a snapshot.BackupProgress with the queues in which groups are ahead of their saved offsets.
// It returns nil if there is no such queue, no truncation and no loss to retention, or if the node does not lead.
func (c *Coordinator) ExportProgress() []byte {
	ld, leads := c.currentSessionOwner().(*leader)
	if !leads {
		return nil
	}
	var b []byte
	now := ld.now()
	for _, g := range ld.allGroups() {
		g.mu.Lock()
		for _, sub := range g.subs {
			if !sub.isLite() { // A lite topic is read in order, so its offset says all.
				b = sub.appendProgress(b, now)
			}
		}
		g.mu.Unlock()
	}
	return snapshot.EncodeProgress(ld.truncations.chain, ld.truncations.last.ID, &ld.groupMeta, b)
}

func (sub *subscription) appendProgress(b []byte, now int64) []byte {
	sub.applyTables() // A reset may have ended the progress.
	x := snapshot.Subscription{Group: sub.group.name, Topic: sub.topic(), LastRetryLogEnd: sub.lastRetryLogEnd}
	for _, q := range sub.queues {
		if q.NextNew() > max(q.committed, 0) {
			x.Queues = append(x.Queues, q.forSnapshot())
		}
	}
	return x.AppendForBackup(b, now)
}

// adoptRestore adds what a restore has left for the first leader, unless the snapshot with which the session begins
// already has that.
func (ld *leader) adoptRestore(ctx context.Context, from *snapshot.Snapshot) error {
	if restore, found := ld.groupMeta.RestoreInfo(); found && restore.OffsetsReadAt != unknownTime {
		return nil
	}
	data, found, err := ld.saver.file.ReadRestoreFile()
	end := ld.epochHistory[0].Start // The restored log ends where the first epoch begins.
	if !found {
		if ld.mayLackRestoreFile(from) {
			ld.opts.Log.Warn("a silent peer may have the notes of a restore; " +
				"consumer groups without offsets start at the first message on the disk")
			ld.recordRestore(unknownTime, end)
		}
		return err
	}
	before := new(snapshot.BackupProgress)
	left, err := newfolder.ParseConsumers(data)
	if err == nil {
		before, err = snapshot.ParseProgress(left.Progress, ld.now(), ld.resetEpochOf)
	}
	if err != nil {
		ld.opts.Log.Warn("the restored progress of the groups cannot be read; they may get messages again",
			slog.Any("error", err))
	}
	ld.recordRestore(max(left.Time-startMargin.Milliseconds(), unknownTime), end)
	ld.adoptTruncations(before, end)
	ld.lite.inheritedSnapshot.MayLackChanges = true
	if from.DerivesFromLeader() { // That leader lacked the file, and may have reset groups since.
		return nil
	}
	ld.groupMeta.Losses.AdoptRestored(&before.RetentionLosses, ld.resetEpochOf)
	if err := ld.truncateQueues(ctx, before.Subscriptions, end); err != nil {
		return err
	}
	for _, x := range before.Subscriptions {
		if x.LastRetryLogEnd <= end { // Otherwise the log lacks a retry or a dead letter that has finished a message.
			ld.mergeSubscription(x)
		}
	}
	return nil
}

// mayLackRestoreFile reports whether this node may have copied the tables of a restored peer, and has lost that peer
// before it got the restore's file or a snapshot. Only a restored or adopted log has messages before its first epoch.
func (ld *leader) mayLackRestoreFile(from *snapshot.Snapshot) bool {
	return ld.opts.StartedEmpty && ld.epochHistory[0].Start > 0 && !from.DerivesFromLeader() && ld.hasSilentPeers()
}

// adoptTruncations puts the truncations of the restored log, which ends at logEnd, before the session's own.
func (ld *leader) adoptTruncations(before *snapshot.BackupProgress, logEnd int64) {
	if len(before.TruncationChain) == 0 {
		return
	}
	chain := before.TruncationChain.Extend(position.TruncationLink{PreviousID: before.TruncationID, LogOffset: logEnd})
	for _, link := range ld.truncations.chain {
		chain = chain.Extend(link)
	}
	ld.truncations.chain = chain
	ld.groupMeta.Broadcasters.MergeMissing(&before.Broadcasters)
}

// recordRestore saves the time and the log end of a restore, and which groups had consume.from=latest then.
func (ld *leader) recordRestore(readAt, logEnd int64) {
	ld.groupMeta.SetRestoreInfo(groupmeta.RestoreInfo{OffsetsReadAt: readAt, LogEnd: logEnd})
	for group := range ld.opts.Tables.Snapshot(entry.Groups).Ascend("") {
		if ld.startPosition(group.Key, 0) == latest {
			ld.groupMeta.SetFromLatestAtRestore(group.Key)
		}
	}
}

// earliestLostStartTime returns the time since which a group may have had a start that a restore has lost. The group's
// entry proves nothing, as that may have been lost and created again. So this precaution ends only if an operator has
// chosen the end of the queues since the restore, or when retention has removed messages that such a group would have
// been owed. A start that was lost with the other site is known from that site's snapshot.
func (s *session) earliestLostStartTime(group, topic string) (_ int64, mayBeLost bool) {
	if started, found := s.startTimeAtLostSite(group, topic); found {
		return started, true
	}
	restore, wasRestored := s.groupMeta.RestoreInfo()
	if !wasRestored {
		return 0, false
	}
	isChosen := !s.groupMeta.WasFromLatestAtRestore(group) && s.startPosition(group, 0) == latest
	return restore.OffsetsReadAt, !isChosen && s.opts.StorageRole().FirstOffset <= restore.LogEnd
}

// noLaterThan returns a start that also includes the local messages since a time.
func (b groupStart) noLaterThan(since int64) groupStart {
	if b.sinceTime == nil || since < *b.sinceTime {
		b.sinceTime, b.skipsArchive = &since, true
	}
	return b
}

// firstOffsetSince returns the offset of the first local message that a queue has stored since a time.
func (s *session) firstOffsetSince(ctx context.Context, q groupQueue, since int64) (int64, error) {
	offset, err := s.opts.Storage.LocalOffsetAtTime(ctx, q.topic, q.id, since)
	if err != nil {
		return 0, storageError(err)
	}
	return offset, nil
}
