package node

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/spans"
)

type callKind uint8

const (
	callPropose callKind = iota
	callRead
	callTransfer
	callStatus
	callBootstrap
	callCheckChange
	callChange
	callEnlist
)

// call is what a client wants; the loop answers it by one send to done.
type call struct {
	kind    callKind
	entries []raft.Entry
	term    raft.Term // propose: only in this leadership; NoTerm: in any
	target  raft.NodeID
	index   raft.Index
	change  consensus.Change
	hard    raft.HardState // bootstrap, enlist: the group, and then all that was saved

	callers []*spans.Caller   // the sampled callers of a proposal
	span    trace.SpanContext // of the caller of a transfer

	record  *raft.Record
	first   raft.Mark
	mark    *watermark.Mark
	status  consensus.Status
	noSpace error
	done    chan error // capacity 1
}

func (n *Node) newCall(kind callKind) *call {
	c, ok := n.calls.Get().(*call)
	if !ok {
		c = &call{done: make(chan error, 1)}
	}
	c.kind = kind
	return c
}

// free gives c back; only who has received its answer may.
func (n *Node) free(c *call) {
	*c = call{done: c.done}
	n.calls.Put(c)
}

// do hands c to the loop and waits for its answer. After ctx's error c belongs to the loop.
func (n *Node) do(ctx context.Context, c *call) error {
	if err := n.in.call(c); err != nil {
		return err
	}
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Proposal is a batch of entries that a leader has taken.
type Proposal struct {
	First raft.Mark // of its first entry
	Last  raft.Index
	mark  *watermark.Mark
}

// Wait blocks until the entries are committed. ErrNotLeader, ErrStopped and ctx's error mean that this is not known: they
// may be committed yet, or be gone.
func (p *Proposal) Wait(ctx context.Context) error { return p.mark.Wait(ctx, int64(p.Last)) }

// Committed reports whether Wait would return without waiting.
func (p *Proposal) Committed() bool { return p.mark.Load() >= int64(p.Last) }

// Propose gives entries, whose payloads are complete and belong to the node from now on, to the leader's log, all or none.
// Index and term are filled in. After ctx's error it is not known whether they were taken; every other error means that
// they were not.
func (n *Node) Propose(ctx context.Context, entries []raft.Entry) (Proposal, error) {
	return n.ProposeIn(ctx, raft.NoTerm, entries)
}

// ProposeIn is Propose in the leadership of one term: ErrNotLeader when this node leads in another one by now.
// The traces of the callers, which are given in the order of their entries, show the replication.
func (n *Node) ProposeIn(
	ctx context.Context, term raft.Term, entries []raft.Entry, callers ...*spans.Caller,
) (Proposal, error) {
	c := n.newCall(callPropose)
	c.entries, c.term, c.callers = entries, term, callers
	if err := n.do(ctx, c); err != nil {
		return Proposal{}, n.ended(ctx, c, err)
	}
	p := Proposal{First: c.first, Last: c.first.Index + raft.Index(len(entries)) - 1, mark: c.mark}
	n.free(c)
	return p, nil
}

// ended frees a call that was answered by an error.
func (n *Node) ended(ctx context.Context, c *call, err error) error {
	if ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
		n.free(c)
	}
	return err
}

// Read returns an index: a reader that looks at the entries up to it sees everything that was acknowledged by anybody
// before the call. They are committed here when it returns. Leaders and followers may be asked. ErrReadLost after
// readTimeout, whatever it waits for: a leader, the node itself, or entries that do not come or find no room.
func (n *Node) Read(ctx context.Context) (raft.Index, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, readTimeout, ErrReadLost)
	defer cancel()
	index, err := n.readIndex(ctx)
	if errors.Is(err, context.DeadlineExceeded) && errors.Is(context.Cause(ctx), ErrReadLost) {
		err = ErrReadLost
	}
	return index, err
}

func (n *Node) readIndex(ctx context.Context) (raft.Index, error) {
	c := n.newCall(callRead)
	if err := n.do(ctx, c); err != nil {
		return raft.NoIndex, n.ended(ctx, c, err)
	}
	index := c.index
	n.free(c)
	if err := n.committed.Wait(ctx, int64(index)); err != nil {
		return raft.NoIndex, err
	}
	return index, nil
}

// Transfer hands leadership to another member and returns when this node does not lead any more. ErrTransferFailed: it
// leads on.
func (n *Node) Transfer(ctx context.Context, to raft.NodeID) error {
	c := n.newCall(callTransfer)
	c.target, c.span = to, trace.SpanContextFromContext(ctx)
	return n.finish(ctx, c)
}

// Bootstrap makes an empty node a voter of a new group with the given id, or 0, durably. One that has an id from an
// earlier call keeps it. The result is the node's id.
func (n *Node) Bootstrap(ctx context.Context, id uint64) (uint64, error) {
	c := n.newCall(callBootstrap)
	c.hard.Group.ID = id
	if err := n.do(ctx, c); err != nil {
		return 0, n.ended(ctx, c, err)
	}
	defer n.free(c)
	return c.hard.Group.ID, nil
}

func (n *Node) finish(ctx context.Context, c *call) error {
	if err := n.do(ctx, c); err != nil {
		return n.ended(ctx, c, err)
	}
	n.free(c)
	return nil
}

// Status is the group as this node sees it.
type Status struct {
	consensus.Status
	Async    bool   // entries are acknowledged from the page cache
	Dropped  uint64 // messages that found the inbox full
	NoRoom   uint64 // pushes and proposals that found the disk full
	DiskFull error  // the node is silent until there is space; nil when it is not
	NoSpace  error  // entries are refused until there is space, all else goes on; nil when they are not
	// HandedOver counts leaderships that were given away for want of space.
	HandedOver uint64
}

// Status asks the loop, which shows only saved votes and written entries.
// On a node that waits for space it is what was known when that began.
func (n *Node) Status(ctx context.Context) (Status, error) {
	s := Status{Async: n.o.Async, Dropped: n.in.drops(), NoRoom: n.noRoom.Load(), HandedOver: n.HandedOver()}
	fills := *n.fills.Load()
	if full := n.full.Load(); full != nil {
		s.DiskFull, s.Status = *full, consensus.Status{SoftState: n.Soft(), ID: n.o.Core.ID, Committed: raft.Index(n.committed.Load())}
		return s, nil
	}
	c := n.newCall(callStatus)
	if err := n.in.call(c); err != nil {
		return s, err
	}
	select {
	case err := <-c.done:
		s.Status, s.NoSpace = c.status, c.noSpace
		n.free(c)
		return s, err
	case <-fills:
		return n.Status(ctx)
	case <-ctx.Done():
		return s, ctx.Err()
	}
}
