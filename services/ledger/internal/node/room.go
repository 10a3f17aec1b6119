package node

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

const (
	// leastRoom is the free space, in bytes, below which a node reports a full disk and declines to become leader in a
	// transfer.
	leastRoom = 4 << 10
	// mostDoublings limits how often the pause between two attempts to transfer leadership because of a full disk is
	// doubled. The first pause is Options.RetryFull.
	mostDoublings = 6
)

// room tracks whether the disk is full, and a leader's attempts to transfer leadership to another member because of
// that. Only the loop uses it.
type room struct {
	// why is the error of the last failed reservation. It is nil while the disk is considered to have room.
	why error
	// need is the size in bytes of the largest reservation that has failed since the disk became full.
	need int64

	// refused is true if a proposal was refused for lack of space since the last attempt to hand over.
	refused bool
	// handing is true while leadership is being handed over because the disk is full.
	handing bool
	// tries counts the attempts to hand over since the disk became full.
	tries int
	// next is the earliest time of the next attempt.
	next raft.Ticks
}

// reserve reserves disk space for entries, in addition to the space for the entries that were accepted earlier and are
// not written yet.
func (n *Node) reserve(entries int, bytes int64) error {
	if entries == 0 {
		return nil
	}
	if err := n.look(entries, bytes); err != nil {
		n.noRoom.Add(1)
		return err
	}
	n.unsaved += entries
	n.bytes += bytes
	return nil
}

// look checks whether the entries would fit on the disk, and records the result in n.room. Once a reservation has
// failed, the disk counts as full until one of at least the same size succeeds.
func (n *Node) look(entries int, bytes int64) error {
	err := n.log.Reserve(n.unsaved+entries, n.bytes+bytes)
	switch {
	case err != nil:
		n.room.why, n.room.need = err, max(n.room.need, bytes)
	case bytes >= n.room.need:
		n.room.why, n.room.need, n.room.tries, n.room.refused = nil, 0, 0, false
	}
	return err
}

// lookAgain repeats a failed reservation, and returns an error if the disk is still full. It serves callers that want
// the current state of the disk but write nothing.
func (n *Node) lookAgain() error {
	if n.room.why != nil {
		_ = n.look(1, n.room.need) // look records the result in n.room.
	}
	return n.room.why
}

// lacksRoom reports whether this node would drop the next entries for lack of space. It normally finds out by reserving
// some space. Before the first commit it only repeats a reservation that has failed, because a new one would create a
// file in an empty log.
func (n *Node) lacksRoom() bool {
	if n.committed.Load() == int64(raft.NoIndex) {
		return n.lookAgain() != nil
	}
	return n.look(1, max(leastRoom, n.room.need)) != nil
}

// refusesTransfer reports whether m is a TakeLeadership that must be dropped, because this node's disk is full. The
// leader that sent it continues to lead after its transfer timeout.
func (n *Node) refusesTransfer(m *raft.Message) bool {
	return m.Type == raft.TakeLeadership && n.look(1, max(leastRoom, n.room.need)) != nil
}

// transferWhenFull tries to hand over leadership after a proposal was refused for a full disk, because another member
// may have space. A member without space declines, so the attempts go through all suitable members in turn, with
// growing pauses. The member with the longest log is tried first.
func (n *Node) transferWhenFull(now raft.Ticks) {
	r := &n.room
	if !r.refused || r.handing || now < r.next {
		return
	}
	s := n.core.Status()
	if s.Role != consensus.Leader || s.Transferee != "" {
		return
	}
	r.refused = false
	r.next = now + raft.Ticks(n.o.RetryFull.Milliseconds())<<min(r.tries, mostDoublings)
	able := slices.DeleteFunc(s.Peers, func(p consensus.PeerStatus) bool {
		return p.NonVoter || p.Learner || p.State != push.Appending ||
			p.Silent >= n.o.Core.ElectionMin || p.Lag > n.o.Core.MaxTransferLag
	})
	if len(able) == 0 {
		return
	}
	slices.SortStableFunc(able, func(a, b consensus.PeerStatus) int { return cmp.Compare(b.Match, a.Match) })
	r.handing = n.core.Transfer(now, able[r.tries%len(able)].ID) == raft.OK
	r.tries++
}

// transferEnded records the outcome of a transfer that a full disk has caused, once the soft state shows its end.
func (n *Node) transferEnded(old, s consensus.SoftState) {
	if !n.room.handing || s.Role == consensus.Leader && s.Transferee != "" {
		return
	}
	n.room.handing = false
	if s.Term > old.Term { // Without a new term, this node still leads or has merely lost its quorum.
		n.transferred.Add(1)
		n.o.Log.Warn("leadership handed over: the disk is full", "to", string(old.Transferee), "error", n.room.why)
	}
}
