package groupmeta

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/pkg/packed"
)

// field is a key or a value of notes.
type field[T any] interface {
	comparable
	append(b []byte) []byte
	read(r *packed.Reader) T // ignores its receiver
}

// tracked is a map that knows which keys have changed since the last snapshot. The callers of put, remove and makeRoom
// hold its lock. The zero value is empty.
type tracked[K field[K], V field[V]] struct {
	mu      sync.Mutex
	all     map[K]V
	changed map[K]bool
}

func (n *tracked[K, V]) load(key K) V {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all[key]
}

// forget is remove for a caller without the lock.
func (n *tracked[K, V]) forget(key K) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remove(key)
}

func (n *tracked[K, V]) put(key K, value V) {
	if n.all == nil {
		n.all = map[K]V{}
	}
	n.all[key] = value
	n.touch(key)
}

func (n *tracked[K, V]) remove(key K) {
	if _, known := n.all[key]; known {
		delete(n.all, key)
		n.touch(key)
	}
}

func (n *tracked[K, V]) touch(key K) {
	if n.changed == nil {
		n.changed = map[K]bool{}
	}
	n.changed[key] = true
}

// makeRoom forgets the oldest tenth of the notes if there are limit of them.
func (n *tracked[K, V]) makeRoom(limit int, time func(V) int64) {
	if len(n.all) < limit {
		return
	}
	times := make([]int64, 0, len(n.all))
	for _, value := range n.all {
		times = append(times, time(value))
	}
	slices.Sort(times)
	oldestKept := times[limit/10]
	ties := limit/10 - slices.Index(times, oldestKept) // So many notes of that same time go too.
	for key, value := range n.all {
		if at := time(value); at < oldestKept {
			n.remove(key)
		} else if at == oldestKept && ties > 0 {
			n.remove(key)
			ties--
		}
	}
}

// save appends the notes that have changed, or all of them, and then the keys that were removed.
func (n *tracked[K, V]) save(b []byte, isBase bool) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	keys := maps.Keys(n.changed)
	if isBase {
		keys = maps.Keys(n.all)
	}
	var set, removed [][]byte
	for key := range keys {
		if value, known := n.all[key]; known {
			set = append(set, value.append(key.append(nil)))
		} else {
			removed = append(removed, key.append(nil))
		}
	}
	n.changed = nil
	for _, rows := range [...][][]byte{set, removed} {
		b = appendRows(binary.AppendUvarint(b, uint64(len(rows))), rows)
	}
	return b
}

// rows returns the encoded key and value of each note.
func (n *tracked[K, V]) rows() (rows [][]byte) {
	for key, value := range n.all {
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

// read applies what save wrote.
func (n *tracked[K, V]) read(r *packed.Reader) {
	n.ReadAll(r)
	var key K
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		delete(n.all, key.read(r))
	}
}

func (n *tracked[K, V]) readRow(r *packed.Reader) {
	if n.all == nil {
		n.all = map[K]V{}
	}
	var key K
	var value V
	key = key.read(r)
	n.all[key] = value.read(r)
}

// AppendAll appends the number of notes and each note, as the older formats and the progress for a restore have them.
func (n *tracked[K, V]) AppendAll(b []byte) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	return appendRows(binary.AppendUvarint(b, uint64(len(n.all))), n.rows())
}

// ReadAll adds the notes that AppendAll has written.
func (n *tracked[K, V]) ReadAll(r *packed.Reader) {
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		n.readRow(r)
	}
}

// Len returns the number of notes.
func (n *tracked[K, V]) Len() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.all)
}
