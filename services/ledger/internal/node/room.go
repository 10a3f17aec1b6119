package node

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

const (
	// leastRoom is the free space that a node needs to take over leadership or a list of members, bytes.
	leastRoom = 4 << 10
	// mostDoublings of RetryFull give the longest pause between two attempts to hand over leadership.
	mostDoublings = 6
)

// room is the state of a full disk: the last failed reservation, and a leader's attempts to hand over. Only Run's goroutine uses it.
type room struct {
	why  error // of the last reservation; nil: it succeeded
	need int64 // size of the failed reservation, bytes

	refused bool       // a proposal was refused since the last attempt to hand over
	handing bool       // leadership is being handed over because the disk is full
	tries   int        // failed attempts since the disk became full
	next    raft.Ticks // earliest time of the next attempt
}

// reserve reserves disk space for entries, together with all that the core has taken before them in this round.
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

// look tries a reservation and notes the result. A smaller reservation than the failed one does not clear the disk-full state.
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

// lookAgain repeats a failed reservation, for callers that ask for the state of the disk and write nothing.
func (n *Node) lookAgain() error {
	if n.room.why != nil {
		_ = n.look(1, n.room.need) // noted
	}
	return n.room.why
}

// lacksRoom reports whether a follower would drop the next entries. An empty log makes no file to find that out.
func (n *Node) lacksRoom() bool {
	if n.committed.Load() == int64(raft.NoIndex) {
		return n.lookAgain() != nil
	}
	return n.look(1, max(leastRoom, n.room.need)) != nil
}

// refusesTransfer reports whether a message must not reach the core: a node with a full disk does not take over leadership. The
// leader that offered it goes on leading after its transfer timeout.
func (n *Node) refusesTransfer(m *raft.Message) bool {
	return m.Type == raft.TakeLeadership && n.look(1, max(leastRoom, n.room.need)) != nil
}

// transferWhenFull hands over leadership after proposals were refused because the disk is full: another member may have space. A
// member without space refuses, so all are tried in turn, the one with the longest log first, with growing pauses.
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

// transferEnded notes how a hand-over because of a full disk has ended.
func (n *Node) transferEnded(old, s consensus.SoftState) {
	if !n.room.handing || s.Role == consensus.Leader && s.Transferee != "" {
		return
	}
	n.room.handing = false
	if s.Term > old.Term { // else it leads on, or has lost its quorum
		n.transferred.Add(1)
		n.o.Log.Warn("leadership handed over: the disk is full", "to", string(old.Transferee), "error", n.room.why)
	}
}
