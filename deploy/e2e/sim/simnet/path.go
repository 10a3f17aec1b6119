package simnet

import "time"

// turnSize is how many bytes a connection puts on a full link before the other connections have their turns.
const turnSize = 16 << 10

// Path is the healthy network between two hosts. The zero value is as near as two hosts can be.
type Path struct {
	// RoundTrip comes on top of the 0.2 to 0.6 ms that each round trip takes.
	RoundTrip time.Duration
	// Rate is the bytes a second that all connections share, in each direction; 0: there is no limit.
	Rate int
	// Buffer is how many bytes may wait for the link before a Write waits too; 0: a Write never waits.
	// Without the runtime of package replay, the clock stops if that Write holds a mutex that another goroutine wants.
	Buffer int
	// Window is how many bytes of a connection may be unread before its Write waits, also while the link is cut; 0: any
	// number. The remark on the clock applies too.
	Window int
}

// SetPath sets both directions between h and another host, also for the connections that exist.
func (h *Host) SetPath(to *Host, p Path) {
	h.net.change(func() {
		there, back := h.links[to], to.links[h]
		there.Path, back.Path = p, p
		h.links[to], to.links[h] = there, back
	})
}

// Carried returns how many bytes h has sent to another host.
func (h *Host) Carried(to *Host) int {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.links[to].carried
}

// timeFor returns how long some bytes occupy the link.
func (p Path) timeFor(bytes int) time.Duration {
	if p.Rate == 0 {
		return 0
	}
	return time.Duration(bytes) * time.Second / time.Duration(p.Rate)
}

// queued returns how long the link needs for the bytes in its buffer.
func (l link) queued() time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return max(time.Until(l.idleAt), 0)
}

func (c *conn) link() link { return c.host().links[c.peer.host()] }

// occupyLink puts some bytes into the buffer of the link, and returns how many of them fit into the connection's turn.
func (c *conn) occupyLink(bytes int) int {
	l := c.link()
	if l.Rate > 0 {
		bytes = min(bytes, turnSize-c.sentInTurn)
		l.idleAt = time.Now().Add(l.queued() + l.timeFor(bytes))
		if c.sentInTurn = (c.sentInTurn + bytes) % turnSize; c.sentInTurn == 0 && l.Buffer > 0 {
			c.nextTurn = l.idleAt.Add(-l.timeFor(l.Buffer))
		}
	}
	l.carried += bytes
	c.host().links[c.peer.host()] = l
	return bytes
}

// awaitTurn gives up the lock until the connection may send again, or until its deadline.
func (c *conn) awaitTurn() {
	wait := time.Until(earlier(c.nextTurn, c.writeBy))
	c.pauseWrite(func() { time.Sleep(wait) })
}

// room returns how many of some bytes fit into the window. Only a working link can tell that the peer has closed.
func (c *conn) room(bytes int) int {
	if window := c.link().Window; window > 0 && (!c.peer.closed || !c.receives()) {
		return min(bytes, max(window-c.unread, 0))
	}
	return bytes
}

// awaitRoom gives up the lock until something may have changed, or until the connection's deadline.
func (c *conn) awaitRoom() {
	var deadline <-chan time.Time
	if !c.writeBy.IsZero() {
		deadline = time.After(time.Until(c.writeBy))
	}
	changed := make(chan struct{})
	c.windowChanged = changed
	c.pauseWrite(func() {
		select {
		case <-changed:
		case <-deadline:
		}
	})
}

// wakeWrite lets a Write that waits for room look again.
func (c *conn) wakeWrite() {
	if c.windowChanged != nil {
		close(c.windowChanged)
		c.windowChanged = nil
	}
}

// pauseWrite calls wait without the lock, while other writes stay behind this one.
func (c *conn) pauseWrite(wait func()) {
	done := make(chan struct{})
	c.writeWaits = done
	c.host().net.mu.Unlock()
	wait()
	c.host().net.mu.Lock()
	c.writeWaits = nil
	close(done)
}

// awaitOtherWrites gives up the lock while another Write waits, so that the bytes of two calls are never mixed.
func (c *conn) awaitOtherWrites() {
	for c.writeWaits != nil {
		done := c.writeWaits
		c.host().net.mu.Unlock()
		<-done
		c.host().net.mu.Lock()
	}
}
