package topics

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

func TestWhichTopicsAreDeleted(t *testing.T) {
	v := NewStatic(4, nil)
	if deleted, known := v.IsDeleted("orders"); deleted || known {
		t.Error("a topic is judged without a table")
	}
	for _, listed := range [][]chunk.Topic{{{Name: "orders"}}, nil} { // the last topic may be deleted too
		s, err := (*snapshot)(nil).apply(&chunk.Delta{IsFullTable: true, ChangedTopics: listed})
		if err != nil {
			t.Fatal(err)
		}
		v.table.Store(s)
		for topic, want := range map[string]bool{
			"orders": listed == nil, "other": true, rocketmq.TopicSchedule: false, rocketmq.TopicTimer: false, "%LMQ%a": false,
		} {
			if deleted, known := v.IsDeleted(topic); deleted != want || !known {
				t.Errorf("table %v: %s is deleted: %t, known: %t", listed, topic, deleted, known)
			}
		}
	}
}
