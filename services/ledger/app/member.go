package app

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// member runs this process's node.Node. A bootstrap of an empty node replaces that by a new one.
type member struct {
	log  *entrylog.Log
	make func(consensus.Start) (*node.Node, error)

	instance atomic.Pointer[instance]
	orders   chan chan error
	ended    chan struct{} // closed when Run has returned
}

// instance is one node.Node, until a bootstrap replaces it.
type instance struct {
	node     *node.Node
	replaced chan struct{}
}

func newMember(log *entrylog.Log) *member {
	return &member{log: log, orders: make(chan chan error), ended: make(chan struct{})}
}

// start creates and publishes a new node. Run runs it.
func (m *member) start(s consensus.Start) error {
	n, err := m.make(s)
	if err != nil {
		return err
	}
	m.instance.Store(&instance{node: n, replaced: make(chan struct{})})
	return nil
}

func (m *member) node() *node.Node { return m.instance.Load().node }

// Run runs the node, and after a bootstrap its replacement.
func (m *member) Run(ctx context.Context) error {
	defer close(m.ended)
	for {
		l := m.instance.Load()
		running, stop := context.WithCancel(ctx)
		done := make(chan error, 1)
		go func() { done <- l.node.Run(running) }()
		select {
		case err := <-done:
			stop()
			return err
		case answer := <-m.orders:
			stop()
			err := <-done
			if err == nil {
				err = m.begin(l, answer)
			} else {
				answer <- err
			}
			if err != nil {
				return err
			}
		}
	}
}

// errNotEmptyAnyMore: entries came between the call of Bootstrap and its execution.
var errNotEmptyAnyMore = errdefs.New(errdefs.Aborted, "BOOTSTRAP_RACE", "the node got entries during the bootstrap").
	WithRemedy("restart it: it is a member of the group that wrote them")

// begin makes the stopped node a voter of a new group. It starts a new instance also when that fails.
func (m *member) begin(l *instance, answer chan<- error) error {
	start := consensus.Start{HardState: raft.HardState{Term: l.node.Soft().Term}}
	start.Base, start.Last, start.Committed = raft.Mark{Index: raft.NoIndex, Term: raft.NoTerm}, raft.NoIndex, raft.NoIndex
	if m.log.Last() != raft.NoIndex {
		answer <- errNotEmptyAnyMore
		return errNotEmptyAnyMore
	}
	err := m.log.Bootstrap()
	if err == nil {
		start.HardState = raft.Bootstrap()
	}
	fatal := m.log.Err()
	if fatal == nil {
		fatal = m.start(start)
	}
	close(l.replaced)
	answer <- err
	return fatal
}

// Bootstrap makes an empty node a voter of a new group. An empty node that is a voter already stays unchanged.
func (m *member) Bootstrap(ctx context.Context) error {
	s := m.node().Soft()
	switch {
	case m.log.Last() != raft.NoIndex || s.Term != 0:
		return entrylog.ErrNotEmpty.With("last", m.log.Last()).With("term", s.Term)
	case s.Voter:
		return nil
	}
	answer := make(chan error, 1)
	select {
	case m.orders <- answer:
		return <-answer
	case <-m.ended:
		return node.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Deliver implements peer.Inbox.
func (m *member) Deliver(msg raft.Message) bool { return m.node().Deliver(msg) }

// ProposeIn implements idempotency.Group.
func (m *member) ProposeIn(ctx context.Context, term raft.Term, entries []raft.Entry) (node.Proposal, error) {
	return m.node().ProposeIn(ctx, term, entries)
}

// Read implements idempotency.Group and rpc.Reader.
func (m *member) Read(ctx context.Context) (raft.Index, error) { return m.node().Read(ctx) }

// Soft implements idempotency.Group.
func (m *member) Soft() consensus.SoftState { return m.node().Soft() }

// Committed implements idempotency.Group and rpc.Reader.
func (m *member) Committed() (*watermark.Mark, <-chan struct{}) {
	l := m.instance.Load()
	return l.node.Committed(), l.replaced
}

// bootClock is a clock that goes on while the machine sleeps, milliseconds.
func bootClock() raft.Ticks {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return raft.Ticks(time.Since(started).Milliseconds()) // a kernel without it
	}
	return raft.Ticks(ts.Nano() / int64(time.Millisecond))
}
