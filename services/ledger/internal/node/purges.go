package node

import (
	"fmt"
	"sync"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// purges is what the loop and whoever purges the log tell each other. Neither waits for the other.
type purges struct {
	mu      sync.Mutex
	allowed consensus.Purgeable // as of the last round, with the floor of RaiseFloor
	noSpace bool                // entries were refused for lack of space
}

// Purgeable returns how far the log may be purged. With a full disk nothing is kept for followers.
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

// learnPurges tells the core what has happened beside the loop.
func (n *Node) learnPurges(now raft.Ticks) error {
	n.core.RaiseFloor(n.Purgeable().Floor)
	last := n.log.First() - 1
	if _, why := n.core.Purge(now, last); why != raft.OK {
		return fmt.Errorf("%w: purged up to %d: %v", errFatal, last, why)
	}
	return nil
}

// sharePurgeable publishes what the core allows.
func (n *Node) sharePurgeable() {
	p := n.core.Purgeable()
	n.purges.mu.Lock()
	defer n.purges.mu.Unlock()
	p.Floor = max(p.Floor, n.purges.allowed.Floor)
	n.purges.allowed, n.purges.noSpace = p, n.room.why != nil
}
