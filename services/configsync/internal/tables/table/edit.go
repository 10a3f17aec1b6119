package table

import (
	"slices"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/ptree"
)

// GroupTopicMapField is what RocketMQ 5 writes beside the consumer offsets and computes from them. It is kept while
// they have the keys it was computed from.
const GroupTopicMapField = "groupTopicMap"

// Edit makes the next version of a table: all its changes get one counter. It is for one goroutine.
type Edit struct {
	draft       Table
	base        *Table
	treeEditor  *ptree.Editor[entry.Value]
	revision    int64
	nextVersion entry.Version
	changed     bool
	scratch     []byte
}

// Edit begins the next version. state is the master's epoch, and nowMS is the time.
func (t *Table) Edit(state, nowMS int64) *Edit {
	v := t.version.Next(state, nowMS)
	return &Edit{draft: *t, base: t, treeEditor: t.tree.Edit(), nextVersion: v, revision: v.Counter}
}

// Finish returns the next version and what it changes; the old table and nil when nothing changed. It ends the Edit.
func (e *Edit) Finish() (*Table, *Delta) {
	t := e.buildTable()
	if t == e.base {
		return t, nil
	}
	return t, t.deltaSince(e.base.version)
}

// buildTable is Finish without the delta.
func (e *Edit) buildTable() *Table {
	if !e.changed {
		return e.base
	}
	t := e.draft
	t.tree = e.treeEditor.Tree()
	t.advanceVersion(e.nextVersion)
	return &t
}

// ForceNewVersion makes a new version even if nothing else changes.
func (e *Edit) ForceNewVersion() { e.changed = true }

// Get returns an entry, changes included.
func (e *Edit) Get(key string) (Entry, bool) {
	i, ok := e.treeEditor.Get(key)
	return asEntry(i), ok
}

// Put adds or replaces a topic or a group. The value must not be changed any more.
func (e *Edit) Put(v entry.Value) error {
	if v.Kind() != e.base.kind {
		return ErrKind.With("kind", e.base.kind).With("got", v.Kind())
	}
	switch v := v.(type) {
	case *entry.TopicConfig:
		e.setIfChanged(v.Name, v)
		return e.checkEntrySize(v.Name)
	case *entry.GroupConfig:
		e.setIfChanged(v.Name, v)
		return e.checkEntrySize(v.Name)
	default:
		return ErrKind.With("kind", e.base.kind).WithMsg("offsets are committed or reset, not put")
	}
}

// checkEntrySize refuses the entry that was just set if it is too large.
func (e *Edit) checkEntrySize(key string) error {
	if len(e.scratch) > MaxEntryBytes {
		return entryTooLargeError(key, len(e.scratch))
	}
	return nil
}

func (e *Edit) setIfChanged(key string, v entry.Value) {
	old, had := e.treeEditor.Get(key)
	if !had || !old.Value.Equal(v) {
		e.replace(key, old.Value, v)
	}
}

// replace puts v in place of old, which may be nil.
func (e *Edit) replace(key string, old, v entry.Value) {
	if old != nil {
		e.draft.entryHashSum -= e.hashEntry(key, old)
	} else {
		e.draft.groupTopicMapJSON = ""
	}
	e.draft.entryHashSum += e.hashEntry(key, v)
	e.draft.maxResetEpoch = max(e.draft.maxResetEpoch, resetEpochOf(v))
	e.treeEditor.Put(ptree.Item[entry.Value]{Key: key, Revision: e.revision, Value: v})
	e.changed = true
}

func (e *Edit) hashEntry(key string, v entry.Value) (h uint64) {
	h, e.scratch = entry.Hash(key, v, e.scratch)
	return h
}

func (e *Edit) setUnknownFields(fields []entry.RawJSONField) {
	if !slices.Equal(fields, e.draft.unknownFields) {
		e.draft.unknownFields, e.draft.forbiddenTopics = fields, readForbidden(fields)
		e.draft.unknownFieldsRevision = e.revision
		e.changed = true
	}
}

// Delete removes a topic, a group or the offsets in a lite topic, and reports whether it has done so.
func (e *Edit) Delete(key string) bool {
	old, ok := e.treeEditor.Get(key)
	if !ok || e.base.kind.IsOffsetTable() && !isLightQueueKey(key) {
		return false
	}
	e.draft.groupTopicMapJSON = ""
	e.draft.entryHashSum -= e.hashEntry(key, old.Value)
	e.treeEditor.Delete(key)
	e.draft.addTombstone(key, e.revision)
	e.changed = true
	return true
}
