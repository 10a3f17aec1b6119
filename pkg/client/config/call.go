package config

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// route is a connection for generated clients that picks the node, and repeats the call where that is allowed.
type route func(ctx context.Context, try call) error

// call is one try of a call on a node.
type call func(ctx context.Context, n *node, o ...grpc.CallOption) error

// Invoke implements grpc.ClientConnInterface.
func (r route) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return r(ctx, func(ctx context.Context, n *node, o ...grpc.CallOption) error {
		return n.conn.Invoke(ctx, method, req, resp, slices.Concat(opts, o)...)
	})
}

// NewStream refuses: a stream cannot be repeated on another node.
func (route) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// routes are the clients S of one service: for reads, for changes that are sent once, and for repeatable changes.
type routes[S any] struct{ read, once, again S }

func newRoutes[S any](c *Client, client func(grpc.ClientConnInterface) S) routes[S] {
	return routes[S]{
		read:  client(route(c.read)),
		once:  client(route(func(ctx context.Context, f call) error { return c.change(ctx, false, f) })),
		again: client(route(func(ctx context.Context, f call) error { return c.change(ctx, true, f) })),
	}
}

// change makes a change on the master. again says that it may be sent twice without harm.
func (c *Client) change(ctx context.Context, again bool, f call) error {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline() // bounded gave it one
	r := nodes.NewRetry(c.set, time.Until(deadline), c.o.OnRetry)
	defer r.TraceWait(ctx, nodes.WaitForMaster)
	n, err := c.set.known(ctx)
	if err != nil {
		n, err = r.Next(ctx, nil, err)
	}
	maybe := false
	var unconfirmed *errdefs.Error // the first answer of that kind
	for err == nil {
		var to peer.Peer
		err = c.try(ctx, again, func(ctx context.Context) error { return f(ctx, n, grpc.Peer(&to)) })
		if err == nil {
			c.set.Moved(n.addr)
			return nil
		}
		err = nodes.Explain(err, n.addr)
		if e := errdefs.As(err); errors.Is(err, ErrChangeNotConfirmed) {
			unconfirmed = cmp.Or(unconfirmed, e)
			if e.Meta["leads"] != "false" { // The node has waited in vain, and there is no other master to ask.
				return err
			}
		}
		verdict := attempt.Judge(err, attempt.HasLeft(&to))
		maybe = maybe || verdict == attempt.Unknown
		timedOut := again && ctx.Err() == nil && errdefs.ClassOf(err) == errdefs.DeadlineExceeded // of this try only
		if verdict == attempt.Unknown && !again && elsewhere(err) {
			c.set.Moved("") // The next call searches, as this master may stay silent.
		}
		if verdict == attempt.NotStored && !timedOut || verdict == attempt.Unknown && !again {
			break
		}
		n, err = r.Next(ctx, n, err)
	}
	if unconfirmed != nil {
		return afterUnconfirmed(unconfirmed, err)
	}
	if maybe && !again {
		return ErrOutcomeUnknown.Wrap(err)
	}
	return err
}

// These reasons say that a creation or a deletion has found its work done. A master confirms them as it does a change.
const reasonExists, reasonMissing = "ENTRY_EXISTS", "ENTRY_NOT_FOUND"

// afterUnconfirmed returns the error of a change that one master has left unconfirmed, and whose repeat has failed.
func afterUnconfirmed(first *errdefs.Error, repeat error) error {
	reason := errdefs.ReasonOf(repeat)
	if first.Meta["made"] != "true" && (reason == reasonExists || reason == reasonMissing) {
		return repeat
	}
	return first.With("repeat", cmp.Or(reason, "UNKNOWN"))
}

// isConfirmedByRepeat reports whether one master has made a change, and the next master has found it done.
func isConfirmedByRepeat(err error, reason string) bool {
	return errors.Is(err, ErrChangeNotConfirmed) && errdefs.As(err).Meta["repeat"] == reason
}

// try bounds one try where there may be another.
func (c *Client) try(ctx context.Context, again bool, f func(context.Context) error) error {
	if !again {
		return f(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, c.o.TryTimeout)
	defer cancel()
	return f(ctx)
}

// read asks the master, where there is one, and then one address after the other until one answers, be it with an error of its own.
func (c *Client) read(ctx context.Context, f call) error {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	var all error
	asked, addresses := "", c.set.Addresses()
	if !c.o.Local {
		var done bool
		if asked, done, all = c.readMaster(ctx, f); done {
			return all
		}
		addresses = *c.set.byAnswer.Load() // Each silent node would cost the time of a try.
	}
	for _, addr := range addresses {
		if addr == asked {
			continue
		}
		n, err := c.set.Get(addr)
		if err == nil {
			if err = c.ask(ctx, n, f); !elsewhere(err) {
				return err
			}
		}
		if asked != "" || c.o.Local { // else the search for a master has said it of all
			all = nodes.Join(all, err)
		}
	}
	return all
}

// readMaster asks the master, and searches once more if the known one has become a slave. Unless it is done, silent is
// the address that has not answered, if one was asked.
func (c *Client) readMaster(ctx context.Context, f call) (silent string, done bool, err error) {
	for range 2 {
		var n *node
		if n, err = c.set.known(ctx); err != nil {
			break
		}
		err = c.ask(grpcx.ForMaster(ctx), n, f)
		if !elsewhere(err) && errdefs.ReasonOf(err) != errdefs.ReasonNotMaster {
			return "", true, err
		}
		if c.set.Moved(""); elsewhere(err) {
			return n.addr, false, err
		}
	}
	return "", false, err
}

func (c *Client) ask(ctx context.Context, n *node, f call) error {
	return nodes.Explain(c.try(ctx, true, func(ctx context.Context) error { return f(ctx, n) }), n.addr)
}

// elsewhere reports whether another node may do better.
func elsewhere(err error) bool {
	class := errdefs.ClassOf(err)
	return err != nil && (nodes.IsWrongService(err) || class == errdefs.Unavailable || class == errdefs.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded))
}
