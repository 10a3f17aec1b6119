package node

import (
	"fmt"
	"sync"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// purges is the state that the loop shares with the goroutine that purges the log. Neither waits for the other's work.
type purges struct {
	mu sync.Mutex
	// allowed says how far the log may be purged. The loop copies it from the core after each batch of inputs.
	// RaiseFloor may have raised its Floor since then.
	allowed consensus.Purgeable
	// noSpace is true while the node refuses entries because the disk is full.
	noSpace bool
}

// Purgeable returns how far the log may be purged. Normally the result asks the caller to keep the entries that lagging
// followers still need (Copied). While the disk is full it does not, because freeing space is more urgent.
func (n *Node) Purgeable() consensus.Purgeable {
	n.purges.mu.Lock()
	defer n.purges.mu.Unlock()
	p := n.purges.allowed
	if n.purges.noSpace || n.full.Load() != nil {
		p.Copied = p.Limit
	}
	return p
}

// RaiseFloor orders all members to purge the entries before i, which must be committed here.
func (n *Node) RaiseFloor(i raft.Index) {
	n.purges.mu.Lock()
	defer n.purges.mu.Unlock()
	n.purges.allowed.Floor = max(n.purges.allowed.Floor, i)
}

// learnPurges tells the core what other goroutines have done since the last call: which entries they have purged from
// the log, and up to which index an operator has ordered a purge.
func (n *Node) learnPurges(now raft.Ticks) error {
	n.core.RaiseFloor(n.Purgeable().Floor)
	last := n.log.First() - 1
	if _, why := n.core.Purge(now, last); why != raft.OK {
		return fmt.Errorf("%w: the entries up to index %d are gone from the log, "+
			"but the consensus core refuses that purge: %v", errFatal, last, why)
	}
	return nil
}

// sharePurgeable copies the core's current limits for purges to where Purgeable reads them.
func (n *Node) sharePurgeable() {
	p := n.core.Purgeable()
	n.purges.mu.Lock()
	defer n.purges.mu.Unlock()
	p.Floor = max(p.Floor, n.purges.allowed.Floor)
	n.purges.allowed, n.purges.noSpace = p, n.room.why != nil
}
