package registry

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// queueKey identifies a consumer group's offset in one queue.
type queueKey struct {
	topic, group string
	queue        int32
}

// commitBuffer holds the committed offsets that are not saved yet.
type commitBuffer struct {
	mu            sync.Mutex
	pending       map[queueKey]entry.QueueOffset
	saving        map[queueKey]entry.QueueOffset // the offsets that are being saved; read only
	saveRound     int64                          // grows when pending becomes saving
	savedRound    atomic.Int64                   // the last round that is saved
	tracedCallers []tracedCaller                 // the callers of pending commits whose traces are recorded

	saveLock syncx.Lock // serializes saves
}

func (c *commitBuffer) init() {
	c.pending = map[queueKey]entry.QueueOffset{}
	c.saveLock = syncx.NewLock()
}

// CommitResult counts what became of commits.
type CommitResult struct {
	Accepted    int
	BelowStored int // commits below the stored offset, which stays
	Stale       int // commits from before a reset; if there is one, none is taken
}

// CommitOffsets takes the progress of consumers. With wait they are saved on return, and otherwise buffered: Offset
// sees them, and Run saves them within commitInterval. An invalid commit is an error, and none is taken.
func (r *Registry) CommitOffsets(ctx context.Context, batch []table.Commit, wait bool) (CommitResult, error) {
	for i := range batch {
		if err := batch[i].Validate(); err != nil {
			return CommitResult{}, err
		}
	}
	if err := r.checkUsable(); err != nil {
		return CommitResult{}, err
	}
	if err := r.CheckComplete(entry.ConsumerOffsets); err != nil {
		return CommitResult{}, err
	}
	if r.pendingCommits() >= r.opts.MaxPendingCommits {
		if err := r.Flush(ctx); err != nil {
			return CommitResult{}, err
		}
	}
	result, round := r.bufferCommits(ctx, batch)
	r.metrics.countCommits(result)
	if wait {
		return result, r.saveRound(ctx, round)
	}
	return result, nil
}

func (r *Registry) pendingCommits() int {
	r.commits.mu.Lock()
	defer r.commits.mu.Unlock()
	return len(r.commits.pending)
}

// bufferCommits checks commits against the known offsets, and buffers the accepted ones. They are saved in the returned
// round.
func (r *Registry) bufferCommits(ctx context.Context, batch []table.Commit) (result CommitResult, round int64) {
	c := &r.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	saved := r.Snapshot(entry.ConsumerOffsets)
	if len(batch) > 1 { // A batch is refused as a whole if one commit is stale.
		for _, commit := range batch {
			if !commit.RefuseIfReset {
				continue
			}
			if _, outcome := commit.Evaluate(c.offset(saved, keyOf(commit))); outcome == table.Stale {
				result.Stale++
			}
		}
		if result.Stale > 0 {
			return result, 0
		}
	}
	firstNew := -1
	for i, commit := range batch {
		have, exists := c.offset(saved, keyOf(commit))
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
			result.Stale++
		}
	}
	if firstNew >= 0 {
		c.recordCaller(ctx, batch[firstNew])
	}
	return result, c.saveRound + 1
}

func keyOf(c table.Commit) queueKey { return queueKey{c.Topic, c.Group, c.Queue} }

// offset returns the newest known offset of a queue. A commit that was buffered before a reset does not hide the reset.
// c.mu is held.
func (c *commitBuffer) offset(saved *table.Table, key queueKey) (entry.QueueOffset, bool) {
	have, exists := saved.Offset(key.topic, key.group, key.queue)
	for _, m := range []map[queueKey]entry.QueueOffset{c.saving, c.pending} {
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
	r.commits.mu.Lock()
	defer r.commits.mu.Unlock()
	return r.commits.offset(r.Snapshot(entry.ConsumerOffsets), queueKey{topic, group, queue})
}

// Flush saves all buffered commits.
func (r *Registry) Flush(ctx context.Context) error {
	r.commits.mu.Lock()
	round := r.commits.saveRound
	if len(r.commits.pending) > 0 {
		round++
	}
	r.commits.mu.Unlock()
	return r.saveRound(ctx, round)
}

// saveRound returns when a round is saved: by this caller or an earlier one.
func (r *Registry) saveRound(ctx context.Context, round int64) error {
	c := &r.commits
	if c.savedRound.Load() >= round {
		return nil
	}
	if err := c.saveLock.Acquire(ctx); err != nil {
		return err
	}
	defer c.saveLock.Release()
	if c.savedRound.Load() >= round {
		return nil
	}
	c.mu.Lock()
	c.saving, c.pending = c.pending, make(map[queueKey]entry.QueueOffset, len(c.pending))
	c.saveRound++
	begun, sampled := c.saveRound, c.tracedCallers
	c.tracedCallers = nil
	c.mu.Unlock()
	var err error
	if len(c.saving) > 0 {
		err = r.stores[entry.ConsumerOffsets].submit(ctx, change{apply: r.applyBufferedCommits, tracedCallers: sampled})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		r.requeueCommits()
		return err
	}
	c.saving = nil
	c.savedRound.Store(begun)
	return nil
}

// applyBufferedCommits returns the next table, which has the commits that are being saved.
func (r *Registry) applyBufferedCommits(own *table.Table) (*table.Table, error) {
	byGroup := map[queueKey][]entry.QueueOffset{}
	for key, q := range r.commits.saving {
		group := queueKey{topic: key.topic, group: key.group}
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
				Topic: key.topic, Group: key.group, Queue: q.Queue, Offset: q.Offset, RefuseIfReset: true, ResetEpoch: q.ResetEpoch,
			})
		}
		e.CommitAll(key.topic, key.group, cs)
	}
	next, _ := e.Done()
	return next, nil
}

// joinKeepingVersion joins offsets into the local table and keeps its version. They are then ahead of the master's,
// which fetches them.
func joinKeepingVersion(own *table.Table, byGroup map[queueKey][]entry.QueueOffset) (*table.Table, error) {
	b := table.NewBuilder(own.Kind())
	for key, queues := range byGroup {
		if err := b.Add(table.Entry{Key: entry.OffsetKey(key.topic, key.group), Value: entry.NewOffsets(queues...)}); err != nil {
			return nil, err
		}
	}
	next, _, err := table.Follow(own, b.Table(own.Version(), own.VersionForm(), own.UnknownFields()).FullDelta(),
		table.FollowOptions{})
	return next, err
}

// CommitAhead saves commits that a slave has taken as acting master, and which refer to the log of an epoch. The table
// keeps its version, so the next master finds them ahead of its own offsets. Commits from before a reset are left out.
// So are commits in lite topics, unless the table has applied exactly as many expiries as the caller knows.
func (r *Registry) CommitAhead(ctx context.Context, epoch, expiries int64, batch []table.Commit) error {
	return r.stores[entry.ConsumerOffsets].applyAndSave(ctx, change{apply: func(own *table.Table) (*table.Table, error) {
		if own.Version().State != epoch {
			return nil, ErrPrecondition.WithField("version").With("have", own.Version()).With("epoch", epoch)
		}
		byGroup := map[queueKey][]entry.QueueOffset{}
		for _, c := range batch {
			if table.IsLiteTopic(c.Topic) && own.LiteExpiryCount() != expiries {
				continue
			}
			have, exists := own.Offset(c.Topic, c.Group, c.Queue)
			if q, outcome := c.Evaluate(have, exists); outcome == table.Taken && (!exists || q != have) {
				group := queueKey{topic: c.Topic, group: c.Group}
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
	c := &r.commits
	for key, q := range c.saving {
		if newer, ok := c.pending[key]; ok {
			q = q.Join(newer)
		}
		c.pending[key] = q
	}
	c.saving = nil
}
