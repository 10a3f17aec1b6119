package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Position says how far a reader has come, and in which log. A program saves all its fields with the state that it has
// made of the entries, and passes it in TailOptions after a restart. Position{Next: n} names no ledger yet, so there is
// nothing to check until the first entry has come.
type Position struct {
	// Next is the index of the next entry. -1 stands for the one behind the last committed entry.
	Next int64
	// GroupID is the id of the ledger's group. Tail writes 1 for a group that has no id.
	GroupID uint64
	// Generation and GenerationNumber are the id and the number of the generation that the entries before Next are of.
	// Both are 0 until the first recovery.
	Generation       uint64
	GenerationNumber uint64
}

const (
	// noGroupID tells a position in a group without an id from a position that names no ledger.
	noGroupID = 1
	// canvassTime bounds the wait for silent nodes when all nodes are asked for their generation.
	canvassTime = 500 * time.Millisecond
)

var (
	errOtherLedger = ErrGenerationChanged.
			WithMsg("this is another ledger than the one that was read, such as one that was bootstrapped anew").
			WithRemedy("check the addresses; if they are right, discard what was read, and restart without the position")
	errShorterLog = ErrGenerationChanged.
			WithMsg("the log ends before entries that were read: it was restored from a copy, or bootstrapped anew")
	errNoGroupYet = errdefs.New(errdefs.Unavailable, "GROUP_UNSETTLED", "the node does not know the id of its group yet").
			WithRemedy("wait until the node has joined its group")
)

// begin finds the first index, and what is known about the log before it.
func (t *tail) begin(ctx context.Context) error {
	p := t.o.Position
	if p != nil {
		t.next = p.Next
	}
	switch {
	case t.next < 0:
		b, err := t.c.Bounds(ctx, t.o.Consistency)
		if err != nil {
			return err
		}
		t.next, t.begun = b.GetCommittedIndex()+1, true
		t.groupID, t.generation = cmp.Or(b.GetGroupId(), noGroupID), b.GetGeneration()
		t.publish()
	case p != nil && *p != Position{Next: p.Next}:
		t.begun, t.groupID = true, cmp.Or(p.GroupID, noGroupID)
		t.generation = &Generation{Number: p.GenerationNumber, Id: p.Generation}
		// A member that was left out of a recovery would confirm the position. The client refuses that member once it
		// has seen the new generation in any answer.
		ctx, cancel := context.WithTimeout(ctx, canvassTime)
		defer cancel()
		t.c.nodes.NoteGenerations(ctx, p.GroupID)
	}
	return nil
}

// publish writes where the tail is into the caller's position.
func (t *tail) publish() {
	if p := t.o.Position; p != nil {
		*p = Position{
			Next: t.next, GroupID: t.groupID, Generation: t.generation.GetId(), GenerationNumber: t.generation.GetNumber(),
		}
	}
}

// checked reports whether the tail has a position that names a ledger.
func (t *tail) checked() bool { return t.begun && t.o.Position != nil }

// enter goes on in the log that an answer names, unless the tail has passed entries that may not be part of it.
func (t *tail) enter(groupID uint64, g *Generation) error {
	if t.checked() && t.groupID != noGroupID && groupID != t.groupID {
		if groupID == 0 {
			return errNoGroupYet
		}
		return errOtherLedger.With("got", fmt.Sprintf("%016x", groupID)).With("want", fmt.Sprintf("%016x", t.groupID))
	}
	t.unmet, t.strangers = 0, nil
	if order := group.Compare(g, t.generation); t.begun && order != 0 {
		// Ids grow with time. A later recovery from an old copy has a lower number, but a higher id.
		if order < 0 && g.GetId() < t.generation.GetId() {
			return ErrOldGeneration.With("got", group.Name(g)).With("want", group.Name(t.generation))
		}
		err := ErrGenerationChanged.With("generation", group.Name(g)).With("next", t.next)
		if g.GetNumber() != t.generation.GetNumber()+1 || g.GetParentId() != t.generation.GetId() {
			return err
		}
		if t.next-1 > g.GetSharedIndex() {
			return err.With("shared", g.GetSharedIndex())
		}
	}
	t.groupID, t.generation = cmp.Or(groupID, noGroupID), g
	return nil
}

// greet learns a node's ledger and generation where they may be other ones. A stream would show them only with the next
// entry, which may never come.
func (t *tail) greet(ctx context.Context, n *group.Node) error {
	if !t.checked() && (!t.begun || !t.connected) && !t.c.nodes.Generations.Recovered() {
		return nil
	}
	b, err := t.c.ask(ctx, n)
	if err != nil {
		return err
	}
	if err := t.enter(b.GetGroupId(), b.GetGeneration()); err != nil {
		return nodes.Explain(err, n.Addr)
	}
	if !t.checked() || b.GetCommittedIndex() >= t.next-1 {
		return nil
	}
	// Either the node is behind, or the log is shorter. Only the leader can tell.
	ctx, cancel := context.WithTimeout(ctx, t.c.o.TryTimeout)
	defer cancel()
	if b, err = n.Ledger.GetBounds(ctx, &ledgerv1.GetBoundsRequest{Consistency: Linearizable}); err != nil {
		t.connected = t.connected || t.o.Consistency == Local // A local tail waits for a leader.
		return nodes.Explain(err, n.Addr)
	}
	if b.GetCommittedIndex() < t.next-1 {
		return errShorterLog.With("next", t.next).With("committed", b.GetCommittedIndex())
	}
	return nil
}

// amongStrangers takes the error of a try. It returns errOtherLedger instead if no node of the position's ledger has
// answered for a whole round, and most addresses have shown another ledger. The client itself refuses their answers.
func (t *tail) amongStrangers(n *group.Node, err error) error {
	if !t.checked() {
		return err
	}
	t.unmet++
	if errors.Is(err, ErrWrongGroup) {
		if t.strangers == nil {
			t.strangers = map[string]bool{}
		}
		t.strangers[n.Addr] = true
	}
	if known := len(t.c.nodes.Known()); t.unmet >= known && len(t.strangers) > known/2 {
		return errOtherLedger.With("want", fmt.Sprintf("%016x", t.groupID))
	}
	return err
}
