package ledger

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// TailOptions say what Tail follows.
type TailOptions struct {
	// From is the first index; -1: the one behind the last committed entry.
	From int64
	// Position, if it is set, replaces From. Tail checks it before it waits or delivers, and moves it behind each entry
	// before it calls f, so that f can save it with its state. It has also passed an entry for which f has failed.
	// Only f may use it while Tail runs.
	Position *Position
	// Consistency of what it begins with.
	Consistency Consistency
	// OmittedChannels are channels whose entries may come without their bodies, to spare the link.
	OmittedChannels []int32
	// OnRetry is called with the reason why the stream broke and how long Tail pauses before the next; may be nil.
	OnRetry func(err error, pause time.Duration)
}

// Tail calls f with each committed entry, old and new, and goes on over outages: a broken stream is made anew, on the next address,
// from the entry after the last one. Tail asks the other members each second how far they are, and leaves a member that
// is silent or lacks their entries. What ends it:
//   - f returns an error, or ctx ends: that is its result.
//   - A node refuses: the request is wrong, the caller may not, or an entry is larger than this client takes.
//   - All nodes have purged the next entry: ErrOutOfRange. Tail never skips one.
//   - The group was recovered, and entries that f has got may be others now: ErrGenerationChanged. With a Position,
//     this includes the entries before it, and a ledger that was bootstrapped anew.
//   - No address could be reached in the first round, or none could read there. Once a node has taken the stream, be it that no entry
//     came, Tail goes on until one takes it again.
func (c *Client) Tail(ctx context.Context, o TailOptions, f func(*Entry) error) error {
	t := &tail{c: c, o: o, f: f, next: o.From}
	if err := t.begin(ctx); err != nil {
		return err
	}
	var first error // of all addresses, while none has answered
	for try := 0; ; try++ {
		n, err := t.nextNode()
		if err != nil {
			return err
		}
		progress, better, err := t.followWatched(ctx, n)
		switch {
		case t.fErr != nil:
			return t.fErr
		case ctx.Err() != nil:
			return ctx.Err()
		case progress:
			try, t.purged = 0, 0
		}
		if err == nil { // The tail moves to the leader.
			continue
		}
		if better != nil {
			t.leave(better, err)
			continue
		}
		if errors.Is(err, ErrOutOfRange) && t.purged < len(c.nodes.Known()) {
			t.purged++
			if err = c.findOlder(ctx, n, err); err == nil {
				continue
			}
		}
		c.turn(n)
		err = t.amongStrangers(n, err)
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
	reached       atomic.Int64 // next, for the goroutine that watches the node
	left          int          // nodes in a row that were left for being behind, without an entry in between
	connected     bool         // a node has taken the stream once
	wrongServices int          // addresses in a row where it is another service that answers
	purged        int          // nodes in a row that had purged the next entry
	leader        *group.Node  // the node for the next stream, if the tail moves to the leader

	begun      bool // next is an index of generation
	generation *Generation
	groupID    uint64          // as in Position
	unmet      int             // tries since a node of the ledger has last answered
	strangers  map[string]bool // the addresses that have shown another ledger in these tries
}

// nextNode returns the node for the next stream. A move to the leader concerns only this tail, because the client's
// other reads may be better off at a near follower.
func (t *tail) nextNode() (*group.Node, error) {
	if leader := t.leader; leader != nil {
		t.leader = nil
		return leader, nil
	}
	return t.c.readNode()
}

// leave goes on at a better node without a pause.
func (t *tail) leave(better *group.Node, why error) {
	t.connected = true
	t.c.turnTo(better)
	if t.o.OnRetry != nil {
		t.o.OnRetry(why, 0)
	}
}

// taken reports whether a node has taken a stream that ended with err, be it that no entry came: that it breaks, or that the node
// stops, says nothing against the request.
func taken(err error) bool {
	return !attempt.Answered(err) && !nodes.IsWrongService(err) || errdefs.ClassOf(err) == errdefs.Unavailable
}

// follow reads one stream; progress says whether an entry came. It returns no error if f has failed, or if the tail
// should go on at the leader.
func (t *tail) follow(ctx context.Context, n *group.Node) (progress bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := t.greet(ctx, n); err != nil {
		return false, err
	}
	stream, err := n.Ledger.Tail(ctx, &ledgerv1.TailRequest{
		Index: t.next, Consistency: t.o.Consistency, OmittedChannels: t.o.OmittedChannels,
	})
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
		if err := t.enter(resp.GetGroupId(), resp.GetGeneration()); err != nil {
			return progress, err
		}
		t.begun = true
		for _, e := range resp.GetEntries() {
			if e.GetIndex() != t.next {
				return progress, errdefs.New(errdefs.DataLoss, "TAIL_OUT_OF_STEP", "the node sent another entry than the next one").
					With("want", t.next).With("got", e.GetIndex()).With("address", n.Addr)
			}
			t.next++
			t.reached.Store(t.next)
			t.publish()
			progress = true
			if t.fErr = t.f(e); t.fErr != nil {
				return progress, nil
			}
		}
		if progress && t.next > resp.GetCommittedIndex() {
			if t.leader = t.c.leaderForTail(n); t.leader != nil {
				return progress, nil
			}
		}
	}
}
