package grpcx

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// messageShare of the memory limit is for large requests, as much for large replies. Each takes several times its size: as it came, as it
	// is decoded, and what is made of it.
	messageShare = 8
	// windowShare of the limit may wait unread in a stream.
	windowShare = 1024
	leastWindow = 64 << 10
	// farWindow carries 5 MB/s over a round trip of 150 ms, although gRPC renews a window only by quarters.
	farWindow = 1 << 20
	// memoryWait is how long a call waits for its share.
	memoryWait = 3 * time.Second
	// stallTime is after what a message that its client does not send, or take, no longer keeps others waiting.
	stallTime = 2 * time.Second
)

// ErrNoMemory says that other messages have taken all memory that a server has for them.
var ErrNoMemory = errdefs.New(errdefs.ResourceExhausted, "SERVER_MEMORY_FULL", "too many large messages are under way").
	WithRetry(minBackoff).WithRemedy("try again; give the process more memory if this comes often")

// memory bounds the messages that a server holds at a time, where the process has a memory limit (GOMEMLIMIT). gRPC reads a
// request only when its handler asks for it: until then the sender is held back by the stream's window.
type memory struct {
	requests, replies *semaphore.Weighted
	largest           int64 // the largest message, bytes
}

// newMemory returns nil where there is no limit.
func newMemory(limit int64, maxMessage int) *memory {
	if limit == math.MaxInt64 {
		return nil
	}
	largest := int64(maxMessage)
	share := max(limit/messageShare, largest)
	return &memory{requests: semaphore.NewWeighted(share), replies: semaphore.NewWeighted(share), largest: largest}
}

// windowSize returns the flow control window of a stream, bytes.
func (o *ServerOptions) windowSize() int32 {
	least := int64(leastWindow)
	if o.FarStreams {
		least = farWindow
	}
	return int32(max(least, min(streamWindow, o.MemoryLimit/windowShare)))
}

// bound returns d with methods that wait for memory.
func (m *memory) bound(d *grpc.ServiceDesc, o *ServerOptions) *grpc.ServiceDesc {
	bounded := *d
	bounded.Methods = slices.Clone(d.Methods)
	for i := range bounded.Methods {
		method := &bounded.Methods[i]
		name := "/" + d.ServiceName + "/" + method.MethodName
		if slices.Contains(o.LargeRequests, name) {
			method.Handler = m.request(method.Handler)
		}
		if slices.Contains(o.LargeReplies, name) {
			method.Handler = m.reply(method.Handler)
		}
	}
	return &bounded
}

// request waits before the request is read, and holds its size until the call has ended.
func (m *memory) request(next grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, dec func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
		h, err := m.take(ctx, m.requests)
		if err != nil {
			return nil, err
		}
		defer h.end()
		return next(srv, ctx, func(req any) error {
			if err := dec(req); err != nil {
				return err
			}
			h.stalled.Stop()
			h.keep(m.sizeOf(req))
			return nil
		}, i)
	}
}

// reply waits before the call is carried out, and holds the reply's size until the client has it.
func (m *memory) reply(next grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, dec func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
		h, err := m.take(ctx, m.replies)
		if err != nil {
			return nil, err
		}
		resp, err := next(srv, ctx, dec, i)
		if err != nil {
			h.end()
			return nil, err
		}
		h.keep(m.sizeOf(resp))
		h.stalled.Reset(stallTime)
		context.AfterFunc(ctx, h.end) // it ends with the stream
		return resp, nil
	}
}

func (m *memory) sizeOf(msg any) int64 {
	if p, ok := msg.(proto.Message); ok {
		return min(m.largest, int64(proto.Size(p)))
	}
	return m.largest
}

// take waits for room for the largest message: how large one is shows when it is there. Its errors are for the client.
func (m *memory) take(ctx context.Context, of *semaphore.Weighted) (*hold, error) {
	if err := acquire(ctx, of, m.largest); err != nil {
		return nil, err
	}
	h := &hold{of: of}
	h.bytes.Store(m.largest)
	h.stalled = time.AfterFunc(stallTime, func() { h.keep(0) })
	return h, nil
}

// acquire waits for n bytes. Its error is for the client.
func acquire(ctx context.Context, of *semaphore.Weighted, n int64) error {
	if of.TryAcquire(n) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, memoryWait)
	defer cancel()
	if of.Acquire(ctx, n) != nil {
		return ToStatus(ErrNoMemory)
	}
	return nil
}

// hold is what a call has of the memory for messages.
type hold struct {
	of      *semaphore.Weighted
	bytes   atomic.Int64
	stalled *time.Timer // gives all back
}

// end gives all back. The hold may be nil.
func (h *hold) end() {
	if h != nil {
		h.stalled.Stop()
		h.keep(0)
	}
}

// keep gives back all but n bytes, if there are more.
func (h *hold) keep(n int64) {
	for {
		was := h.bytes.Load()
		if was <= n {
			return
		}
		if h.bytes.CompareAndSwap(was, n) {
			h.of.Release(was - n)
			return
		}
	}
}
