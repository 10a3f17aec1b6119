package table

import (
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/ptree"
)

// MaxEntryBytes bounds the bytes of an entry, and of a table's unknown fields, so that it fits into a message.
const MaxEntryBytes = 1 << 20

func entryTooLargeError(key string, size int) error {
	return entry.ErrField.WithField("value").With("key", key).WithMsg("an entry of %d bytes", size).
		WithRemedy("use at most %d", MaxEntryBytes)
}

// Builder makes a table of entries that come from a file or another node. It is for one goroutine.
type Builder struct {
	table      Table
	bulkLoader ptree.BulkLoader[entry.Value]
	treeEditor *ptree.Editor[entry.Value] // It is used once a key has come out of order.
	scratch    []byte
}

// NewBuilder begins an empty table.
func NewBuilder(kind entry.Kind) *Builder { return &Builder{table: Table{kind: kind}} }

// Add adds an entry. It refuses a duplicate key.
func (b *Builder) Add(e Entry) error {
	if e.Value.Kind() != b.table.kind {
		return ErrKind.With("kind", b.table.kind).With("got", e.Value.Kind())
	}
	if err := entry.ValidateKey(b.table.kind, e.Key); err != nil {
		return err
	}
	if e.hash == 0 {
		if e.hash, b.scratch = entry.Hash(e.Key, e.Value, b.scratch); len(b.scratch) > MaxEntryBytes {
			return entryTooLargeError(e.Key, len(b.scratch))
		}
	}
	before := b.len()
	b.put(e)
	if b.len() == before {
		return ErrDuplicate.With("key", e.Key)
	}
	return nil
}

func (b *Builder) len() int {
	if b.treeEditor != nil {
		return b.treeEditor.Len()
	}
	return b.bulkLoader.Len()
}

func (b *Builder) put(e Entry) {
	if e.hash == 0 {
		e.hash, b.scratch = entry.Hash(e.Key, e.Value, b.scratch)
	}
	b.table.entryHashSum += e.hash
	b.table.maxResetEpoch = max(b.table.maxResetEpoch, resetEpochOf(e.Value))
	item := ptree.Item[entry.Value]{Key: e.Key, Revision: e.Revision, Value: e.Value}
	if b.treeEditor == nil {
		if b.bulkLoader.Put(item) {
			return
		}
		b.treeEditor = b.bulkLoader.Tree().Edit()
	}
	b.treeEditor.Put(item)
}

func resetEpochOf(v entry.Value) uint32 {
	switch v := v.(type) {
	case *entry.Offsets:
		return v.MaxResetEpoch()
	case *entry.DelayOffset:
		return v.ResetEpoch
	}
	return 0
}

func (b *Builder) tree() ptree.Tree[entry.Value] {
	if b.treeEditor != nil {
		return b.treeEditor.Tree()
	}
	return b.bulkLoader.Tree()
}

// Table returns the table with a version. Deltas reach back to it and no further.
func (b *Builder) Table(v entry.Version, form VersionForm, unknown []entry.RawJSONField) *Table {
	t := b.table
	t.tree = b.tree()
	t.version, t.versionForm = v, form
	for _, f := range unknown {
		if f.Name == GroupTopicMapField {
			t.groupTopicMapJSON = f.Raw
		} else {
			t.unknownFields = append(t.unknownFields, f)
		}
	}
	t.forbiddenTopics = readForbidden(t.unknownFields)
	t.oldestDeltaBase, t.unknownFieldsRevision = v.Counter, v.Counter
	return &t
}
