package deletion

import (
	"context"
	"iter"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

const (
	markGroup = "CID_RMQ_SYS_TANDEM_DELETED"
	markTopic = rocketmq.SystemPrefix + "TANDEM_DELETED"
)

// IsMark reports whether the offsets of this group in this topic are a mark, and no consumer's.
func IsMark(topic, group string) bool { return topic == markTopic || table.IsMark(group) }

// ForImport returns a table of consumer offsets in which each mark is the local one, or is left out. A mark of another
// broker group, or of an earlier log, would hide the messages of a topic that was never deleted here.
func ForImport(imported, local *table.Table) (*table.Table, error) {
	b := table.NewBuilder(entry.ConsumerOffsets)
	for e := range imported.Ascend("") {
		if topic, group, _ := entry.SplitOffsetKey(e.Key); IsMark(topic, group) {
			var known bool
			if e, known = local.Get(e.Key); !known {
				continue
			}
		}
		if err := b.Add(e); err != nil {
			return nil, err
		}
	}
	return b.Table(imported.Version(), imported.Form(), imported.Unknown()), nil
}

// Tables are the node's tables.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	AllOffsets(from string) iter.Seq2[string, *entry.Offsets]
	DeleteTopic(ctx context.Context, name string, c registry.Condition) error
	DeleteGroup(ctx context.Context, name string, c registry.Condition) error
	CommitOffsets(ctx context.Context, cs []table.Commit, wait bool) (registry.CommitResult, error)
	ResetOffsets(ctx context.Context, rs []table.Reset) (uint32, error)
}

// Role says whether the node takes changes.
type Role interface {
	// Enter returns nil when it does; until Leave its epoch does not end.
	Enter() error
	Leave()
}

// Marks deletes topics and groups, and reads the marks. Its methods may be called concurrently.
type Marks struct {
	Tables Tables
	Role   Role
	// List returns the queues of a topic; nil where the node has no storage.
	List func(ctx context.Context, topic string, below int64) (storage.Ends, error)
}

// DeleteTopic deletes a topic and marks where its queues end. The caller has entered the role.
func (m *Marks) DeleteTopic(ctx context.Context, name string, c registry.Condition) (err error) {
	var ends storage.Ends
	// The ends are read first: afterwards they might count messages of a new topic.
	if m.List != nil && m.Tables.Snapshot(entry.Topics).Topic(name) != nil {
		if ends, err = m.List(ctx, name, 0); err != nil {
			return storage.ErrUnreachable.Wrap(err)
		}
	}
	var marks []table.Commit
	for id, b := range ends[name] {
		if mark := (table.Commit{Topic: name, Group: markGroup, Queue: id, Offset: b.Max}); mark.Validate() == nil {
			marks = append(marks, mark)
		}
	}
	if err := m.Tables.DeleteTopic(ctx, name, c); err != nil {
		return err
	}
	return m.set(ctx, marks...)
}

// DeleteGroup deletes a group, and marks it if it has offsets. The caller has entered the role.
func (m *Marks) DeleteGroup(ctx context.Context, name string, c registry.Condition) error {
	if err := m.Tables.DeleteGroup(ctx, name, c); err != nil {
		return err
	}
	for key := range m.Tables.AllOffsets("") {
		if _, group, _ := entry.SplitOffsetKey(key); group == name && entry.ValidateGroupName(name) == nil {
			return m.set(ctx, table.Commit{Topic: markTopic, Group: name})
		}
	}
	return nil
}

// set saves the marks of a deletion that has been made, even if its caller has gone.
func (m *Marks) set(ctx context.Context, marks ...table.Commit) error {
	if len(marks) == 0 {
		return nil
	}
	_, err := m.Tables.CommitOffsets(context.WithoutCancel(ctx), marks, true)
	return err
}

// Starts returns the ends that the queues of a topic had when it was last deleted, by queue.
func (m *Marks) Starts(topic string) []entry.QueueOffset {
	marks := m.Tables.Snapshot(entry.ConsumerOffsets).Offsets(topic, markGroup)
	if marks == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(marks.All()), func(q entry.QueueOffset) bool { return q.Offset <= 0 })
}

func (m *Marks) marked(group string) bool {
	mark, ok := m.Tables.Snapshot(entry.ConsumerOffsets).Offset(markTopic, group, 0)
	return ok && mark.Offset != entry.NoOffset
}

// Deleted reports whether a group was deleted, and neither created nor used since.
func (m *Marks) Deleted(group string) bool {
	return m.marked(group) && m.Tables.Snapshot(entry.Groups).Group(group) == nil
}

// Use notes that a group is used.
func (m *Marks) Use(ctx context.Context, group string) error {
	if !m.marked(group) {
		return nil
	}
	if err := m.Role.Enter(); err != nil {
		return err
	}
	defer m.Role.Leave()
	_, err := m.Tables.ResetOffsets(ctx, []table.Reset{{Topic: markTopic, Group: group, Offset: entry.NoOffset}})
	return err
}
