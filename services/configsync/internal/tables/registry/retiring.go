package registry

import (
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// retirementMarker returns the entry which says that the broker group is being retired, if a table has it. A topic of
// that name which a send has created has permissions, and is no marker.
func retirementMarker(t *table.Table) (table.Entry, bool) {
	e, _ := t.Get(rocketmq.TopicRetiring)
	marker, ok := e.Value.(*entry.TopicConfig)
	return e, ok && marker.Perm == 0
}

// readOnlyIfRetiring returns v without the write permission, if it is a topic that would bring sends back to a broker
// group that is being retired. The change is not refused, because a tool that goes through all broker groups would
// then stop halfway. A topic that still takes sends keeps them, as its order may depend on that.
func readOnlyIfRetiring(t *table.Table, v entry.Value) entry.Value {
	topic, isTopic := v.(*entry.TopicConfig)
	if _, retiring := retirementMarker(t); !isTopic || !retiring || !rocketmq.StopsWhenRetired(topic.Name) {
		return v
	}
	have, _ := t.Get(topic.Name)
	if old, ok := have.Value.(*entry.TopicConfig); ok && old.Perm&entry.PermWrite != 0 && old.WriteQueues > 0 {
		return v
	}
	closed := topic.Clone()
	closed.Perm &^= entry.PermWrite
	return closed
}

// keepRetirementMarker adds the retirement marker of the present table to the imported one that replaces it. An empty
// import stays empty, so that it is still refused.
func keepRetirementMarker(b *table.Builder, present, imported *table.Table) error {
	marker, retiring := retirementMarker(present)
	if _, has := imported.Get(rocketmq.TopicRetiring); !retiring || has || imported.Len() == 0 {
		return nil
	}
	return b.Add(table.Entry{Key: marker.Key, Value: marker.Value})
}
