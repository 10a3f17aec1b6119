package classic

import "github.com/tandemlog/tandem/services/proxy/internal/core"

// This file divides the memory of requests. Where several users compete, each may hold only a multiple of what is still
// free. So one alone gets most of the memory, and those that hang always leave some to the others.

// heldPerFreeByte is that multiple for the connections of one broker group, and for all reads together.
const heldPerFreeByte = 3

func (s *Server) freeMemory() int64 { return s.opts.MaxMemory - s.usedMemory.Load() }

// maxConnMemory is a quarter of the budget, or room for one frame where that is more.
func (s *Server) maxConnMemory() int64 { return max(s.opts.MaxMemory/4, 2*int64(s.opts.MaxBody)) }

// sendsLackMemory reports whether a further send with a body of that size should wait. Requests other than reads take
// no more than they leave free, and a connection keeps an eighth of its part for its pulls and heartbeats.
func (c *conn) sendsLackMemory(size int) bool {
	s := c.server
	held := s.usedMemory.Load() - s.readBytes.Load()
	if b := c.brokerOfPort; b != nil && len(s.brokers) > 1 {
		held = b.requestBytes.Load() - b.readBytes.Load()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return held > s.freeMemory() || c.requestBytes+int64(size) > s.maxConnMemory()/8*7
}

// tryChargeMemory takes n bytes from the memory budget if it can, or gives them back if n is negative.
func (c *conn) tryChargeMemory(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.server
	if n > 0 && c.requestBytes+int64(n) > s.maxConnMemory() {
		return false
	}
	if n > 0 && !c.leavesMemoryToOthers(s.freeMemory()-int64(n)) {
		s.core.Limits.Reach(core.LimitRequests)
		return false
	}
	c.forceChargeMemory(n)
	return true
}

// leavesMemoryToOthers reports whether so many free bytes are enough for the other broker groups.
func (c *conn) leavesMemoryToOthers(free int64) bool {
	if c.brokerOfPort == nil || len(c.server.brokers) == 1 {
		return free >= 0
	}
	return c.brokerOfPort.requestBytes.Load() <= heldPerFreeByte*free
}

// forceChargeMemory adds n bytes to the connection's memory without checking a limit. It needs the lock.
func (c *conn) forceChargeMemory(n int) {
	c.requestBytes += int64(n)
	c.server.usedMemory.Add(int64(n))
	if c.brokerOfPort != nil {
		c.brokerOfPort.requestBytes.Add(int64(n))
	}
}

// tryReserveForRead takes the memory for the pull's messages, or for fewer of them, if that leaves enough for sends.
func (p *pull) tryReserveForRead() bool {
	return p.maxBytes > minPullBytes && p.tryReserveBytes(int(p.maxBytes)) || p.tryReserveBytes(minPullBytes)
}

func (p *pull) tryReserveBytes(n int) bool {
	s := p.conn.server
	held, free := p.broker.readBytes.Load(), s.freeMemory()-int64(n)
	if held > 0 && (held > free || s.readBytes.Load() > heldPerFreeByte*free) || !p.conn.tryChargeMemory(n) {
		return false
	}
	p.addReservedBytes(n)
	return true
}

func (p *pull) addReservedBytes(n int) {
	p.reservedBytes += n
	p.broker.readBytes.Add(int64(n))
	p.conn.server.readBytes.Add(int64(n))
}
