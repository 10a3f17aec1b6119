package traffic

import (
	"maps"
	"strings"
	"time"
)

const (
	// MaxTopics bounds the topics that have totals of their own, and so the series of a metric.
	MaxTopics = 1000
	// OtherTopics has the totals of all others. No topic can have this name.
	OtherTopics = "(other)"
)

// topicTotal is the traffic of a topic since it became one of the MaxTopics.
type topicTotal struct {
	Count
	lastActiveSecond int64 // the latest second with traffic, since 1970
	dropped          bool  // the topic is no longer listed
}

// topicTotals only grow, as counters must: a topic's traffic is never moved to the others, or back.
type topicTotals struct {
	byTopic     map[string]*topicTotal
	otherTopics Count
}

// add counts c for a topic. s, which may be nil, remembers the total, so that most calls need no search.
func (t *topicTotals) add(s *series, topic string, second int64, c Count) {
	var total *topicTotal
	if s != nil {
		total = s.cachedTopicTotal
	}
	if total == nil || total.dropped {
		if total = t.byTopic[topic]; total == nil && len(t.byTopic) < MaxTopics {
			total = &topicTotal{}
			t.byTopic[strings.Clone(topic)] = total
		}
		if s != nil {
			s.cachedTopicTotal = total
		}
	}
	if total == nil {
		t.otherTopics.add(c)
		return
	}
	total.add(c)
	total.lastActiveSecond = second
}

// TotalsByTopic returns the traffic of at most MaxTopics topics, and of OtherTopics once they have any. When all places
// are taken, idle topics lose theirs.
func (t *Table) TotalsByTopic(now time.Time) map[string]Count {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.topicTotals.byTopic) >= MaxTopics {
		idle := now.Add(-idleTime).Unix()
		maps.DeleteFunc(t.topicTotals.byTopic, func(_ string, total *topicTotal) bool {
			total.dropped = total.lastActiveSecond < idle
			return total.dropped
		})
	}
	all := make(map[string]Count, len(t.topicTotals.byTopic)+1)
	for topic, total := range t.topicTotals.byTopic {
		all[topic] = total.Count
	}
	if t.topicTotals.otherTopics.Calls > 0 {
		all[OtherTopics] = t.topicTotals.otherTopics
	}
	return all
}

// DropDeletedTopics removes the totals of deleted topics. A topic that has traffic again begins at 0.
func (t *Table) DropDeletedTopics(deleted func(topic string) (deleted, known bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.topicTotals.byTopic, func(topic string, total *topicTotal) bool {
		total.dropped, _ = deleted(topic)
		return total.dropped
	})
}
