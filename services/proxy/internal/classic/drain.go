package classic

import (
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// This file moves the clients of a stopping proxy to another one without failing a send.
//
// A client that knows GO_AWAY gets that, and repeats its request on a new connection. Other producers, and one-way
// sends, are served on. Their connection is ended right after a send, when the next is furthest away, and is read until
// the client closes it: a one-way send that was under way is still stored.

const (
	// moveTime is how long a producer's connection is kept for GO_AWAY, and for a good moment to end it.
	moveTime = 500 * time.Millisecond
	// lastWriteTime is what the last answers get to leave, and the client to close the connection.
	lastWriteTime = 500 * time.Millisecond
)

// Versions of the Java client (RocketMQ: MQVersion).
const (
	firstWithVIP    = 137 // 3.5.8
	firstJava4      = 233 // 4.1.0; lower numbers are of other clients that call themselves Java
	firstWithoutVIP = 315 // 4.5.1
	firstGoAway     = 477 // 5.3.2
)

// The Java client 4 does not notice that the server has closed its connection: requests that it was just writing would
// run into their timeout. After a frame of this impossible length it closes the connection itself, and repeats them.
// It is slower at that than at a plain close, so a client that only sends one-way is spared the frame.
const brokenFrame = "\x7f\xff\xff\xff"

var errGoAway = errors.New("the proxy is stopping; connect again")

// leaving is what drain must know of a connection. The connection's lock guards it.
type leaving struct {
	version  int32 // of a Java client, else 0
	produces bool  // it has sent messages
	waits    bool  // it has sent some for whose answer it waited
	owed     int   // requests that are running and will be answered
	sentAway bool  // it has got GO_AWAY
	seeking  bool  // the next send that leaves nothing owed sets ending
	ending   bool  // requests that want an answer are dropped: the client repeats them on its next connection
	mute     bool  // nothing more is written
}

// admit reports whether a request is worked on, and refuses it where a stopping proxy does. It needs the lock.
func (c *conn) admit(k *RequestType, r *Request) bool {
	l := &c.leaving
	l.produces = l.produces || r.sends()
	if r.Language == frame.Java {
		l.version = r.Version
	}
	switch {
	case !syncx.IsClosed(c.s.stopping) || k.inOrder:
	case l.ending && !r.mayBeOneWay():
		return false
	case l.version >= firstGoAway && !r.OneWay():
		r.refused, l.sentAway = errGoAway, true
	case !slices.ContainsFunc(ProducerRequests(), func(p RequestType) bool { return p.Code == k.Code }):
		r.refused = errStopping
	}
	if r.OneWay() {
		c.mayEnd(r)
	} else {
		l.owed++
		l.waits = l.waits || r.sends()
	}
	return true
}

// mayEnd is called when a client is done with a request: it has written a one-way request, or gets an answer. It needs
// the lock.
func (c *conn) mayEnd(r *Request) {
	if l := &c.leaving; l.seeking && l.owed == 0 && r.sends() {
		l.ending = true
		c.progress.Fire()
	}
}

// drain ends the connection of a stopping proxy.
func (c *conn) drain() {
	defer c.close()
	defer c.abandonSends()
	c.wake()
	c.mu.Lock()
	was := c.leaving
	c.mu.Unlock()
	if was.produces && was.version >= firstGoAway {
		c.awaitFor(moveTime, func() bool { return false })
	}
	c.awaitFor(moveTime, func() bool {
		c.leaving.seeking, was = true, c.leaving
		return c.leaving.ending || c.leaving.sentAway || !c.leaving.produces
	})
	if was.produces && was.sentAway { // the client fails its request if it sees the end before it has acted on GO_AWAY
		c.awaitFor(moveTime, func() bool { return false })
	}
	c.awaitFor(requestTime, func() bool {
		c.leaving.ending = true
		return c.leaving.owed == 0
	})
	defer time.AfterFunc(lastWriteTime, c.close).Stop()
	written := c.await(c.closed, func() bool {
		c.leaving.mute, was = !c.writing, c.leaving
		return c.leaving.mute
	})
	if !written || !was.produces {
		return
	}
	if was.waits && firstJava4 <= was.version && was.version < firstGoAway {
		_, _ = c.nc.Write([]byte(brokenFrame)) // a failure ends the reader too
	}
	if grpcx.CloseWrite(c.nc) == nil {
		<-c.closed
	}
}

// awaitFor is await until the connection is closed, for that long at most.
func (c *conn) awaitFor(limit time.Duration, done func() bool) {
	over := false
	defer time.AfterFunc(limit, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		over = true
		c.progress.Fire()
	}).Stop()
	c.await(c.closed, func() bool { return done() || over })
}
