package coordinator

import (
	"context"
	"errors"
	"maps"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

const (
	earliest = configsyncv1.StartPosition_START_POSITION_EARLIEST
	latest   = configsyncv1.StartPosition_START_POSITION_LATEST
	// recentBytes of the log stand for what RocketMQ takes to be in memory.
	recentBytes = 4 << 30
)

var errNoTopic = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "there is no such topic")

// subscription returns a group's state in a topic, refreshed and with the group locked.
func (s *session) subscription(
	ctx context.Context, name, topic string, start configsyncv1.StartPosition,
) (*subscription, error) {
	for fixed := false; ; fixed = true {
		g, err := s.use(name)
		if err != nil {
			return nil, err
		}
		sub := g.topics[topic]
		if sub == nil && fixed {
			sub, err = g.subscribe(saved{topic: topic})
		}
		if sub != nil {
			sub.used = g.used
			sub.refresh()
			return sub, nil
		}
		if g.mu.Unlock(); err == nil {
			err = g.fixStart(ctx, topic, start)
		}
		if err != nil {
			return nil, err
		}
	}
}

// fixStart saves where the group begins in all queues of a topic, in one write, unless it has an offset there.
func (g *group) fixStart(ctx context.Context, topic string, start configsyncv1.StartPosition) error {
	select {
	case g.starting <- struct{}{}:
		defer func() { <-g.starting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s, epochs := g.s, map[int32]uint32{}
	for _, q := range s.o.Tables.Offsets(topic, g.name) {
		if epochs[q.Queue] = q.Epoch; q.Offset != entry.NoOffset {
			return s.commit(ctx, nil, true) // subscriptions see only saved offsets
		}
	}
	awaited := slices.Contains(g.awaited, topic)
	if awaited { // the group was there before every message
		start = earliest
	}
	starts, err := s.starts(ctx, topic, g.startPosition(start))
	if errors.Is(err, errNoTopic) && !awaited {
		g.awaited = append(g.awaited[max(0, len(g.awaited)-maxKept+1):], topic)
	}
	if err != nil {
		return err
	}
	var all []table.Commit
	for id, offset := range starts {
		all = append(all,
			table.Commit{Topic: topic, Group: g.name, Queue: id, Offset: offset, Guard: true, Epoch: epochs[id]})
	}
	if err := s.commit(ctx, all, true); err != nil {
		return err
	}
	s.awaitPeers(ctx, startWait, all[0]) // a master without these offsets would choose later ones
	return nil
}

func (g *group) startPosition(asked configsyncv1.StartPosition) configsyncv1.StartPosition {
	if config := g.s.o.Tables.Snapshot(entry.Groups).Group(g.name); config != nil && asked == 0 {
		switch config.Attributes["consume.from"] {
		case "earliest":
			return earliest
		case "latest":
			return latest
		}
	}
	return asked
}

// starts returns the first offsets of a new group, by queue; queue 0 is always among them.
func (s *session) starts(ctx context.Context, topic string, start configsyncv1.StartPosition) (map[int32]int64, error) {
	ends, err := s.o.Storage.List(ctx, topic, 0)
	if err != nil {
		return nil, unreachable(err)
	}
	if len(ends[topic]) == 0 && s.o.Tables.Snapshot(entry.Topics).Topic(topic) == nil {
		return nil, errNoTopic.With("topic", topic).WithRemedy("create it: `tandemctl topic create %s`", topic)
	}
	var old storage.Ends
	log, err := s.o.Storage.Log(ctx)
	if err == nil && log.Readable > recentBytes {
		old, err = s.o.Storage.List(ctx, topic, log.Readable-recentBytes)
	}
	if err != nil {
		return nil, unreachable(err)
	}
	starts := map[int32]int64{0: 0}
	for _, deleted := range s.o.Deletions.Starts(topic) {
		starts[deleted.Queue] = deleted.Offset
	}
	for id, b := range ends[topic] {
		first := starts[id] // of the topic as it was last created
		young := b.Min <= first && old.Max(topic, id) <= first
		if starts[id] = max(first, b.Max); start == earliest || start != latest && young {
			starts[id] = max(first, b.Min)
		}
	}
	maps.DeleteFunc(starts, func(id int32, _ int64) bool { return id < 0 || id >= entry.MaxQueues })
	return starts, nil
}
