package coordinator

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file carries consumer groups over a restore from an archive or a backup. The restored offsets lack what a
// group had finished beyond its lowest unfinished message, the groups that started after they were read, the earlier
// truncations that a broadcasting consumer has yet to follow, and how many messages retention has taken from a group.

const (
	progressFormat = 1
	// startMargin allows for a start that was chosen before the offsets were read, and was saved afterwards.
	startMargin = time.Second
	// These notes are kept among the start times, so each later coordinator has them. A group without a name has the
	// time at which the restored offsets were read, and the end of the restored log.
	offsetsReadAt, restoredEnd = "#read", "#end"
	// restoredAsLatest marks each group that was restored with the attribute consume.from=latest.
	restoredAsLatest = "#latest"
)

// ProgressVersions returns two numbers. The first changes when a group gets its first offset in a topic or is reset,
// and the second with the result of ExportProgress. Lite topics come and go too often to count.
func (c *Coordinator) ProgressVersions() (starts uint64, progress int64) {
	for key, offsets := range c.o.Tables.Snapshot(entry.ConsumerOffsets).GroupOffsets("") {
		if topic, _, _ := entry.SplitOffsetKey(key); !table.IsLiteTopic(topic) && offsets.Any() {
			starts += (xxhash.Sum64String(key) | 1) * (uint64(offsets.Resets()) + 1)
		}
	}
	if s := c.session.Load(); s != nil && s.open.Load() > 0 {
		progress = s.version.Load()
	}
	return starts, progress
}

// ExportProgress returns the state of the queues in which groups are ahead of their saved offsets, as FORMAT.md says.
// It returns nil if there is no such queue, no truncation and no loss to retention, or if the node does not lead.
func (c *Coordinator) ExportProgress() []byte {
	ld, leads := c.currentServer().(*leader)
	if !leads {
		return nil
	}
	b := binary.AppendUvarint([]byte{progressFormat}, uint64(time.Now().UnixMilli()))
	ld.losses.mu.Lock()
	lost := ld.losses.rows()
	ld.losses.mu.Unlock()
	b = appendRows(binary.AppendUvarint(ld.appendTruncations(b), uint64(len(lost))), lost)
	head, now := len(b), ld.now()
	for _, g := range ld.allGroups() {
		g.mu.Lock()
		for _, sub := range g.topics {
			if sub.parent == "" { // A lite topic is read in order, so its offset says all.
				b = sub.appendProgress(b, now)
			}
		}
		g.mu.Unlock()
	}
	if len(b) == head && len(ld.chain) == 0 && len(lost) == 0 {
		return nil
	}
	return b
}

// appendTruncations includes the readers, as each unknown broadcaster would go back to the oldest truncation.
func (s *session) appendTruncations(b []byte) []byte {
	if b = appendChain(b, s.chain); len(s.chain) == 0 {
		return b
	}
	s.broadcasters.mu.Lock()
	rows := s.broadcasters.rows()
	s.broadcasters.mu.Unlock()
	return appendRows(binary.AppendUvarint(binary.AppendUvarint(b, s.history.ID), uint64(len(rows))), rows)
}

// exported is the content of the result of ExportProgress.
type exported struct {
	chain        position.Chain
	history      uint64
	broadcasters map[hash]reader
	losses       map[groupQueue]loss
	// subscriptions have one queue each.
	subscriptions []saved
}

func (sub *subscription) appendProgress(b []byte, now int64) []byte {
	sub.refresh() // A reset may have ended the progress.
	for _, q := range sub.queues {
		if q.Next() > max(q.committed, 0) {
			b = binary.AppendUvarint(groupTopic{sub.g.name, sub.topic()}.append(b), uint64(max(sub.copyEnd, 0)))
			b = q.AppendProgress(binary.AppendUvarint(binary.AppendUvarint(b, uint64(q.source)), uint64(q.id)), now)
		}
	}
	return b
}

// parseProgress reads the result of ExportProgress. The session's clock shows now, and resets returns the reset
// epoch of a restored offset.
func parseProgress(data []byte, now int64, resets func(groupQueue) uint32) (e exported, _ error) {
	if len(data) == 0 {
		return e, nil
	}
	r := packed.NewReader(data, false)
	if format := r.Byte(); format != progressFormat {
		r.Failf("the progress of the groups has format %d", format)
	}
	written := now - max(time.Now().UnixMilli()-int64(r.Uvarint(maxClock)), 0)
	if e.chain = readChain(r); len(e.chain) > 0 {
		var known readers
		e.history = r.Uvarint(math.MaxUint64)
		for count := r.Count(); count > 0 && r.Err() == nil; count-- {
			known.readRow(r)
		}
		e.broadcasters = known.all
	}
	var lost losses
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		lost.readRow(r)
	}
	e.losses = lost.all
	for r.Left() > 0 && r.Err() == nil {
		x := saved{group: r.Text(), topic: r.Text(), copyEnd: int64(r.Uvarint(math.MaxInt64))}
		q := x.queue(receipt.Source(r.Uvarint(uint64(receipt.Sources-1))), int32(r.Uvarint(entry.MaxQueues-1)))
		q.Queue = inflight.ReadProgress(r, written, resets(groupQueue{x.group, q.source.Topic(x.group, x.topic), q.id}))
		e.subscriptions = append(e.subscriptions, x)
	}
	if r.Err() != nil {
		return exported{}, r.Err()
	}
	return e, nil
}

func (f *file) restoredPath() string {
	return filepath.Join(filepath.Dir(f.path), newfolder.ConsumersName)
}

// forgetRestore removes what a restore has left, once a leader's snapshot is saved. A file that stays does no harm
// beside that snapshot.
func (f *file) forgetRestore(kept *snapshot) {
	if f.hasRestore && !kept.isOfStandIn() {
		f.hasRestore = false
		_ = f.fsys.Remove(f.restoredPath())
	}
}

// adoptRestore adds what a restore has left for the first leader.
func (ld *leader) adoptRestore(ctx context.Context) error {
	if own := ld.file.latest(); !ld.file.hasRestore || own.data != nil && !own.isOfStandIn() {
		return nil
	}
	data, err := durable.ReadFile(ld.file.fsys, ld.file.restoredPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var before exported
	left, err := newfolder.ParseConsumers(data)
	if err == nil {
		before, err = parseProgress(left.Progress, ld.now(), func(q groupQueue) uint32 {
			at, _ := ld.offsetIn(q)
			return at.Resets
		})
	}
	if err != nil {
		ld.o.Log.Warn("the restored progress of the groups cannot be read; they may get messages again",
			slog.Any("error", err))
	}
	end := ld.lineage[0].Start // The restored log ends where the first epoch begins.
	ld.noteRestore(max(left.Time-startMargin.Milliseconds(), 0), end)
	ld.adoptTruncations(before, end)
	ld.lacksRemovals = true
	ld.adoptLosses(before.losses)
	if err := ld.truncate(ctx, before.subscriptions, end); err != nil {
		return err
	}
	for _, x := range before.subscriptions {
		if x.copyEnd <= end { // Otherwise the log lacks a retry or a dead letter that has finished a message.
			ld.joinSubscription(x)
		}
	}
	return nil
}

// adoptTruncations puts the truncations of the restored log, which ends at logEnd, before the session's own.
func (ld *leader) adoptTruncations(before exported, logEnd int64) {
	if len(before.chain) == 0 {
		return
	}
	chain := before.chain.Extend(position.Link{From: before.history, At: logEnd})
	for _, link := range ld.chain {
		chain = chain.Extend(link)
	}
	ld.chain = chain
	ld.broadcasters.joinUnknown(before.broadcasters)
}

// adoptLosses takes over the counts of removed messages. Each gets the reset epoch of its restored offset, so that the
// next reset clears it.
func (ld *leader) adoptLosses(before map[groupQueue]loss) {
	ld.losses.mu.Lock()
	defer ld.losses.mu.Unlock()
	for q, x := range before {
		at, _ := ld.offsetIn(q)
		x.resetEpoch = at.Resets
		ld.losses.put(q, x)
	}
}

// noteRestore keeps what lostStartSince needs.
func (ld *leader) noteRestore(readAt, logEnd int64) {
	ld.startTimes.keep("", offsetsReadAt, readAt)
	ld.startTimes.keep("", restoredEnd, logEnd)
	for group := range ld.o.Tables.Snapshot(entry.Groups).Ascend("") {
		if ld.startPosition(group.Key, 0) == latest {
			ld.startTimes.keep(group.Key, restoredAsLatest, 0)
		}
	}
}

// lostStartSince returns the time since which a group may have had a start that a restore has lost. The group's entry
// proves nothing, as that may have been lost and created again. So the doubt ends only if an operator has chosen the
// end of the queues since the restore, or when retention has removed messages that such a group would have been owed.
func (s *session) lostStartSince(group string) (_ int64, mayBeLost bool) {
	since, wasRestored := s.startTimes.kept("", offsetsReadAt)
	if !wasRestored {
		return 0, false
	}
	logEnd, _ := s.startTimes.kept("", restoredEnd)
	_, wasLatest := s.startTimes.kept(group, restoredAsLatest)
	isChosen := !wasLatest && s.startPosition(group, 0) == latest
	return since, !isChosen && s.o.StorageRole().First <= logEnd
}

// notAfter returns a beginning that also has the local messages since a time.
func (b beginning) notAfter(since int64) beginning {
	if b.since == nil || since < *b.since {
		b.since, b.local = &since, true
	}
	return b
}

// firstSince returns the offset of the first local message that a queue has stored since a time.
func (s *session) firstSince(ctx context.Context, q groupQueue, since int64) (int64, error) {
	offset, err := s.o.Storage.SearchLocal(ctx, q.topic, q.id, since)
	if err != nil {
		return 0, unreachable(err)
	}
	return offset, nil
}
