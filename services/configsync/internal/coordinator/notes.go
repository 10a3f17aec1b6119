package coordinator

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math"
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

// notes is a map that snapshots keep. It knows which keys have changed since the last one. Its lock is taken last, and
// the caller holds it for put, remove and makeRoom. The zero value is empty.
type notes[K field[K], V field[V]] struct {
	mu      sync.Mutex
	all     map[K]V
	changed map[K]bool
}

func (n *notes[K, V]) load(key K) V {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all[key]
}

// forget is remove for a caller without the lock.
func (n *notes[K, V]) forget(key K) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remove(key)
}

func (n *notes[K, V]) put(key K, value V) {
	if n.all == nil {
		n.all = map[K]V{}
	}
	n.all[key] = value
	n.touch(key)
}

func (n *notes[K, V]) remove(key K) {
	if _, known := n.all[key]; known {
		delete(n.all, key)
		n.touch(key)
	}
}

func (n *notes[K, V]) touch(key K) {
	if n.changed == nil {
		n.changed = map[K]bool{}
	}
	n.changed[key] = true
}

// makeRoom forgets the oldest tenth of the notes if there are limit of them.
func (n *notes[K, V]) makeRoom(limit int, time func(V) int64) {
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
func (n *notes[K, V]) save(b []byte, isBase bool) []byte {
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

// rows returns all notes as the formats 2 and 3, and the progress for a restore, have them.
func (n *notes[K, V]) rows() (rows [][]byte) {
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
func (n *notes[K, V]) read(r *packed.Reader) {
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		n.readRow(r)
	}
	var key K
	for count := r.Count(); count > 0 && r.Err() == nil; count-- {
		delete(n.all, key.read(r))
	}
}

func (n *notes[K, V]) readRow(r *packed.Reader) {
	if n.all == nil {
		n.all = map[K]V{}
	}
	var key K
	var value V
	key = key.read(r)
	n.all[key] = value.read(r)
}

// hash is a key whose size does not depend on names that clients choose.
type hash uint64

func (h hash) append(b []byte) []byte { return binary.AppendUvarint(b, uint64(h)) }

func (hash) read(r *packed.Reader) hash { return hash(r.Uvarint(math.MaxUint64)) }
