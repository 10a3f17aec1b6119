package registry

import (
	"cmp"
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Precondition is what a change of an entry expects; the zero value expects nothing.
type Precondition struct {
	MustNotExist bool           // The entry must not exist (ErrExists).
	MustExist    bool           // The entry must exist (ErrNotFound).
	Etag         *uint64        // The entry must have this Etag (ErrPrecondition).
	TableVersion *entry.Version // The table must have this version (ErrPrecondition).
	// IgnoreRetirement lets a topic get the write permission although the broker group is being retired.
	IgnoreRetirement bool
	// IgnoreOrder lets the queues of a FIFO topic change at any time. Package rpc has that check.
	IgnoreOrder bool
}

func (c Precondition) check(t *table.Table, key string) error {
	if c.TableVersion != nil && *c.TableVersion != t.Version() {
		return ErrPrecondition.WithField("version").With("have", t.Version()).With("want", *c.TableVersion)
	}
	e, exists := t.Get(key)
	switch {
	case c.MustNotExist && exists:
		return ErrExists.WithMsg("the %s %q exists already", nounOf(t.Kind()), key).With("key", key)
	case (c.MustExist || c.Etag != nil) && !exists:
		return NotFound(t.Kind(), key).With("key", key)
	case c.Etag != nil && *c.Etag != t.Etag(e):
		return EtagMismatch(t.Kind(), key).WithField("etag").With("key", key)
	}
	return nil
}

// CheckRemoval returns the error with which the removal of an entry from this table would be refused.
func (c Precondition) CheckRemoval(t *table.Table, key string) error {
	c.MustExist = true
	return c.check(t, key)
}

// PutTopic creates or replaces a topic. The config must not be changed any more.
func (r *Registry) PutTopic(ctx context.Context, t *entry.TopicConfig, c Precondition) (table.Entry, error) {
	if err := t.Validate(r.opts.MaxQueuesPerTopic); err != nil {
		return table.Entry{}, err
	}
	return r.putEntry(ctx, t.Name, t, nil, c)
}

// withInternalFields returns v with the internal fields that it gets when it replaces an entry of t.
func (r *Registry) withInternalFields(t *table.Table, key string, v entry.Value) entry.Value {
	if group, ok := v.(*entry.GroupConfig); ok {
		return group.WithCreateTime(cmp.Or(t.Group(key).CreateTime(), group.CreateTime()))
	}
	topic, ok := v.(*entry.TopicConfig)
	if !ok {
		return v
	}
	have, _ := t.Get(key)
	old, _ := have.Value.(*entry.TopicConfig)
	next := topic.InheritInternalFields(old, r.nowMS(), r.opts.ClosedQueueGrace.Milliseconds())
	if old == nil || !r.opts.DrainsQueues {
		return next
	}
	return next.WithServedQueues(old.ReadQueues)
}

// ServeQueues sets how many queues of a topic consumers read, and keeps its settings. It does nothing if the topic is
// no longer as the caller has seen it.
func (r *Registry) ServeQueues(ctx context.Context, seen *entry.TopicConfig, queues int32) error {
	return r.editAndSave(ctx, entry.Topics, func(e *table.Edit) error {
		if have, _ := e.Get(seen.Name); !seen.Equal(have.Value) {
			return nil
		}
		return e.Put(seen.WithServedQueues(queues))
	})
}

// SaveRemoteQueueData saves, with a topic, the queues that other broker groups have of it.
func (r *Registry) SaveRemoteQueueData(
	ctx context.Context, name string, queues []entry.RemoteQueueData, displaced map[string]bool,
) error {
	return r.editAndSave(ctx, entry.Topics, func(e *table.Edit) error {
		have, _ := e.Get(name)
		old, ok := have.Value.(*entry.TopicConfig)
		if !ok {
			return NotFound(entry.Topics, name).With("key", name)
		}
		next, err := old.WithRemoteQueues(queues, displaced)
		if err != nil {
			return err
		}
		return e.Put(next)
	})
}

// DeleteTopic removes a topic. Offsets in it stay, see package deletion.
func (r *Registry) DeleteTopic(ctx context.Context, name string, c Precondition) error {
	return r.removeEntry(ctx, entry.Topics, name, c)
}

// PutGroup creates or replaces a group. The config must not be changed any more.
func (r *Registry) PutGroup(ctx context.Context, g *entry.GroupConfig, c Precondition) (table.Entry, error) {
	if err := g.Validate(); err != nil {
		return table.Entry{}, err
	}
	return r.putEntry(ctx, g.Name, g, nil, c)
}

// PutGroupAndForbiddenTopics is PutGroup, and in the same change sets all topics that the group may not read.
func (r *Registry) PutGroupAndForbiddenTopics(ctx context.Context, g *entry.GroupConfig, topics []string, c Precondition,
) (table.Entry, error) {
	if err := g.Validate(); err != nil {
		return table.Entry{}, err
	}
	have := r.Snapshot(entry.Groups)
	for _, topic := range topics {
		if err := table.ValidateOffsetTopic(topic, g.Name); err != nil && !have.ForbidsRead(g.Name, topic) {
			return table.Entry{}, errdefs.As(err).WithField("forbidden_topics")
		}
	}
	return r.putEntry(ctx, g.Name, g, map[string][]string{g.Name: topics}, c)
}

// DeleteGroup removes a group with its forbidden topics. Its offsets stay, see ResetOffsets.
func (r *Registry) DeleteGroup(ctx context.Context, name string, c Precondition) error {
	return r.removeEntry(ctx, entry.Groups, name, c)
}

// putEntry saves a topic or a group, and returns its new entry. A dry run demands a version that the table lacks, so
// that refusal names the etag which the entry would have got.
func (r *Registry) putEntry(ctx context.Context, key string, v entry.Value, forbid map[string][]string, c Precondition,
) (table.Entry, error) {
	var made table.Entry
	err := r.stores[v.Kind()].applyAndSave(ctx, queuedChange{entryKey: key, apply: func(t *table.Table) (*table.Table, error) {
		refusal := errdefs.As(c.check(t, key))
		if refusal != nil && refusal.Field != "version" {
			return nil, refusal
		}
		e := t.Edit(r.epoch.Load(), r.nowMS())
		value := v
		if !c.IgnoreRetirement {
			value = readOnlyIfRetiring(t, v)
		}
		if err := cmp.Or(e.Put(r.withInternalFields(t, key, value)), e.SetForbiddenTopics(forbid)); err != nil {
			return nil, err
		}
		next, _ := e.Finish()
		put, _ := next.Get(key)
		if refusal != nil {
			return nil, refusal.With("new_etag", next.Etag(put))
		}
		made = put
		return next, nil
	}})
	return made, err
}

func (r *Registry) removeEntry(ctx context.Context, kind entry.Kind, key string, c Precondition) error {
	return r.stores[kind].applyAndSave(ctx, queuedChange{entryKey: key, apply: func(t *table.Table) (*table.Table, error) {
		if err := c.CheckRemoval(t, key); err != nil {
			return nil, err
		}
		e := t.Edit(r.epoch.Load(), r.nowMS())
		e.Delete(key)
		if err := e.SetForbiddenTopics(map[string][]string{key: nil}); err != nil {
			return nil, err
		}
		next, _ := e.Finish()
		return next, nil
	}})
}

// CommitDelayOffsets saves the progress of delay levels. It ignores offsets below the stored ones, and returns their
// number.
func (r *Registry) CommitDelayOffsets(ctx context.Context, offsets map[int32]int64) (lower int, err error) {
	err = r.editAndSave(ctx, entry.DelayOffsets, func(e *table.Edit) error {
		lower = 0
		for level, offset := range offsets {
			outcome, err := e.CommitDelayOffset(level, offset)
			if err != nil {
				return err
			}
			if outcome == table.Lower {
				lower++
			}
		}
		return nil
	})
	return lower, err
}

// ResetOffsets sets offsets whatever they were, all with one new reset epoch, which it returns. Older commits are not
// taken any more if they are guarded or not saved yet.
func (r *Registry) ResetOffsets(ctx context.Context, resets []table.Reset) (uint32, error) {
	for _, reset := range resets {
		if reset.QueueID >= entry.MaxQueues {
			if _, there := r.Snapshot(entry.ConsumerOffsets).Offset(reset.Topic, reset.Group, reset.QueueID); there {
				reset.QueueID = 0 // a RocketMQ master may have reported it
			}
		}
		if err := reset.Validate(); err != nil {
			return 0, err
		}
	}
	var epoch uint32
	err := r.editAndSave(ctx, entry.ConsumerOffsets, func(e *table.Edit) (err error) {
		if epoch, err = e.NewResetEpoch(); err != nil {
			return err
		}
		e.ResetOffsets(resets, epoch)
		return nil
	})
	return epoch, err
}

// ResetDelayOffsets sets the offsets of delay levels whatever they were.
func (r *Registry) ResetDelayOffsets(ctx context.Context, offsets map[int32]int64) (uint32, error) {
	var epoch uint32
	err := r.editAndSave(ctx, entry.DelayOffsets, func(e *table.Edit) (err error) {
		if epoch, err = e.NewResetEpoch(); err != nil {
			return err
		}
		for level, offset := range offsets {
			if err := e.ResetDelayOffset(level, offset, epoch); err != nil {
				return err
			}
		}
		return nil
	})
	return epoch, err
}

// ExpireLite removes the offsets in the queues of lite topics, also the buffered ones, and records in the same change
// that count expiries are applied.
func (r *Registry) ExpireLite(ctx context.Context, queues []string, count int64) error {
	if err := r.FlushCommits(ctx); err != nil {
		return err
	}
	return r.editAndSave(ctx, entry.ConsumerOffsets, func(e *table.Edit) error {
		e.ExpireLite(queues, count)
		return nil
	})
}
