package apps

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// Codes of requests.
const (
	pullMessage      = 11
	queryOffset      = 14
	updateOffset     = 15
	maxOffset        = 30
	heartbeat        = 34
	sendBack         = 36
	endTransaction   = 37
	checkTransaction = 39
	getRoute         = 105
	sendMessage      = 310
)

// Codes of answers.
const (
	success         = 0
	pullNotFound    = 19
	pullRetry       = 20
	pullOffsetMoved = 21
	queryNotFound   = 22
	goAway          = 1500
)

// javaVersion is the ordinal of RocketMQ 5.3.3.
const javaVersion = 479

type fields = map[string]string

// packet is a request or an answer.
type packet struct {
	*frame.Command
	body []byte
}

func (p packet) refusal() error { return fmt.Errorf("code %d: %s", p.Code, p.Remark) }

// classicConn carries several requests at a time.
type classicConn struct {
	net.Conn
	broken chan struct{} // is closed when no further answer can come

	mu      sync.Mutex // guards the following
	opaque  int32
	waiting map[int32]chan packet
}

// read hands answers to their callers, and the proxy's requests to serve, until the connection ends.
func (c *classicConn) read(serve func(*classicConn, packet)) {
	defer close(c.broken)
	defer c.close()
	for in := bufio.NewReader(c); ; {
		header, size, err := remoting.ReadHeader(in, frame.DefaultMaxFrame)
		if err != nil {
			return
		}
		p := packet{header, make([]byte, size)}
		if _, err := io.ReadFull(in, p.body); err != nil {
			return
		}
		if !p.Response() {
			serve(c, p)
			continue
		}
		c.mu.Lock()
		if answer := c.waiting[p.Opaque]; answer != nil {
			answer <- p
			delete(c.waiting, p.Opaque)
		}
		c.mu.Unlock()
	}
}

func (c *classicConn) close() { _ = c.Close() } // a simulated connection closes without an error

func (c *classicConn) isBroken() bool {
	select {
	case <-c.broken:
		return true
	default:
		return false
	}
}

// write sends a request, whose answer goes to the channel. Without one, the request is one-way.
func (c *classicConn) write(code int32, f fields, body []byte, answer chan packet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opaque++
	header := &frame.Command{Code: code, Language: frame.Java, Version: javaVersion, Opaque: c.opaque, Fields: f}
	if answer == nil {
		header.Flag = frame.FlagOneWay
	} else {
		c.waiting[c.opaque] = answer
	}
	if _, err := c.Write(append(frame.Append(nil, header, len(body)), body...)); err != nil {
		c.close()
	}
}

// call waits for the answer. Like the Java client, it closes the connection after a timeout and after GO_AWAY.
func (c *classicConn) call(ctx context.Context, code int32, f fields, body []byte) (packet, error) {
	answer := make(chan packet, 1)
	c.write(code, f, body, answer)
	var err error
	select {
	case p := <-answer:
		if p.Code != goAway {
			return p, nil
		}
		err = p.refusal()
	case <-c.broken:
		err = net.ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	c.close()
	<-c.broken
	return packet{}, fmt.Errorf("at %s: %w", c.RemoteAddr(), err)
}
