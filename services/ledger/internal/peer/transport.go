package peer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// Inbox is the node. Deliver says whether it took the message, whose entries belong to it from then on.
type Inbox interface {
	Deliver(m raft.Message) bool
}

// Log is where the entries of an Append are read: see entrylog.Log. The bytes of View are the log's until release.
type Log interface {
	Truncations() uint64
	View(first raft.Index, count int, limit int64) (b []byte, n int, release func(), err error)
}

// Options of a Transport; zero values get the defaults that are named.
type Options struct {
	Group string
	Self  raft.NodeID
	// Members has the address of each member, host:port, until SetMembers. Self's address is not used.
	Members map[raft.NodeID]string
	// Dial makes a connection; each peer gets two.
	Dial func(addr string) (*grpc.ClientConn, error)
	// CallTimeout ends a vote, a heartbeat or a question for a read index that is not answered (1 s).
	CallTimeout time.Duration
	// PushQueue bounds the pushes that wait for a peer (1024), ControlQueue what waits on each lane of unary calls (64).
	PushQueue, ControlQueue int
	// MaxEntry bounds an entry that is taken, header included, bytes (4 MiB).
	MaxEntry int
	// Admit returns the error for a sender that the node would not take, so that the sender learns why. It gets the
	// fields of the envelope. The node checks them again; nil: only the node does.
	Admit   func(raft.Message) error
	Refused *Refusals
	Log     *slog.Logger
	Meter   metric.Meter
}

func (o Options) withDefaults() Options {
	o.CallTimeout = cmp.Or(o.CallTimeout, time.Second)
	o.PushQueue = cmp.Or(o.PushQueue, 1024)
	o.ControlQueue = cmp.Or(o.ControlQueue, 64)
	o.MaxEntry = cmp.Or(o.MaxEntry, entry.MaxSize)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "peer")
	return o
}

// Transport sends a node's messages. It is a node.Transport.
type Transport struct {
	o       Options
	log     Log
	inbox   Inbox
	decoder decoder
	remotes remotes
	answers answers
	meters  instruments
}

// New makes the transport between inbox and the other members. It must be closed.
func New(o Options, log Log, inbox Inbox) (*Transport, error) {
	o = o.withDefaults()
	t := &Transport{o: o, log: log, inbox: inbox}
	t.remotes.changed = syncx.NewWakeup()
	t.answers.calls, t.answers.streams = map[uint64]*waiting{}, map[raft.NodeID]*pushStream{}
	t.decoder = decoder{group: o.Group, self: o.Self, maxEntry: o.MaxEntry, known: t.remotes.knows, admit: o.Admit}
	if err := t.SetMembers(o.Members, false); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	var err error
	t.meters, err = newInstruments(o.Meter, t)
	return t, err
}

// keepUp connects before there is anything to send, so that no vote has to wait for it.
func keepUp(ctx context.Context, c *grpc.ClientConn) {
	for {
		state := c.GetState()
		if state == connectivity.Idle {
			c.Connect()
		}
		if !c.WaitForStateChange(ctx, state) {
			return
		}
	}
}

// workers is how many calls of a lane may wait for their answers at a time.
const workers = 8

// Send implements node.Transport.
func (t *Transport) Send(messages []raft.Message) {
	truncations := t.log.Truncations()
	for i := range messages {
		m := &messages[i]
		switch m.Type {
		case raft.Compare, raft.Truncate, raft.Append, raft.Commit:
			t.to(m, func(p *remote) bool { return offer(p.pushes, outgoing{*m, truncations}) })
		case raft.ReadIndex:
			t.to(m, func(p *remote) bool { return offer(p.reads, *m) })
		case raft.Vote, raft.PreVote, raft.Heartbeat, raft.Rejoin, raft.TakeLeadership:
			t.to(m, func(p *remote) bool { return offer(p.control, *m) })
		default: // it goes back with the call, so its receiver need not be a known member
			t.count(m, t.remotes.all()[m.To], t.answers.give(m))
		}
	}
}

// to hands a message to the remote that takes it there, and counts it.
func (t *Transport) to(m *raft.Message, put func(*remote) bool) {
	if p := t.remotes.all()[m.To]; p != nil {
		t.count(m, p, put(p))
	}
}

// count counts a message that has left, or was dropped; p may be nil.
func (t *Transport) count(m *raft.Message, p *remote, ok bool) {
	if !ok && p != nil {
		p.dropped.Add(1)
	}
	t.meters.sent(m.Type, ok)
}

// offer puts v into a queue unless it is full.
func offer[T any](queue chan T, v T) bool {
	select {
	case queue <- v:
		return true
	default:
		return false
	}
}

// deliver hands the node what a peer said.
func (t *Transport) deliver(m raft.Message) bool {
	ok := t.inbox.Deliver(m)
	t.meters.received(m.Type, ok)
	return ok
}
