package ledger

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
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
		c.turnFrom(ctx, n, err)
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

// turnFrom goes on to another node after a read has failed. After a node that has cost a whole try, that is the one
// that is furthest, because the next in turn may be as sick.
func (c *Client) turnFrom(ctx context.Context, from *group.Node, err error) {
	c.turn(from)
	if errdefs.ClassOf(err) != errdefs.DeadlineExceeded || len(c.nodes.Known()) < 3 {
		return
	}
	if best, _ := c.furthest(ctx, from, -1, min(canvassTime, c.o.TryTimeout/4)); best != nil {
		c.turnTo(best)
	}
}

// turn goes on to the next address, unless another call has done so.
func (c *Client) turn(from *group.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if all := c.nodes.Known(); all[c.reader%len(all)] == from.Addr {
		c.reader = (c.reader%len(all) + 1) % len(all)
	}
}
