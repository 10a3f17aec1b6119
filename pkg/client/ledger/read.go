package ledger

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Get reads one entry.
func (c *Client) Get(ctx context.Context, index int64, how Consistency) (*Entry, error) {
	var entry *Entry
	err := c.read(ctx, func(ctx context.Context, n *group.Node, o grpc.CallOption) error {
		resp, err := n.Ledger.Get(ctx, &ledgerv1.GetRequest{Index: index, Consistency: how}, o)
		entry = resp.GetEntry()
		return err
	})
	return entry, err
}

// GetRange reads entries from an index on; see the request.
func (c *Client) GetRange(ctx context.Context, req *ledgerv1.GetRangeRequest) (resp *ledgerv1.GetRangeResponse, err error) {
	err = c.read(ctx, func(ctx context.Context, n *group.Node, o grpc.CallOption) (err error) {
		resp, err = n.Ledger.GetRange(ctx, req, o)
		return err
	})
	return resp, err
}

// Bounds says which entries can be read.
func (c *Client) Bounds(ctx context.Context, how Consistency) (b *Bounds, err error) {
	err = c.read(ctx, func(ctx context.Context, n *group.Node, o grpc.CallOption) (err error) {
		b, err = n.Ledger.GetBounds(ctx, &ledgerv1.GetBoundsRequest{Consistency: how}, o)
		return err
	})
	return b, err
}

// A try with less than lateTry left says nothing about its node by running out of time, so the failure before it counts.
const lateTry = 50 * time.Millisecond

// read asks the node that answered last, and then the others in turn, until one answers or the deadline passes.
func (c *Client) read(ctx context.Context, f func(context.Context, *group.Node, grpc.CallOption) error) error {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	wrongServices := 0            // that answered one after the other
	purged := 0                   // nodes that had purged the entry
	deadline, _ := ctx.Deadline() // bounded gave it one
	var earlier error
	for i := 0; ; i++ {
		n, err := c.readNode()
		if err != nil {
			return err
		}
		late := time.Until(deadline) < lateTry
		// A node may also freeze in the middle of its answer, so some time is left for the others.
		one, cancel := context.WithTimeout(ctx, max(c.o.TryTimeout, time.Until(deadline)*3/4))
		err = nodes.TryRead(one, c.o.TryTimeout, func(ctx context.Context, o grpc.CallOption) error { return f(ctx, n, o) })
		cancel()
		err = nodes.Explain(err, n.Addr)
		if late && earlier != nil && errdefs.ClassOf(err) == errdefs.DeadlineExceeded {
			return earlier
		}
		earlier = err
		if errors.Is(err, ErrOutOfRange) && purged < len(c.nodes.Known()) {
			purged++
			if err = c.findOlder(ctx, n, err); err == nil {
				continue
			}
		}
		if err == nil || !elsewhere(err) {
			return err
		}
		c.turn(n)
		wrongServices++
		if !nodes.IsWrongService(err) {
			wrongServices = 0
		}
		if wrongServices == len(c.nodes.Known()) {
			return err
		}
		if round := (i + 1) / len(c.nodes.Known()); (i+1)%len(c.nodes.Known()) == 0 {
			pause := min(nodes.Backoff(round-1), nodes.LongestPause)
			if time.Until(deadline) <= pause {
				return err
			}
			c.nodes.Reconnect()
			if !backoff.Sleep(ctx, pause) {
				return err
			}
		} else if ctx.Err() != nil {
			return err
		}
	}
}

// elsewhere says whether another node, or the same one later, may answer what this one did not.
func elsewhere(err error) bool {
	if attempt.Refused(err) {
		return nodes.IsWrongService(err)
	}
	switch errdefs.ClassOf(err) {
	case errdefs.Unavailable, errdefs.ResourceExhausted, errdefs.DeadlineExceeded, errdefs.Aborted, errdefs.DataLoss, errdefs.Internal, errdefs.Unknown:
		return true
	case errdefs.FailedPrecondition:
		return errdefs.ReasonOf(err) == ErrNotLeader.Reason
	default:
		return !attempt.Answered(err) && errdefs.ClassOf(err) == errdefs.Canceled
	}
}

func (c *Client) readNode() (*group.Node, error) {
	c.mu.Lock()
	all := c.nodes.Known()
	addr := all[c.reader%len(all)]
	c.mu.Unlock()
	return c.nodes.Get(addr)
}

// turn goes on to the next address, unless another call has done so.
func (c *Client) turn(from *group.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if all := c.nodes.Known(); all[c.reader%len(all)] == from.Addr {
		c.reader = (c.reader%len(all) + 1) % len(all)
	}
}

// TailOptions say what Tail follows.
type TailOptions struct {
	// From is the first index; -1: the one behind the last committed entry.
	From int64
	// Consistency of what it begins with.
	Consistency Consistency
	// OnRetry is called with the reason why the stream broke and how long Tail pauses before the next; may be nil.
	OnRetry func(err error, pause time.Duration)
}

// Tail calls f with each committed entry, old and new, and goes on over outages: a broken stream is made anew, on the next address,
// from the entry after the last one. What ends it:
//   - f returns an error, or ctx ends: that is its result.
//   - A node refuses: the request is wrong, the caller may not, or an entry is larger than this client takes.
//   - All nodes have purged the next entry: ErrOutOfRange. Tail never skips one.
//   - The group was recovered, and entries that f has got may be others now: ErrGenerationChanged.
//   - No address could be reached in the first round, or none could read there. Once a node has taken the stream, be it that no entry
//     came, Tail goes on until one takes it again.
func (c *Client) Tail(ctx context.Context, o TailOptions, f func(*Entry) error) error {
	t := &tail{c: c, o: o, f: f, next: o.From}
	if o.From < 0 {
		b, err := c.Bounds(ctx, o.Consistency)
		if err != nil {
			return err
		}
		t.next, t.begun, t.generation = b.GetCommittedIndex()+1, true, b.GetGeneration()
	}
	var first error // of all addresses, while none has answered
	for try := 0; ; try++ {
		n, err := c.readNode()
		if err != nil {
			return err
		}
		progress, err := t.follow(ctx, n)
		switch {
		case t.fErr != nil:
			return t.fErr
		case ctx.Err() != nil:
			return ctx.Err()
		case progress:
			try, t.purged = 0, 0
		}
		if errors.Is(err, ErrOutOfRange) && t.purged < len(c.nodes.Known()) {
			t.purged++
			if err = c.findOlder(ctx, n, err); err == nil {
				continue
			}
		}
		c.turn(n)
		t.wrongServices++
		if !nodes.IsWrongService(err) {
			t.wrongServices = 0
		}
		if !elsewhere(err) || t.connected && t.wrongServices == len(c.nodes.Known()) {
			return err
		}
		if !t.connected {
			first = nodes.Join(first, err)
			if try+1 >= len(c.nodes.Known()) {
				return first
			}
			continue
		}
		pause := nodes.Backoff(try)
		if o.OnRetry != nil {
			o.OnRetry(err, pause)
		}
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

type tail struct {
	c             *Client
	o             TailOptions
	f             func(*Entry) error
	fErr          error
	next          int64
	connected     bool // a node has taken the stream once
	wrongServices int  // addresses in a row where it is another service that answers
	purged        int  // nodes in a row that had purged the next entry

	begun      bool        // next is an index of generation
	generation *Generation //
}

// enter goes on in a generation, unless the tail has passed entries that are not known to be part of it.
func (t *tail) enter(g *Generation) error {
	if t.begun && group.Compare(g, t.generation) != 0 {
		err := ErrGenerationChanged.With("generation", group.Name(g)).With("next", t.next)
		if g.GetNumber() != t.generation.GetNumber()+1 || g.GetParentId() != t.generation.GetId() {
			return err
		}
		if t.next-1 > g.GetSharedIndex() {
			return err.With("shared", g.GetSharedIndex())
		}
	}
	t.generation = g
	return nil
}

// greet learns a node's generation where it may be another one. A stream would show it only with the next entry, which
// may never come.
func (t *tail) greet(ctx context.Context, n *group.Node) error {
	if (!t.begun || !t.connected) && !t.c.nodes.Generations.Recovered() {
		return nil
	}
	b, err := t.c.ask(ctx, n)
	if err != nil {
		return err
	}
	return t.enter(b.GetGeneration())
}

// taken reports whether a node has taken a stream that ended with err, be it that no entry came: that it breaks, or that the node
// stops, says nothing against the request.
func taken(err error) bool {
	return !attempt.Answered(err) && !nodes.IsWrongService(err) || errdefs.ClassOf(err) == errdefs.Unavailable
}

// follow reads one stream to its end; progress says whether an entry came.
func (t *tail) follow(ctx context.Context, n *group.Node) (progress bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := t.greet(ctx, n); err != nil {
		return false, err
	}
	stream, err := n.Ledger.Tail(ctx, &ledgerv1.TailRequest{Index: t.next, Consistency: t.o.Consistency})
	if err != nil {
		return false, nodes.Explain(err, n.Addr)
	}
	for {
		resp, err := stream.Recv()
		t.connected = t.connected || taken(grpcx.FromStatus(err))
		if errors.Is(err, io.EOF) {
			return progress, errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the node ended the stream").With("address", n.Addr)
		}
		if err != nil {
			return progress, nodes.Explain(err, n.Addr)
		}
		if err := t.enter(resp.GetGeneration()); err != nil {
			return progress, err
		}
		t.begun = true
		for _, e := range resp.GetEntries() {
			if e.GetIndex() != t.next {
				return progress, errdefs.New(errdefs.DataLoss, "TAIL_OUT_OF_STEP", "the node sent another entry than the next one").
					With("want", t.next).With("got", e.GetIndex()).With("address", n.Addr)
			}
			t.next++
			progress = true
			if t.fErr = t.f(e); t.fErr != nil {
				return progress, nil
			}
		}
	}
}
