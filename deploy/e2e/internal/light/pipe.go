package light

import (
	"context"
	"net"
	"sync"
	"time"
)

const (
	dialTimeout = 10 * time.Second
	// largeBody is the size from which a body is written from the caller's memory instead of a copy.
	largeBody = 64 << 10
)

// pipe is one TCP connection. Its callers never wait: a goroutine writes all that they have queued meanwhile.
type pipe struct {
	ctx  context.Context //nolint:containedctx // the life of the connection
	end  context.CancelFunc
	wake chan struct{}

	mu     sync.Mutex
	queued net.Buffers // comes before tail
	tail   []byte
}

func newPipe(ctx context.Context) *pipe {
	p := &pipe{wake: make(chan struct{}, 1)}
	p.ctx, p.end = context.WithCancel(ctx)
	return p
}

// queue adds a frame: the bytes that head appends, and then the body. A large body must not change afterwards.
func (p *pipe) queue(head func([]byte) []byte, body []byte) {
	p.mu.Lock()
	p.tail = head(p.tail)
	if len(body) < largeBody {
		p.tail = append(p.tail, body...)
	} else {
		p.queued, p.tail = append(p.queued, p.tail, body), nil
	}
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run connects and calls read. It returns why the connection has ended.
func (p *pipe) run(addr string, read func(net.Conn) error) error {
	defer p.end()
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(p.ctx, "tcp", addr)
	if err != nil {
		return err
	}
	context.AfterFunc(p.ctx, func() { _ = conn.Close() }) // read reports the end
	go p.write(conn)
	return read(conn)
}

func (p *pipe) write(conn net.Conn) {
	defer p.end()
	var spare []byte
	for {
		select {
		case <-p.wake:
		case <-p.ctx.Done():
			return
		}
		p.mu.Lock()
		all, tail := p.queued, p.tail
		p.queued, p.tail = nil, spare[:0]
		p.mu.Unlock()
		if len(tail) > 0 {
			all = append(all, tail)
		}
		if _, err := all.WriteTo(conn); err != nil {
			return
		}
		spare = tail
	}
}
