package grpcx

import (
	"context"
	"reflect"
	"sync/atomic"

	"google.golang.org/grpc"
)

// gRPC tells a handler neither the size of a request before it is read, nor when an answer has left the process. The
// frames of a watched connection show both. All functions here need ServerOptions.WatchLateAnswers.

// openStream is what a watched connection knows of a call whose end it has not written.
type openStream struct {
	hasData     bool
	requestSize int64         // is known with hasData, and may be UnknownSize.
	dataBegins  chan struct{} // is nil unless a handler waits for hasData.
	ended       func()        // may be nil.
}

func (s openStream) end() {
	if s.ended != nil {
		s.ended()
	}
}

// noteData needs the lock.
func (c *watchedConn) noteData(f frame) {
	s, isOpen := c.open[f.stream]
	if !isOpen || s.hasData {
		return
	}
	if s.dataBegins != nil {
		close(s.dataBegins)
	}
	s.hasData, s.requestSize = true, f.messageSize
	c.open[f.stream] = s
}

// AwaitRequestSize returns the size of a call's request as soon as that begins to arrive. It returns UnknownSize if the
// call ends first, or if the client does not announce the size in the usual way.
func AwaitRequestSize(ctx context.Context) int64 {
	c, id := watchedConnOf(ctx), streamID(ctx)
	if c == nil {
		return UnknownSize
	}
	for {
		c.mu.Lock()
		s, isOpen := c.open[id]
		if isOpen && !s.hasData {
			s.dataBegins = make(chan struct{})
			c.open[id] = s
		}
		c.mu.Unlock()
		switch {
		case !isOpen:
			return UnknownSize
		case s.hasData:
			return s.requestSize
		}
		select {
		case <-s.dataBegins:
		case <-ctx.Done():
			return UnknownSize
		}
	}
}

// AfterWritten calls f once, when the process no longer holds any of a call's answer: its end is written, the client has
// reset the call, or the connection is closed. f must not block. A call can have one such function.
func AfterWritten(ctx context.Context, f func()) {
	if c := watchedConnOf(ctx); c == nil || !c.afterEnd(streamID(ctx), f) {
		f()
	}
}

// afterEnd reports false if the stream has ended already.
func (c *watchedConn) afterEnd(id uint32, f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, isOpen := c.open[id]
	if isOpen = isOpen && !c.closed; isOpen {
		s.ended = f
		c.open[id] = s
	}
	return isOpen
}

// idField is where a stream of gRPC has its id. Looking for the field would cost more than a microsecond for each call.
var idField atomic.Pointer[streamField]

type streamField struct {
	in    reflect.Type
	index []int
}

// streamID returns the HTTP/2 stream of a call, or 0. gRPC has no accessor for it, so the proxy's
// TestAnAnswerThatIsLateInTheBuffers fails when the field is renamed.
func streamID(ctx context.Context) uint32 {
	stream := reflect.Indirect(reflect.ValueOf(grpc.ServerTransportStreamFromContext(ctx)))
	if stream.Kind() != reflect.Struct {
		return 0
	}
	field := idField.Load()
	if field == nil || field.in != stream.Type() {
		found, _ := stream.Type().FieldByName("id") // Without an index, the result is the stream, which is no number.
		field = &streamField{stream.Type(), found.Index}
		idField.Store(field)
	}
	if id := stream.FieldByIndex(field.index); id.CanUint() {
		return uint32(id.Uint())
	}
	return 0
}
