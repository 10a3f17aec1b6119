package registry

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// UnsavedCommitCount is the number of queues with commits that are buffered and not saved yet.
func (r *Registry) UnsavedCommitCount() int {
	r.commitBuffer.mu.Lock()
	defer r.commitBuffer.mu.Unlock()
	return len(r.commitBuffer.pending) + len(r.commitBuffer.saving)
}

// Offsets returns a group's offsets in a topic by queue, buffered commits included; removed ones are there as NoOffset.
func (r *Registry) Offsets(topic, group string) []entry.QueueOffset {
	c := &r.commitBuffer
	c.mu.Lock()
	defer c.mu.Unlock()
	queues := map[int32]entry.QueueOffset{}
	saved := r.Snapshot(entry.ConsumerOffsets)
	if own := saved.Offsets(topic, group); own != nil {
		for q := range own.All() {
			queues[q.Queue] = q
		}
	}
	for _, m := range []map[groupQueueKey]entry.QueueOffset{c.saving, c.pending} {
		for key := range m {
			if key.topic == topic && key.group == group {
				queues[key.queue], _ = c.latestOffset(saved, key)
			}
		}
	}
	out := make([]entry.QueueOffset, 0, len(queues))
	for _, q := range queues {
		out = append(out, q)
	}
	slices.SortFunc(out, func(a, b entry.QueueOffset) int { return cmp.Compare(a.Queue, b.Queue) })
	return out
}

// AllOffsets returns the offsets of groups, sorted by topic@group, from a key on. It includes buffered commits, also of
// groups that have no saved offset yet. Removed offsets appear as NoOffset, and internal offsets do not appear.
func (r *Registry) AllOffsets(from string) iter.Seq2[string, *entry.Offsets] {
	return table.NonInternalOffsets(func(yield func(table.Entry) bool) {
		saved, buffered := r.tableAndBufferedCommits(from)
		keys := slices.Sorted(maps.Keys(buffered))
		for e := range saved.Ascend(from) {
			for ; len(keys) > 0 && keys[0] < e.Key; keys = keys[1:] {
				if !yield(table.Entry{Key: keys[0], Value: entry.NewOffsets(buffered[keys[0]]...)}) {
					return
				}
			}
			offsets, _ := e.Value.(*entry.Offsets)
			if len(keys) > 0 && keys[0] == e.Key {
				offsets, keys = offsets.JoinAll(buffered[e.Key]), keys[1:]
			}
			if !yield(table.Entry{Key: e.Key, Value: offsets}) {
				return
			}
		}
		for _, key := range keys {
			if !yield(table.Entry{Key: key, Value: entry.NewOffsets(buffered[key]...)}) {
				return
			}
		}
	})
}

func (r *Registry) tableAndBufferedCommits(from string) (*table.Table, map[string][]entry.QueueOffset) {
	c := &r.commitBuffer
	c.mu.Lock()
	defer c.mu.Unlock()
	found := map[string][]entry.QueueOffset{}
	for _, m := range []map[groupQueueKey]entry.QueueOffset{c.saving, c.pending} {
		for at, q := range m {
			if key := entry.OffsetKey(at.topic, at.group); key >= from {
				found[key] = append(found[key], q)
			}
		}
	}
	return r.Snapshot(entry.ConsumerOffsets), found
}
