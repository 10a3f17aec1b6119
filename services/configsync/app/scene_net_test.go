package app

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

var errNet = errdefs.New(errdefs.Unavailable, "UNREACHABLE", "the network of the test")

// latency is how long a call or its answer is under way.
const latency = 10 * time.Millisecond

// simNet carries calls between the nodes of a world.
type simNet struct {
	w       *world
	deaf    [3]atomic.Bool // the node cannot be polled, while its own calls work
	noWatch atomic.Bool    // watch streams fail, so slaves fall behind

	mu      sync.Mutex
	silent  [3][3]bool // messages are lost without an error
	streams map[*simStream]bool
}

// simStream is one that is open.
type simStream struct {
	from, to int
	cancel   context.CancelCauseFunc
}

// sever ends the streams that dead says so of.
func (n *simNet) sever(dead func(from, to int) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.streams {
		if dead(s.from, s.to) {
			s.cancel(errNet)
		}
	}
}

// pass waits as long as a message takes, and returns the process that gets it.
func (n *simNet) pass(ctx context.Context, from, to int) (*simParts, error) {
	if !backoff.Sleep(ctx, latency) {
		return nil, ctx.Err()
	}
	n.mu.Lock()
	silent := n.silent[from][to]
	n.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	receiver := n.w.nodes[to].parts()
	if receiver == nil || n.w.nodes[from].parts() == nil {
		return nil, errNet
	}
	return receiver, nil
}

// simClient is how node from sees node to.
type simClient struct {
	net      *simNet
	from, to int
}

func (c *simClient) Check(
	ctx context.Context, req *configsyncv1.CheckRequest, _ ...grpc.CallOption,
) (*configsyncv1.CheckResponse, error) {
	service, err := c.net.pass(ctx, c.from, c.to)
	if err != nil {
		return nil, err
	}
	if c.net.deaf[c.to].Load() {
		return nil, errNet
	}
	resp, err := service.sync.Check(ctx, req)
	if err == nil {
		_, err = c.net.pass(ctx, c.to, c.from)
	}
	return resp, err
}

func (c *simClient) Fetch(
	ctx context.Context, req *configsyncv1.FetchRequest, _ ...grpc.CallOption,
) (grpc.ServerStreamingClient[configsyncv1.FetchResponse], error) {
	return open(ctx, c, func(n *simParts, s grpc.ServerStreamingServer[configsyncv1.FetchResponse]) error {
		return n.sync.Fetch(req, s)
	})
}

func (c *simClient) Watch(
	ctx context.Context, req *configsyncv1.WatchRequest, _ ...grpc.CallOption,
) (grpc.ServerStreamingClient[configsyncv1.WatchResponse], error) {
	if c.net.noWatch.Load() {
		return nil, errNet
	}
	return open(ctx, c, func(n *simParts, s grpc.ServerStreamingServer[configsyncv1.WatchResponse]) error {
		return n.sync.Watch(req, s)
	})
}

// open runs a handler of the other node behind a stream.
func open[T any](
	ctx context.Context, c *simClient, handler func(*simParts, grpc.ServerStreamingServer[T]) error,
) (*simReceiver[T], error) {
	service, err := c.net.pass(ctx, c.from, c.to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	st := &simStream{c.from, c.to, cancel}
	c.net.mu.Lock()
	c.net.streams[st] = true
	c.net.mu.Unlock()
	out := make(chan *T)
	go func() {
		defer close(out)
		err = handler(service, &simSender[T]{ctx: ctx, out: out})
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		delete(c.net.streams, st)
	}()
	return &simReceiver[T]{next: func() (*T, error) {
		select {
		case m, ok := <-out:
			switch {
			case context.Cause(ctx) != nil:
				return nil, context.Cause(ctx)
			case ok:
				return m, nil
			case err != nil:
				return nil, err
			}
			return nil, io.EOF
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}}, nil
}

// simSender is the server's side of a stream.
type simSender[T any] struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // the stream's own
	out chan<- *T
}

func (s *simSender[T]) Context() context.Context { return s.ctx }

func (s *simSender[T]) Send(m *T) error {
	select {
	case s.out <- m:
		return nil
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
}

// simReceiver is the client's side.
type simReceiver[T any] struct {
	grpc.ClientStream
	next func() (*T, error)
}

func (r *simReceiver[T]) Recv() (*T, error) { return r.next() }
