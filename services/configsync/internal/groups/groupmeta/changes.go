package groupmeta

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// encodable is a key or a value of a changeTrackingMap.
type encodable[T any] interface {
	comparable
	append(b []byte) []byte
	read(r *packed.Reader) T // ignores its receiver
}

// changeTrackingMap is a map that knows which keys have changed since the last snapshot. The callers of put, remove and
// evictOldest hold its lock. The zero value is empty.
type changeTrackingMap[K encodable[K], V encodable[V]] struct {
	mu          sync.Mutex
	entries     map[K]V
	changedKeys map[K]bool
}

func (n *changeTrackingMap[K, V]) load(key K) V {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.entries[key]
}

func (n *changeTrackingMap[K, V]) lockAndRemove(key K) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remove(key)
}

func (n *changeTrackingMap[K, V]) put(key K, value V) {
	if n.entries == nil {
		n.entries = map[K]V{}
	}
	n.entries[key] = value
	n.markChanged(key)
}

func (n *changeTrackingMap[K, V]) remove(key K) {
	if _, known := n.entries[key]; known {
		delete(n.entries, key)
		n.markChanged(key)
	}
}

func (n *changeTrackingMap[K, V]) markChanged(key K) {
	if n.changedKeys == nil {
		n.changedKeys = map[K]bool{}
	}
	n.changedKeys[key] = true
}

// evictOldest forgets the oldest tenth of the entries if their number has reached the limit.
func (n *changeTrackingMap[K, V]) evictOldest(limit int, time func(V) int64) {
	if len(n.entries) < limit {
		return
	}
	times := make([]int64, 0, len(n.entries))
	for _, value := range n.entries {
		times = append(times, time(value))
	}
	slices.Sort(times)
	oldestKept := times[limit/10]
	ties := limit/10 - slices.Index(times, oldestKept) // So many entries of that time go too.
	for key, value := range n.entries {
		if at := time(value); at < oldestKept {
			n.remove(key)
		} else if at == oldestKept && ties > 0 {
			n.remove(key)
			ties--
		}
	}
}

// appendChanges appends the entries that have changed, or all of them, and then the keys that were removed.
func (n *changeTrackingMap[K, V]) appendChanges(b []byte, isBase bool) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	keys := maps.Keys(n.changedKeys)
	if isBase {
		keys = maps.Keys(n.entries)
	}
	var set, removed [][]byte
	for key := range keys {
		if value, known := n.entries[key]; known {
			set = append(set, value.append(key.append(nil)))
		} else {
			removed = append(removed, key.append(nil))
		}
	}
	n.changedKeys = nil
	for _, rows := range [...][][]byte{set, removed} {
		b = appendRows(binary.AppendUvarint(b, uint64(len(rows))), rows)
	}
	return b
}

// encodedEntries returns the encoded key and value of each entry.
func (n *changeTrackingMap[K, V]) encodedEntries() (rows [][]byte) {
	for key, value := range n.entries {
		rows = append(rows, value.append(key.append(nil)))
	}
	return rows
}

// appendRows sorts the rows, so that the same state has the same bytes.
func appendRows(b []byte, rows [][]byte) []byte {
	slices.SortFunc(rows, bytes.Compare)
	for _, row := range rows {
		b = append(b, row...)
	}
	return b
}

// readChanges applies what appendChanges wrote.
func (n *changeTrackingMap[K, V]) readChanges(r *packed.Reader) {
	n.ReadAll(r)
	var key K
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		delete(n.entries, key.read(r))
	}
}

func (n *changeTrackingMap[K, V]) readRow(r *packed.Reader) {
	if n.entries == nil {
		n.entries = map[K]V{}
	}
	var key K
	var value V
	key = key.read(r)
	n.entries[key] = value.read(r)
}

// AppendAll appends the number of entries and each entry, for the older formats and for snapshot.BackupProgress.
func (n *changeTrackingMap[K, V]) AppendAll(b []byte) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	return appendRows(binary.AppendUvarint(b, uint64(len(n.entries))), n.encodedEntries())
}

// ReadAll adds the entries that AppendAll has written.
func (n *changeTrackingMap[K, V]) ReadAll(r *packed.Reader) {
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		n.readRow(r)
	}
}

// Len returns the number of entries.
func (n *changeTrackingMap[K, V]) Len() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.entries)
}
