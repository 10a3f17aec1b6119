package grpcx

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/network"
)

// IsDirect reports whether calls to addr go to a server of the running program, without a connection.
func IsDirect(addr string) bool { return IsDirectIn(nil, addr) }

// IsDirectIn is IsDirect for the process that has the network n.
func IsDirectIn(n *network.Network, addr string) bool { return n.Servers().At(addr) != nil }

// errStopped ends the direct calls that outlast a server's drain, as a closed connection would.
var errStopped = status.Error(codes.Unavailable, "the server has stopped")

// direct is the side of a server that callers in its own process use. Unless a method is ServerOptions.Uncopied,
// its messages are encoded as for a connection, so both sides own what they hold.
type direct struct {
	servers    *network.Registry
	unary      grpc.UnaryServerInterceptor
	stream     grpc.StreamServerInterceptor
	observer   *observer
	maxMessage int
	methods    map[string]directMethod // by full name; complete before Serve
	addr       directAddr              // set before the first call
	work       chan func()             // to goroutines whose stacks have grown

	mu      sync.Mutex
	peer    *peer.Peer // nil unless the server takes calls
	running map[*directCall]struct{}
	idle    chan struct{} // closed when the server takes no calls, and no handler runs
}

// directAddr is the address by which callers name a server. Its host may be a name.
type directAddr string

func (directAddr) Network() string  { return "tcp" }
func (a directAddr) String() string { return string(a) }

// directMethod has one of the two handlers.
type directMethod struct {
	impl   any
	unary  grpc.MethodHandler
	stream grpc.StreamHandler
	// uncopied is set for a method of ServerOptions.Uncopied.
	uncopied bool
}

func newDirect(s *Server) *direct {
	return &direct{
		unary: chainUnary(s.unaryInterceptors()), stream: chainStream(s.streamInterceptors()),
		maxMessage: s.opts.MaxMessage, methods: map[string]directMethod{}, work: make(chan func()),
		running: map[*directCall]struct{}{}, idle: make(chan struct{}), servers: s.opts.Network.Servers(),
	}
}

// register notes the methods of a service that take one request. The others need a connection.
func (d *direct) register(desc *grpc.ServiceDesc, impl any, uncopied []string) {
	for _, m := range desc.Methods {
		name := "/" + desc.ServiceName + "/" + m.MethodName
		d.methods[name] = directMethod{impl: impl, unary: m.Handler, uncopied: slices.Contains(uncopied, name)}
	}
	for _, m := range desc.Streams {
		if !m.ClientStreams {
			d.methods["/"+desc.ServiceName+"/"+m.StreamName] = directMethod{impl: impl, stream: m.Handler}
		}
	}
}

// open takes calls to addr until close.
func (d *direct) open(addr string) {
	d.addr = directAddr(addr)
	d.peer = &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	d.servers.Add(addr, d)
}

// close leaves further calls to the connections, which refuse them.
func (d *direct) close(addr string) {
	d.servers.Remove(addr, d)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peer = nil
	if len(d.running) == 0 {
		close(d.idle)
	}
}

// cut ends the calls that still run.
func (d *direct) cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.running {
		c.cancel(errStopped)
	}
}

// beginDirect returns a call of a server of this process, or nil where the call needs the connection.
func beginDirect(ctx context.Context, cc *grpc.ClientConn, method string, from *directCaller) *directCall {
	d, ok := from.servers.At(strings.TrimPrefix(cc.Target(), passthrough)).(*direct)
	if !ok || ctx.Err() != nil || cc.GetState() == connectivity.Shutdown {
		return nil
	}
	m, ok := d.methods[method]
	if !ok {
		return nil
	}
	c := &directCall{server: d, caller: from, directMethod: m, method: method, replies: make(chan any, 1)}
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.peer = d.peer; c.peer == nil {
		return nil
	}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	d.running[c] = struct{}{}
	return c
}

func (d *direct) ended(c *directCall) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.running, c)
	if d.peer == nil && len(d.running) == 0 {
		close(d.idle)
	}
}

// spawn runs f beside the caller, which must be able to give up a handler that hangs in a disk.
func (d *direct) spawn(f func()) {
	select {
	case d.work <- f:
		return
	default:
	}
	go func() {
		GrowStack()
		for unused := time.NewTimer(time.Second); ; unused.Reset(time.Second) {
			f()
			select {
			case f = <-d.work:
			case <-unused.C:
				return
			case <-d.idle:
				return
			}
		}
	}()
}

// directCaller is the side of a Dialer.
type directCaller struct {
	servers    *network.Registry
	bearer     *bearer // nil: no credentials
	observer   *observer
	maxMessage int
}

func (from *directCaller) unary(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	c := beginDirect(ctx, cc, method, from)
	switch arrived := headerWatcher(opts); {
	case c != nil:
		c.onHeader = arrived
	case arrived != nil:
		return invokeWatched(ctx, method, req, reply, cc, arrived, opts)
	default:
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	if err := c.start(req, opts); err != nil {
		return err
	}
	return c.finish(c.receive(reply))
}

func (from *directCaller) stream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if c := beginDirect(ctx, cc, method, from); c != nil {
		return &directClientStream{directCall: c, opts: opts}, nil
	}
	return open(ctx, desc, cc, method, opts...)
}

// arrived turns a caller's context into a handler's.
func (c *directCall) arrived(ctx context.Context) context.Context {
	md, sent := metadata.FromOutgoingContext(ctx)
	ctx = metadata.NewIncomingContext(ctx, c.caller.bearer.add(md))
	if sent {
		ctx = metadata.NewOutgoingContext(ctx, nil)
	}
	return grpc.NewContextWithServerTransportStream(peer.NewContext(ctx, c.peer), c)
}

func chainUnary(all []grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	if len(all) == 1 {
		return all[0]
	}
	rest := chainUnary(all[1:])
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		return all[0](ctx, req, info, func(ctx context.Context, req any) (any, error) { return rest(ctx, req, info, next) })
	}
}

func chainStream(all []grpc.StreamServerInterceptor) grpc.StreamServerInterceptor {
	if len(all) == 1 {
		return all[0]
	}
	rest := chainStream(all[1:])
	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		return all[0](srv, ss, info, func(srv any, ss grpc.ServerStream) error { return rest(srv, ss, info, next) })
	}
}
