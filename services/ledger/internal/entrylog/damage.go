package entrylog

import (
	"errors"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// maxDamaged bounds the damaged entries that a log remembers.
const maxDamaged = 64

// damagedEntries lists the entries that View could not read, in ascending order.
type damagedEntries struct {
	mu      sync.Mutex
	indexes []raft.Index
}

func (d *damagedEntries) note(index raft.Index) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if at, known := slices.BinarySearch(d.indexes, index); !known && len(d.indexes) < maxDamaged {
		d.indexes = slices.Insert(d.indexes, at, index)
	}
}

func (d *damagedEntries) forget(index raft.Index) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.indexes = slices.DeleteFunc(d.indexes, func(i raft.Index) bool { return i == index })
}

func (d *damagedEntries) list() []raft.Index {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.indexes)
}

// Damaged returns the damaged entries that reads have met since Open, in ascending order and at most 64. It reads them
// again, so an entry that was purged or replaced is not among them.
func (l *Log) Damaged() []raft.Index {
	for _, index := range l.damage.list() {
		if err := l.verify(index); err == nil || errors.Is(err, ErrOutOfRange) {
			l.damage.forget(index)
		}
	}
	return l.damage.list()
}

// verify reads one entry.
func (l *Log) verify(index raft.Index) error {
	_, _, release, err := l.View(index, 1, 1)
	release()
	return err
}
