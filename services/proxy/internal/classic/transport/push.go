package transport

import (
	"context"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Push sends a one-way request to the client, and reports false if the client has stopped reading.
func (c *Conn) Push(code int32, fields map[string]string, body []byte) (sent bool) {
	_, sent = c.request(code, fields, body, nil)
	return sent
}

// Ask sends a request to the client, and waits for its answer until the connection or ctx ends.
func (c *Conn) Ask(ctx context.Context, question Frame) (_ Frame, answered bool) {
	answers := make(chan Frame, 1)
	if opaque, sent := c.request(question.Code, question.Fields, question.Body, answers); sent {
		defer c.DeliverAnswer(Frame{Command: &frame.Command{Opaque: opaque}}) // removes the pending entry
		select {
		case a := <-answers:
			return a, true
		case <-c.closed:
		case <-ctx.Done():
		}
	}
	return Frame{}, false
}

// request sends a request to the client, unless the client has stopped reading. If to is nil, it is one-way.
func (c *Conn) request(code int32, fields map[string]string, body []byte, to chan Frame) (opaque int32, sent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.takesMoreAnswers() || syncx.IsClosed(c.closed) {
		return 0, false
	}
	c.lastOpaque++
	header := &frame.Command{
		Encoding: c.headerEncoding, Code: code, Opaque: c.lastOpaque, Fields: fields, Flag: frame.FlagOneWay,
	}
	if to != nil {
		header.Flag = 0
		if c.awaitedClientAnswers == nil {
			c.awaitedClientAnswers = map[int32]chan Frame{}
		}
		c.awaitedClientAnswers[c.lastOpaque] = to
	}
	if c.queueFrameLocked(header, body) {
		go c.write()
	}
	return c.lastOpaque, true
}

// DeliverAnswer passes a client's answer to the goroutine that waits for it, and frees the memory of its frame.
func (c *Conn) DeliverAnswer(a Frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to := c.awaitedClientAnswers[a.Opaque]; to != nil {
		delete(c.awaitedClientAnswers, a.Opaque)
		to <- a
	}
	c.forceChargeMemory(-a.cost)
}
