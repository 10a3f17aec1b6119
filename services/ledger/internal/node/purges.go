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
	// allowed is the core's Purgeable as of the last round. RaiseFloor may have raised its Floor since then.
	allowed consensus.Purgeable
	// noSpace is true while the node refuses entries because the disk is full.
	noSpace bool
}

// Purgeable returns how far the log may be purged. While the disk is full, it does not ask to keep entries for
// followers that are behind.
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

// learnPurges tells the core about the purges and the new purge floor since the last round.
func (n *Node) learnPurges(now raft.Ticks) error {
	n.core.RaiseFloor(n.Purgeable().Floor)
	last := n.log.First() - 1
	if _, why := n.core.Purge(now, last); why != raft.OK {
		return fmt.Errorf("%w: the log was purged up to index %d: %v", errFatal, last, why)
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
