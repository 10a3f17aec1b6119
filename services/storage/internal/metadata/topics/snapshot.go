package topics

import (
	"hash/maphash"
	"maps"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// shardCount is how many maps a snapshot has, so that a change does not copy all topics.
const shardCount = 256

// snapshot is the table at one version. It never changes.
type snapshot struct {
	version      chunk.Version
	tableHash    uint64
	topicCount   int
	topics       [shardCount]map[string]topicConfig
	dedupWindows *dedup.Windows // shared with the snapshot before, unless they have changed
}

// topicConfig has the settings of a topic that a storage obeys.
type topicConfig struct {
	readQueues, writeQueues, perm int32
	graceQueues                   int32
	graceEnd                      int64 // in Unix ms
}

// readWriteQueueCount returns how many queues are both written and read, at least 1.
func (c topicConfig) readWriteQueueCount() int32 { return max(min(c.readQueues, c.writeQueues), 1) }

var seed = maphash.MakeSeed()

func shardOf(topic string) uint64 { return maphash.String(seed, topic) % shardCount }

func (s *snapshot) get(topic string) (topicConfig, bool) {
	c, ok := s.topics[shardOf(topic)][topic]
	return c, ok
}

// apply returns the next snapshot. It does not change s, which is nil before the first snapshot.
func (s *snapshot) apply(d *chunk.Delta) (*snapshot, error) {
	next := &snapshot{version: d.To, tableHash: d.TableHash}
	var own [shardCount]bool // the shards that next does not share with s
	switch {
	case d.IsFullTable:
		if err := s.refuseUnexplainedEmptyTable(d); err != nil {
			return nil, err
		}
	case s == nil || s.version != d.From:
		return nil, errGap
	default:
		next.topicCount, next.topics = s.topicCount, s.topics
	}
	write := func(topic string) map[string]topicConfig {
		i := shardOf(topic)
		if !own[i] {
			own[i] = true
			if next.topics[i] = maps.Clone(next.topics[i]); next.topics[i] == nil {
				next.topics[i] = map[string]topicConfig{}
			}
		}
		return next.topics[i]
	}
	for _, topic := range d.DeletedTopics {
		if _, ok := next.get(topic); ok {
			delete(write(topic), topic)
			next.topicCount--
		}
	}
	for _, t := range d.ChangedTopics {
		m := write(t.Name)
		before := len(m)
		m[t.Name] = topicConfig{t.ReadQueues, t.WriteQueues, t.Perm, t.GraceQueues, t.GraceEnd}
		next.topicCount += len(m) - before
	}
	next.dedupWindows = s.dedupWindowsAfter(d)
	return next, nil
}

// dedupWindowsAfter returns the windows of the next snapshot. s is nil before the first one.
func (s *snapshot) dedupWindowsAfter(d *chunk.Delta) *dedup.Windows {
	w := &dedup.Windows{ByTopic: map[string]time.Duration{}, EnabledAt: map[string]int64{}}
	if !d.IsFullTable {
		maps.Copy(w.ByTopic, s.dedupWindows.ByTopic)
		maps.Copy(w.EnabledAt, s.dedupWindows.EnabledAt)
	}
	remove := func(topic string) {
		delete(w.ByTopic, topic)
		delete(w.EnabledAt, topic)
	}
	for _, topic := range d.DeletedTopics {
		remove(topic)
	}
	for _, t := range d.ChangedTopics {
		remove(t.Name)
		if window := rocketmq.DedupWindow(t.Name, t.DedupWindow); window > 0 {
			w.ByTopic[t.Name], w.EnabledAt[t.Name] = window, t.DedupSince
		}
	}
	if s != nil && maps.Equal(w.ByTopic, s.dedupWindows.ByTopic) && maps.Equal(w.EnabledAt, s.dedupWindows.EnabledAt) {
		return s.dedupWindows
	}
	return w
}

// refuseUnexplainedEmptyTable refuses an empty table unless it lists each of the snapshot's topics as deleted.
func (s *snapshot) refuseUnexplainedEmptyTable(d *chunk.Delta) error {
	if s == nil || len(d.ChangedTopics) > 0 {
		return nil
	}
	deleted := map[string]bool{}
	for _, topic := range d.DeletedTopics {
		if _, ok := s.get(topic); ok {
			deleted[topic] = true
		}
	}
	if len(deleted) < s.topicCount {
		return errEmpty.With("topics", s.topicCount)
	}
	return nil
}
