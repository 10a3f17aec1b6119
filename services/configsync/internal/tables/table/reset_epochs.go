package table

import (
	"slices"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// WithResetEpochs adds the reset epochs of these entries to a table from RocketMQ's file, which cannot hold them. A
// queue keeps its offset, and one that a reset has removed comes back as removed. The version stays.
func (t *Table) WithResetEpochs(entries []Entry) *Table {
	e := t.Edit(0, 0)
	e.revision = t.version.Counter
	for _, in := range entries {
		old, _ := e.treeEditor.Get(in.Key)
		switch v := in.Value.(type) {
		case *entry.Offsets:
			have, _ := old.Value.(*entry.Offsets)
			var queues []entry.QueueOffset
			for q := range v.All() {
				if o, ok := have.Get(q.Queue); ok {
					q.Offset = o.Offset
				} else if q.Offset != entry.NoOffset {
					continue
				}
				queues = append(queues, q)
			}
			if len(queues) > 0 {
				e.mergeOffsets(in.Key, queues...)
			}
		case *entry.DelayOffset:
			d := *v
			if have, ok := old.Value.(*entry.DelayOffset); ok {
				d.Offset = have.Offset
			} else if d.Offset != entry.NoOffset {
				continue
			}
			e.setIfChanged(in.Key, &d)
		}
	}
	if !e.changed {
		return t
	}
	next := e.draft
	next.tree = e.treeEditor.Tree()
	next.groupTopicMapJSON = t.groupTopicMapJSON
	return &next
}

// WithOffsetsJoined returns a table of offsets with the offsets of other joined in. The version stays.
func (t *Table) WithOffsetsJoined(other *Table) *Table {
	e := t.Edit(0, 0)
	e.revision = t.version.Counter
	for in := range other.Ascend("") {
		if offsets, ok := in.Value.(*entry.Offsets); ok {
			e.mergeOffsets(in.Key, slices.Collect(offsets.All())...)
		}
	}
	if !e.changed {
		return t
	}
	next := e.draft
	next.tree = e.treeEditor.Tree()
	return &next
}
