package store

import (
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// Traffic has a table for each TrafficKind of the proto, and one for the duplicates that were not stored.
type Traffic struct{ Stored, Read, SentBack, dropped *traffic.Table }

// Traffic returns what the store has counted.
func (s *Store) Traffic() Traffic { return s.traffic }

func newTraffic(now time.Time) Traffic {
	return Traffic{traffic.NewTable(now), traffic.NewTable(now), traffic.NewTable(now), traffic.NewTable(now)}
}

// measure makes the counters by topic. A deleted topic has none; deleted may be nil.
func (t Traffic) measure(set *instrument.Set, now func() time.Time, deleted func(string) (deleted, known bool)) {
	each := func(table *traffic.Table, value func(traffic.Count) int64) func(instrument.Observe) {
		return func(observe instrument.Observe) {
			if deleted != nil {
				table.DropDeletedTopics(deleted)
			}
			for topic, c := range table.TotalsByTopic(now()) {
				observe(value(c), attribute.String("topic", topic))
			}
		}
	}
	messages := func(c traffic.Count) int64 { return c.Messages }
	bytes := func(c traffic.Count) int64 { return c.Bytes }
	set.Totals("storage.topic.put.messages", "{message}", "Messages appended, by topic.", each(t.Stored, messages))
	set.Totals("storage.topic.put.bytes", "By", "Bytes of records appended, by topic.", each(t.Stored, bytes))
	set.Totals("storage.topic.get.messages", "{message}", "Messages read for groups, by topic.", each(t.Read, messages))
	set.Totals("storage.topic.get.bytes", "By", "Bytes of records read for groups, by topic.", each(t.Read, bytes))
	set.Totals("storage.dedup.dropped", "{message}", "Repeats that were not stored again, by topic.",
		each(t.dropped, messages))
}

func (t Traffic) read(now time.Time, topic, group string, count traffic.Count) {
	topic = rocketmq.ParentOrSelf(topic) // no lite topic has a series of its own
	t.Read.AddCount(now, count, traffic.TopicGroup{Group: group}, traffic.TopicGroup{Topic: topic, Group: group})
}

// put counts a message if it is one that a consumer has failed on.
func (t Traffic) put(now time.Time, m *Message) {
	group, failed := strings.CutPrefix(m.Topic, rocketmq.RetryPrefix)
	if !failed {
		group, failed = strings.CutPrefix(m.Topic, rocketmq.DeadLetterPrefix)
	}
	if !failed {
		return
	}
	topic, named := record.FindProperty(m.Properties, rocketmq.PropertyRetryTopic)
	if named && len(topic) <= rocketmq.MaxTopic {
		t.SentBack.Add(now, 1, 0, traffic.TopicGroup{Topic: rocketmq.ParentOrSelf(string(topic)), Group: group})
	}
}
