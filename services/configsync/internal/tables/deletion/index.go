package deletion

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// changeTracker finds what has changed in a leader's table. The zero value has seen nothing.
type changeTracker struct{ seenVersion entry.Version }

// changesSinceLastCall returns the entries that have changed since its last call, and the keys that were deleted. If it
// cannot tell, it returns all entries, and anew is set.
func (f *changeTracker) changesSinceLastCall(
	t *table.Table,
) (changed iter.Seq[table.Entry], deleted []table.Tombstone, anew bool) {
	seen := f.seenVersion
	f.seenVersion = t.Version()
	// Between two epochs the node may have been acting master, which changes offsets and keeps their version.
	if seen.IsZero() || seen.Epoch != t.Version().Epoch {
		return t.Ascend(""), nil, true
	}
	d, known := t.DeltaSince(seen)
	if !known {
		return t.Ascend(""), nil, true
	}
	return slices.Values(d.Entries), d.Deleted, false
}

// groupOffsetIndex finds the entries of a group in the table of offsets, which is sorted by topic. Its first use reads
// the whole table, and each later one only what has changed. The zero value is ready.
type groupOffsetIndex struct {
	mu          sync.Mutex
	tracker     changeTracker
	keysByGroup map[string]map[string]bool // the keys of the entries that have an offset, by consumer group
}

// entriesOfGroup returns the entries with a group's offsets and with the internal offsets about it.
func (x *groupOffsetIndex) entriesOfGroup(tables Tables, group string) (all []table.Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := tables.Snapshot(entry.ConsumerOffsets)
	changed, deleted, anew := x.tracker.changesSinceLastCall(t)
	if anew {
		x.keysByGroup = map[string]map[string]bool{}
	}
	for _, expired := range deleted {
		x.update(table.Entry{Key: expired.Key})
	}
	for e := range changed {
		x.update(e)
	}
	for _, key := range slices.Sorted(maps.Keys(x.keysByGroup[group])) {
		if e, ok := t.Get(key); ok {
			all = append(all, e)
		}
	}
	return all
}

func (x *groupOffsetIndex) update(e table.Entry) {
	group, ok := e.ConsumerGroup()
	if !ok {
		return
	}
	switch offsets, _ := e.Value.(*entry.Offsets); {
	case !offsets.HasAnyOffset():
		if delete(x.keysByGroup[group], e.Key); len(x.keysByGroup[group]) == 0 {
			delete(x.keysByGroup, group)
		}
	case x.keysByGroup[group] == nil:
		x.keysByGroup[group] = map[string]bool{e.Key: true}
	default:
		x.keysByGroup[group][e.Key] = true
	}
}
