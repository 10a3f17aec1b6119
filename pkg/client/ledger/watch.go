package ledger

import (
	"context"
	"slices"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	// watchEvery is how often a tail asks the other members how far they are, and how long its own member may lack an
	// entry that they have.
	watchEvery = time.Second
	// mostDoublings bounds how often watchEvery is doubled for a tail that leaves one member after the other in vain.
	mostDoublings = 4
)

var errLeft = errdefs.New(errdefs.Unavailable, "MEMBER_BEHIND",
	"the node is silent or lacks entries that another member has")

// watch waits until the tail should leave n, and returns the member to go on with. It returns nil when ctx ends.
// Only another member that has more is a reason to leave. So an idle log, a group without a majority and a slow reader
// are none.
func (t *tail) watch(ctx context.Context, n *group.Node, every time.Duration) *group.Node {
	ctx = tracing.Untraced(ctx)
	for backoff.Sleep(ctx, every/10) { // The pause spares a short tail the questions.
		began := time.Now()
		best, committed := t.c.furthest(ctx, n, t.reached.Load(), every)
		if !backoff.Sleep(ctx, every-time.Since(began)) {
			break
		}
		if best == nil || t.reached.Load() > committed {
			continue
		}
		if !t.c.has(ctx, n, committed, every) && t.reached.Load() <= committed && ctx.Err() == nil {
			return best
		}
	}
	return nil
}

// furthest asks all members but one for their bounds. It returns the one with the highest commit index, and that index.
// If next is not negative, only members that have the entry of this index count.
func (c *Client) furthest(
	ctx context.Context, but *group.Node, next int64, limit time.Duration,
) (best *group.Node, committed int64) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	others := c.others(but)
	bounds := make([]*Bounds, len(others))
	c.each(ctx, others, func(ctx context.Context, i int, n *group.Node) {
		bounds[i], _ = n.Ledger.GetBounds(ctx, &ledgerv1.GetBoundsRequest{Consistency: Local}) // or it is of no help
	})
	committed = max(next, 0) - 1
	for i, b := range bounds {
		if b != nil && b.GetCommittedIndex() > committed && (next < 0 || b.GetFirstIndex() <= next) {
			best, committed = others[i], b.GetCommittedIndex()
		}
	}
	return best, committed
}

// has reports whether a member answers, and has committed the entry of an index.
func (c *Client) has(ctx context.Context, n *group.Node, index int64, limit time.Duration) bool {
	ask := func(at ledgerv1.LedgerServiceClient, limit time.Duration) (*Bounds, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		b, err := at.GetBounds(ctx, &ledgerv1.GetBoundsRequest{Consistency: Local})
		return b, grpcx.FromStatus(err)
	}
	b, err := ask(n.Ledger, limit/2)
	if errdefs.ClassOf(err) == errdefs.DeadlineExceeded {
		// On a thin link the answer waits behind the entries that are under way, but not on a connection of its own.
		conn, dialErr := c.dialer.Dial(n.Addr)
		if dialErr != nil {
			return false
		}
		defer func() { _ = conn.Close() }()
		b, err = ask(ledgerv1.NewLedgerServiceClient(conn), limit)
	}
	return err == nil && b.GetCommittedIndex() >= index || errdefs.ClassOf(err) == errdefs.ResourceExhausted
}

// turnTo has reads go to a member.
func (c *Client) turnTo(n *group.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reader = max(0, slices.Index(c.nodes.Known(), n.Addr))
}

// leaderForTail returns the leader if a tail should leave a follower for it, and otherwise nil. A client that has just
// appended probably waits for its own entries, and a follower learns of their commit about a millisecond later.
func (c *Client) leaderForTail(from *group.Node) *group.Node {
	const justNow = 100 * time.Millisecond
	appended := time.Duration(c.appended.Load())
	if appended == 0 || time.Since(c.dialed)-appended > justNow {
		return nil
	}
	leader, err := c.nodes.Guess()
	if err != nil || leader == from || !slices.Contains(c.nodes.Known(), leader.Addr) {
		return nil
	}
	return leader
}

// followWatched is follow, but it leaves a member that keeps entries from the tail. better is then the next member.
func (t *tail) followWatched(ctx context.Context, n *group.Node) (progress bool, better *group.Node, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t.reached.Store(t.next)
	every := watchEvery << min(max(t.left-1, 0), mostDoublings)
	found := make(chan *group.Node, 1)
	go func() {
		defer cancel()
		found <- t.watch(ctx, n, every)
	}()
	progress, err = t.follow(ctx, n)
	cancel()
	if progress {
		t.left = 0
	}
	if better = <-found; better == nil || errdefs.ClassOf(err) != errdefs.Canceled {
		return progress, nil, err
	}
	t.left++
	return progress, better, errLeft.With("address", n.Addr)
}
