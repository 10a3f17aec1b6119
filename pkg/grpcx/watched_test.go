package grpcx

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// scriptedConn is a client whose bytes and errors a test dictates.
type scriptedConn struct {
	net.Conn
	pending           bytes.Buffer
	readErr, writeErr error
	lastAck           atomic.Pointer[time.Time] // set while TCP tries in vain
	closed            atomic.Bool
}

func (c *scriptedConn) Read(b []byte) (int, error) {
	if c.pending.Len() == 0 {
		return 0, c.readErr
	}
	return c.pending.Read(b)
}

func (c *scriptedConn) Write(b []byte) (int, error) { return len(b), c.writeErr }
func (c *scriptedConn) Close() error                { c.closed.Store(true); return nil }

func (c *scriptedConn) UnansweredTime() time.Duration {
	if at := c.lastAck.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

// exchange is a watched connection with one answer, on stream 3.
type exchange struct {
	t      *testing.T
	peer   *scriptedConn
	conn   *watchedConn
	answer *Answer
	lost   string
}

func (x *exchange) comes(write func(*http2.Framer) error) {
	if err := write(http2.NewFramer(&x.peer.pending, nil)); err != nil {
		x.t.Fatal(err)
	}
	_, _ = x.conn.Read(make([]byte, 1<<10))
}

func (x *exchange) call(stream uint32) {
	x.comes(func(f *http2.Framer) error { return f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream}) })
}

func (x *exchange) finish(streams ...uint32) {
	for _, stream := range streams {
		_ = http2.NewFramer(x.conn, nil).WriteHeaders(http2.HeadersFrameParam{StreamID: stream, EndStream: true})
	}
}

func (x *exchange) reset(after time.Duration, code http2.ErrCode) {
	<-time.After(after)
	x.comes(func(f *http2.Framer) error { return f.WriteRSTStream(3, code) })
}

func (x *exchange) end(err error) {
	x.peer.readErr = err
	_, _ = x.conn.Read(make([]byte, 1))
	_ = x.conn.Close()
}

// wait lets time pass, and does what gRPC does if the connection is given up meanwhile.
func (x *exchange) wait(d time.Duration) {
	<-time.After(d)
	if synctest.Wait(); x.peer.closed.Load() {
		x.end(net.ErrClosed)
	}
}

const answerDeadline = 8 * time.Second

// In each scene, the calls 1 and 3 were opened a second ago.
var answerFates = map[string]struct {
	play               func(x *exchange)
	lost               string
	interrupted, stays bool
}{
	"closed after its calls":        {play: func(x *exchange) { x.finish(1, 3); x.end(io.EOF) }},
	"closed to cancel a later call": {play: func(x *exchange) { x.finish(1, 3); x.call(5); x.end(io.EOF) }},
	"reset after GOAWAY": {play: func(x *exchange) {
		x.finish(1, 3)
		x.comes(func(f *http2.Framer) error { return f.WriteGoAway(0, http2.ErrCodeNo, nil) })
		x.end(syscall.ECONNRESET)
	}},
	"reset":                     {interrupted: true, play: func(x *exchange) { x.finish(1, 3); x.end(syscall.ECONNRESET) }},
	"closed with an older call": {interrupted: true, play: func(x *exchange) { x.finish(3); x.end(io.EOF) }},
	"closed in the answer":      {lost: "lost", interrupted: true, play: func(x *exchange) { x.finish(1); x.end(io.EOF) }},
	"the last write fails": {interrupted: true, play: func(x *exchange) {
		x.peer.writeErr = syscall.EPIPE
		x.finish(1, 3)
		x.end(io.EOF)
	}},
	"reset long after the deadline": {play: func(x *exchange) {
		x.finish(3)
		x.wait(answerDeadline + watchBeyond + time.Second)
		x.call(5)
		x.end(syscall.ECONNRESET)
	}},
	"cancelled at the deadline": {
		lost: "late", stays: true, play: func(x *exchange) { x.finish(3); x.reset(answerDeadline, http2.ErrCodeCancel) },
	},
	"cancelled at once": {stays: true, play: func(x *exchange) { x.finish(3); x.reset(0, http2.ErrCodeCancel) }},
	"ended without an error after a job": {
		stays: true, play: func(x *exchange) { x.finish(3); x.reset(time.Minute, http2.ErrCodeNo) },
	},
	"busy for an hour": {stays: true, play: func(x *exchange) { x.finish(3); x.wait(time.Hour) }},
	"vanished before the answer": {lost: "lost", interrupted: true, play: func(x *exchange) {
		x.peer.lastAck.Store(new(time.Now().Add(-time.Second)))
		x.finish(3)
		x.wait(vanishedAfter)
	}},
	"vanished after the answer": {interrupted: true, play: func(x *exchange) {
		x.finish(3)
		x.peer.lastAck.Store(new(time.Now()))
		x.wait(vanishedAfter)
	}},
}

func TestWhatCountsAsEvidenceOfALostAnswer(t *testing.T) {
	for name, c := range answerFates {
		synctest.Test(t, func(t *testing.T) {
			x := newExchange(t)
			x.wait(time.Second)
			x.answer = &Answer{conn: x.conn, stream: 3, written: time.Now(), deadline: time.Now().Add(answerDeadline)}
			x.answer.lost = func(late bool) { x.lost += map[bool]string{false: "lost", true: "late"}[late] }
			x.conn.watch(x.answer)
			c.play(x)
			if x.lost != c.lost || x.answer.Interrupted() != c.interrupted || x.peer.closed.Load() == c.stays {
				t.Errorf("%s: evidence %q, interrupted %v, closed %v", name, x.lost, x.answer.Interrupted(), x.peer.closed.Load())
			}
		})
	}
}

func newExchange(t *testing.T) *exchange {
	t.Helper()
	x := &exchange{t: t, peer: &scriptedConn{}}
	x.conn = newWatchedConn(x.peer, x.peer, nil)
	t.Cleanup(func() { _ = x.conn.Close() })
	x.peer.pending.WriteString(http2.ClientPreface)
	x.call(1)
	x.call(3)
	return x
}

func TestAnAnswerIsHeldUntilItsStreamEnds(t *testing.T) {
	for name, end := range map[string]func(*exchange){
		"written": func(x *exchange) { x.finish(3) },
		"reset":   func(x *exchange) { x.reset(0, http2.ErrCodeCancel) },
		"closed":  func(x *exchange) { x.end(io.EOF) },
	} {
		x, ended := newExchange(t), 0
		isOpen := x.conn.afterEnd(3, func() { ended++ })
		x.finish(1)
		before := ended
		end(x)
		end(x)
		if !isOpen || before != 0 || ended != 1 || x.conn.afterEnd(3, nil) {
			t.Errorf("%s: the answer has ended %d times before, and %d times afterwards", name, before, ended)
		}
	}
}

func TestTheFirstDataOfAStreamAnnouncesItsRequest(t *testing.T) {
	for name, c := range map[string]struct {
		data, padding string
		want          int64
	}{
		"plain":      {"\x00\x00\x40\x00\x01 and a part of the request", "", 4<<20 + 1},
		"compressed": {"\x01\x00\x00\x00\x01x", "", UnknownSize},
		"split":      {"\x00\x00", "", UnknownSize},
		"padded":     {"\x00\x00\x00\x00\x01x", "\x00\x00", UnknownSize},
	} {
		x, padding := newExchange(t), []byte(nil)
		if c.padding != "" {
			padding = []byte(c.padding)
		}
		x.comes(func(f *http2.Framer) error { return f.WriteDataPadded(3, false, []byte(c.data), padding) })
		x.comes(func(f *http2.Framer) error { return f.WriteData(3, true, []byte("\x00\x00\x00\x00\x07")) })
		if got := x.conn.open[3]; got.requestSize != c.want || !got.hasData || x.conn.open[1].hasData {
			t.Errorf("%s: the request has %d bytes", name, got.requestSize)
		}
	}
}
