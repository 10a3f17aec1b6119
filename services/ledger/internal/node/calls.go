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

// call is a client's request to the loop, the goroutine that owns the core. The loop fills in the results, and then
// sends exactly once to done.
type call struct {
	kind    callKind
	entries []raft.Entry
	// term restricts a proposal to the leadership of that term. NoTerm allows any leadership.
	term raft.Term
	// target is the member that a transfer hands over to.
	target raft.NodeID
	// index is the result of a read.
	index  raft.Index
	change consensus.Change
	// hard is used by Bootstrap and Enlist. The caller sets the identity of the group in it, and the loop replaces it
	// with the hard state that it has saved.
	hard raft.HardState

	// callers lists the callers of a proposal whose traces are sampled.
	callers []*spans.Caller
	// span is the span of the caller of a transfer.
	span trace.SpanContext

	// The following fields are results. The capacity of done is 1, so the loop never blocks on it.
	record  *raft.Record
	first   raft.Mark
	mark    *watermark.Mark
	status  consensus.Status
	noSpace error
	done    chan error
}

func (n *Node) newCall(kind callKind) *call {
	c, ok := n.calls.Get().(*call)
	if !ok {
		c = &call{done: make(chan error, 1)}
	}
	c.kind = kind
	return c
}

// free returns c to the pool. The loop must no longer hold c, so c must have been answered or never queued.
func (n *Node) free(c *call) {
	*c = call{done: c.done}
	n.calls.Put(c)
}

// do hands c to the loop and waits for the answer. If it returns ctx's error, the loop still owns c, and the caller
// must not use or free it.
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

// Proposal is a batch of entries that the leader has accepted, and that may not be committed yet.
type Proposal struct {
	// First is the index and term of the first entry.
	First raft.Mark
	// Last is the index of the last entry.
	Last raft.Index
	mark *watermark.Mark
}

// Wait blocks until the entries are committed. If it returns ErrNotLeader, ErrStopped or ctx's error, the outcome is
// unknown: the entries may still be committed, or may be lost.
func (p *Proposal) Wait(ctx context.Context) error { return p.mark.Wait(ctx, int64(p.Last)) }

// Committed reports whether the entries are already known to be committed. It does not block.
func (p *Proposal) Committed() bool { return p.mark.Load() >= int64(p.Last) }

// Propose appends entries to the leader's log, either all or none, and fills in their indexes and terms. The node takes
// ownership of the payloads. Each payload must begin with the log's entry header, which the caller makes with entry.New
// or entry.Prepare. The log later writes the index, the term and the position into that header. If Propose returns
// ctx's error, the entries may or may not have been appended. After any other error they were not appended.
//
// With a term other than raft.NoTerm, it returns ErrNotLeader unless this node leads in that term. The replication of
// the entries appears in the traces of callers, which must be in the order of their entries.
func (n *Node) Propose(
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

// ended returns err, the error of do. It frees the call, unless ctx has ended and the loop may still own it.
func (n *Node) ended(ctx context.Context, c *call, err error) error {
	if ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
		n.free(c)
	}
	return err
}

// Read prepares a linearizable read, on a leader or on a follower. It returns an index that is committed on this node,
// and the caller then reads the log up to that index. The entries up to that index include every entry that was
// acknowledged to a client before the call. Read returns ErrReadLost if it has not finished within readTimeout,
// whatever the cause.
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

// Transfer hands leadership to another member, and returns once this node no longer leads. If it returns
// ErrTransferFailed, this node is still the leader.
func (n *Node) Transfer(ctx context.Context, to raft.NodeID) error {
	c := n.newCall(callTransfer)
	c.target, c.span = to, trace.SpanContextFromContext(ctx)
	return n.finish(ctx, c)
}

// Bootstrap durably makes an empty node a voter of a new group. id is the group's id, or 0 if the first leader is to
// draw one. A node that has an id from an earlier call keeps that id. Bootstrap returns the group id that the node has
// now.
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

// Status is a snapshot of the node, and of the group as this node sees it.
type Status struct {
	consensus.Status
	// Async is true if entries are acknowledged as soon as they are in the page cache.
	Async bool
	// Dropped counts the messages that were dropped because the inbox was full.
	Dropped uint64
	// NoRoom counts the Appends and proposals that were refused because the disk was full.
	NoRoom uint64
	// DiskFull is not nil while the node answers no peer, because a write that it cannot refuse is waiting for space.
	DiskFull error
	// NoSpace is not nil while the node refuses entries for lack of space, but otherwise works normally.
	NoSpace error
	// HandedOver counts the leaderships that were handed over because the disk was full.
	HandedOver uint64
}

// Status returns the node's status. The loop takes it after it has finished its pending writes, so it shows only votes
// that are saved and entries that are written. While the loop is blocked by a full disk, Status returns only the soft
// state, the commit index and the node's counters.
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
