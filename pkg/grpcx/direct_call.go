package grpcx

import (
	"cmp"
	"context"
	"errors"
	"io"
	"reflect"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// directCall is one request with its replies, within the process.
type directCall struct {
	directMethod
	server *direct
	caller *directCaller
	method string
	peer   *peer.Peer
	// onHeader is the caller's OnHeader, or nil.
	onHeader func()

	ctx      context.Context //nolint:containedctx // of the call; it ends when the caller has its result
	cancel   context.CancelCauseFunc
	observed observation // the caller's; it is ended once

	replies chan any   // results of pack
	mu      sync.Mutex // guards sending to replies, and the following
	closed  bool
	result  error // of the handler; io.EOF for nil. The caller reads it when replies is closed.
}

// pack returns a message as it goes to the other side.
func (c *directCall) pack(m any) (any, error) {
	if c.uncopied {
		return m, nil
	}
	b, err := proto.Marshal(m.(proto.Message)) //nolint:errcheck // of generated code
	switch limit := min(c.server.maxMessage, c.caller.maxMessage); {
	case err != nil:
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	case len(b) > limit:
		return nil, status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", len(b), limit)
	}
	return b, nil
}

// unpack makes m the message that was packed. An uncopied method's message is moved: the sender must be done with it.
func unpack(packed, m any) error {
	if u, ok := m.(*undecoded); ok { // a request from this process is not counted
		m = u.request
	}
	b, encoded := packed.([]byte)
	if !encoded {
		reflect.ValueOf(m).Elem().Set(reflect.ValueOf(packed).Elem())
	} else if err := proto.Unmarshal(b, m.(proto.Message)); err != nil { //nolint:errcheck // of generated code
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// start hands the request to its handler. After an error nothing has left, and the call has ended.
func (c *directCall) start(req any, opts []grpc.CallOption) error {
	to := destination{c.server.addr, c.method}
	ctx, observed := c.caller.observer.begin(c.ctx, to)
	c.observed = observed
	request, err := c.pack(req)
	if err != nil {
		c.server.ended(c)
		return c.finish(err)
	}
	for _, o := range opts {
		if p, ok := o.(grpc.PeerCallOption); ok {
			*p.PeerAddr = *c.peer // tells the caller of a put that it may have been carried out
		}
	}
	c.server.spawn(func() {
		defer c.server.ended(c)
		ctx, observed := c.server.observer.begin(c.arrived(ctx), to)
		err := c.handle(ctx, request)
		observed.end(err)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closed, c.result = true, cmp.Or(err, io.EOF)
		close(c.replies)
	})
	return nil
}

func (c *directCall) handle(ctx context.Context, request any) error {
	if c.stream != nil {
		info := &grpc.StreamServerInfo{FullMethod: c.method, IsServerStream: true}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // frees a handler that was cut while it sends
		return c.server.stream(c.impl, &directServerStream{call: c, ctx: ctx, request: request}, info, c.stream)
	}
	read, intercept := func(m any) error { return unpack(request, m) }, c.server.unary
	if c.uncopied { // the request is not moved, as a caller that has given up may send it to another node
		read = func(any) error { return nil }
		intercept = func(ctx context.Context, _ any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return c.server.unary(ctx, request, info, next)
		}
	}
	reply, err := c.unary(c.impl, ctx, read, intercept)
	if err != nil {
		return err
	}
	return c.send(ctx, reply)
}

func (c *directCall) send(ctx context.Context, reply any) error {
	packed, err := c.pack(reply)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errStopped
	}
	select {
	case c.replies <- packed:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

func (c *directCall) receive(reply any) error {
	select {
	case packed, ok := <-c.replies:
		if ok {
			return unpack(packed, reply)
		}
		if c.ctx.Err() == nil { // else the handler's error is only an echo
			return c.result
		}
	case <-c.ctx.Done():
	}
	if errors.Is(context.Cause(c.ctx), errStopped) {
		return errStopped
	}
	return status.FromContextError(c.ctx.Err()).Err()
}

// finish ends the call on the caller's side, and returns err.
func (c *directCall) finish(err error) error {
	c.cancel(nil)
	if errors.Is(err, io.EOF) {
		c.observed.end(nil)
	} else {
		c.observed.end(err)
	}
	return err
}

// directClientStream is the caller's end of a stream of replies.
type directClientStream struct {
	*directCall
	opts      []grpc.CallOption
	abandoned func() bool // stops the wait for a caller that ends the context and reads no more
	err       error
}

func (s *directClientStream) SendMsg(req any) error {
	if s.err = s.start(req, s.opts); s.err == nil {
		s.abandoned = context.AfterFunc(s.ctx, func() { s.observed.end(status.FromContextError(s.ctx.Err()).Err()) })
	}
	return s.err
}

func (s *directClientStream) RecvMsg(reply any) error {
	if s.err == nil {
		if s.err = s.receive(reply); s.err != nil && s.abandoned() {
			return s.finish(s.err)
		}
	}
	return s.err
}

func (s *directClientStream) Context() context.Context   { return s.ctx }
func (*directClientStream) CloseSend() error             { return nil }
func (*directClientStream) Header() (metadata.MD, error) { return metadata.MD{}, nil }
func (*directClientStream) Trailer() metadata.MD         { return nil }

// directServerStream is the handler's end.
type directServerStream struct {
	call    *directCall
	ctx     context.Context //nolint:containedctx // a stream has one
	request any
}

func (s *directServerStream) Context() context.Context   { return s.ctx }
func (s *directServerStream) RecvMsg(req any) error      { return unpack(s.request, req) }
func (s *directServerStream) SendMsg(reply any) error    { return s.call.send(s.ctx, reply) }
func (*directServerStream) SetHeader(metadata.MD) error  { return nil }
func (*directServerStream) SendHeader(metadata.MD) error { return nil }
func (*directServerStream) SetTrailer(metadata.MD)       {}
