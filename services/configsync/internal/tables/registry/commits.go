package registry

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// groupQueueKey identifies a consumer group's offset in one queue.
type groupQueueKey struct {
	topic, group string
	queue        int32
}

// commitBuffer holds the committed offsets that are not saved yet.
type commitBuffer struct {
	mu               sync.Mutex
	pending          map[groupQueueKey]entry.QueueOffset
	saving           map[groupQueueKey]entry.QueueOffset // the offsets that are being saved; read only
	lastStartedRound int64                               // grows when pending becomes saving
	lastSavedRound   atomic.Int64                        // the last round that is saved
	tracedCallers    []tracedCaller                      // the callers of pending commits whose traces are recorded

	saveLock syncx.Lock // serializes saves
}

func (c *commitBuffer) init() {
	c.pending = map[groupQueueKey]entry.QueueOffset{}
	c.saveLock = syncx.NewLock()
}

// CommitCounts counts what became of commits.
type CommitCounts struct {
	Accepted       int
	BelowStored    int // commits below the stored offset, which stays
	OlderThanReset int // commits from before a reset; if there is one, none is taken
}

// CommitOffsets takes the progress of consumers. With wait they are saved on return, and otherwise buffered: Offset
// sees them, and Run saves them within commitInterval. An invalid commit is an error, and none is taken.
func (r *Registry) CommitOffsets(ctx context.Context, batch []table.Commit, wait bool) (CommitCounts, error) {
	for i := range batch {
		if err := batch[i].Validate(); err != nil {
			return CommitCounts{}, err
		}
	}
	if err := r.checkUsable(); err != nil {
		return CommitCounts{}, err
	}
	if err := r.CheckComplete(entry.ConsumerOffsets); err != nil {
		return CommitCounts{}, err
	}
	if r.pendingCommitCount() >= r.opts.MaxPendingCommits {
		if err := r.FlushCommits(ctx); err != nil {
			return CommitCounts{}, err
		}
	}
	result, round := r.bufferCommits(ctx, batch)
	r.metrics.countCommits(result)
	if wait {
		return result, r.saveUpToRound(ctx, round)
	}
	return result, nil
}

func (r *Registry) pendingCommitCount() int {
	r.commitBuffer.mu.Lock()
	defer r.commitBuffer.mu.Unlock()
	return len(r.commitBuffer.pending)
}

// bufferCommits checks commits against the known offsets, and buffers the accepted ones. They are saved in the returned
// round.
func (r *Registry) bufferCommits(ctx context.Context, batch []table.Commit) (result CommitCounts, round int64) {
	c := &r.commitBuffer
	c.mu.Lock()
	defer c.mu.Unlock()
	saved := r.Snapshot(entry.ConsumerOffsets)
	if len(batch) > 1 { // A batch is refused as a whole if one commit is stale.
		for _, commit := range batch {
			if !commit.RefuseIfReset {
				continue
			}
			if _, outcome := commit.Evaluate(c.latestOffset(saved, keyOf(commit))); outcome == table.Stale {
				result.OlderThanReset++
			}
		}
		if result.OlderThanReset > 0 {
			return result, 0
		}
	}
	firstNew := -1
	for i, commit := range batch {
		have, exists := c.latestOffset(saved, keyOf(commit))
		q, outcome := commit.Evaluate(have, exists)
		switch outcome {
		case table.Taken:
			result.Accepted++
			if !exists || q != have {
				c.pending[keyOf(commit)] = q
				if firstNew < 0 {
					firstNew = i
				}
			}
		case table.Lower:
			result.BelowStored++
		case table.Stale:
			result.OlderThanReset++
		}
	}
	if firstNew >= 0 {
		c.recordCaller(ctx, batch[firstNew])
	}
	return result, c.lastStartedRound + 1
}

func keyOf(c table.Commit) groupQueueKey { return groupQueueKey{c.Topic, c.Group, c.QueueID} }

// latestOffset returns the newest known offset of a queue. A commit that was buffered before a reset does not hide the
// reset. c.mu is held.
func (c *commitBuffer) latestOffset(saved *table.Table, key groupQueueKey) (entry.QueueOffset, bool) {
	have, exists := saved.Offset(key.topic, key.group, key.queue)
	for _, m := range []map[groupQueueKey]entry.QueueOffset{c.saving, c.pending} {
		if q, ok := m[key]; ok {
			if exists {
				q = have.Join(q)
			}
			have, exists = q, true
		}
	}
	return have, exists
}

// Offset returns a group's offset in a queue, buffered commits included. One that a reset removed is there as NoOffset.
func (r *Registry) Offset(topic, group string, queue int32) (entry.QueueOffset, bool) {
	r.commitBuffer.mu.Lock()
	defer r.commitBuffer.mu.Unlock()
	return r.commitBuffer.latestOffset(r.Snapshot(entry.ConsumerOffsets), groupQueueKey{topic, group, queue})
}

// FlushCommits saves all buffered commits.
func (r *Registry) FlushCommits(ctx context.Context) error {
	r.commitBuffer.mu.Lock()
	round := r.commitBuffer.lastStartedRound
	if len(r.commitBuffer.pending) > 0 {
		round++
	}
	r.commitBuffer.mu.Unlock()
	return r.saveUpToRound(ctx, round)
}

// saveUpToRound returns when a round is saved: by this caller or an earlier one.
func (r *Registry) saveUpToRound(ctx context.Context, round int64) error {
	c := &r.commitBuffer
	if c.lastSavedRound.Load() >= round {
		return nil
	}
	if err := c.saveLock.Acquire(ctx); err != nil {
		return err
	}
	defer c.saveLock.Release()
	if c.lastSavedRound.Load() >= round {
		return nil
	}
	c.mu.Lock()
	c.saving, c.pending = c.pending, make(map[groupQueueKey]entry.QueueOffset, len(c.pending))
	c.lastStartedRound++
	begun, sampled := c.lastStartedRound, c.tracedCallers
	c.tracedCallers = nil
	c.mu.Unlock()
	var err error
	if len(c.saving) > 0 {
		err = r.stores[entry.ConsumerOffsets].submitAndWait(ctx,
			queuedChange{apply: r.applyBufferedCommits, tracedCallers: sampled})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		r.requeueCommits()
		return err
	}
	c.saving = nil
	c.lastSavedRound.Store(begun)
	return nil
}

// applyBufferedCommits returns the next table, which has the commits that are being saved.
func (r *Registry) applyBufferedCommits(own *table.Table) (*table.Table, error) {
	byGroup := map[groupQueueKey][]entry.QueueOffset{}
	for key, q := range r.commitBuffer.saving {
		group := groupQueueKey{topic: key.topic, group: key.group}
		byGroup[group] = append(byGroup[group], q)
	}
	if r.resigned.Load() {
		return joinKeepingVersion(own, byGroup)
	}
	e := own.Edit(r.epoch.Load(), r.nowMS())
	for key, queues := range byGroup {
		cs := make([]table.Commit, 0, len(queues))
		for _, q := range queues { // guarded, as a reset may have come since it was buffered
			cs = append(cs, table.Commit{
				Topic: key.topic, Group: key.group, QueueID: q.Queue, Offset: q.Offset, RefuseIfReset: true, ResetEpoch: q.ResetEpoch,
			})
		}
		e.CommitOffsets(key.topic, key.group, cs)
	}
	next, _ := e.Finish()
	return next, nil
}

// joinKeepingVersion joins offsets into the local table and keeps its version. They are then ahead of the master's,
// which fetches them.
func joinKeepingVersion(own *table.Table, byGroup map[groupQueueKey][]entry.QueueOffset) (*table.Table, error) {
	b := table.NewBuilder(own.Kind())
	for key, queues := range byGroup {
		if err := b.Add(table.Entry{Key: entry.OffsetKey(key.topic, key.group), Value: entry.NewOffsets(queues...)}); err != nil {
			return nil, err
		}
	}
	next, _, err := table.ApplyMasterDelta(own, b.Table(own.Version(), own.VersionForm(), own.UnknownFields()).FullDelta(),
		table.ApplyOptions{})
	return next, err
}

// CommitAsActingMaster saves commits that a slave has taken as acting master, and which refer to the log of an epoch.
// The table keeps its version, so the next master finds them ahead of its own offsets. Commits from before a reset are
// left out. So are commits in lite topics, unless the table has applied exactly as many expiries as the caller knows.
func (r *Registry) CommitAsActingMaster(ctx context.Context, epoch, expiries int64, batch []table.Commit) error {
	return r.stores[entry.ConsumerOffsets].applyAndSave(ctx, queuedChange{apply: func(own *table.Table) (*table.Table, error) {
		if own.Version().Epoch != epoch {
			return nil, ErrPrecondition.WithField("version").With("have", own.Version()).With("epoch", epoch)
		}
		byGroup := map[groupQueueKey][]entry.QueueOffset{}
		for _, c := range batch {
			if table.IsLiteTopicQueue(c.Topic) && own.AppliedLiteExpiries() != expiries {
				continue
			}
			have, exists := own.Offset(c.Topic, c.Group, c.QueueID)
			if q, outcome := c.Evaluate(have, exists); outcome == table.Taken && (!exists || q != have) {
				group := groupQueueKey{topic: c.Topic, group: c.Group}
				byGroup[group] = append(byGroup[group], q)
			}
		}
		if len(byGroup) == 0 {
			return own, nil
		}
		return joinKeepingVersion(own, byGroup)
	}})
}

// requeueCommits puts the commits that could not be saved back into the buffer. c.mu is held.
func (r *Registry) requeueCommits() {
	c := &r.commitBuffer
	for key, q := range c.saving {
		if newer, ok := c.pending[key]; ok {
			q = q.Join(newer)
		}
		c.pending[key] = q
	}
	c.saving = nil
}
