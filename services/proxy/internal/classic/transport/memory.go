package transport

import (
	"sync/atomic"

	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// This file divides the memory of requests. Where several users compete, each may hold only a multiple of what is still
// free. So one alone gets most of the memory, and those that hang always leave some to the others.

// heldPerFreeByte is that multiple for the connections of one broker group.
const heldPerFreeByte = 3

// Account counts the memory of the connections at one broker group's port. The zero value is ready.
type Account struct{ requestBytes atomic.Int64 }

// UsedMemory returns the bytes that all connections hold.
func (s *Server) UsedMemory() int64 { return s.usedMemory.Load() }

// HasMemoryForConns reports whether so many connections leave half of the memory to their requests.
func (s *Server) HasMemoryForConns(n int) bool { return int64(n)*connCost <= s.opts.MaxMemory/2 }

func (s *Server) freeMemory() int64 { return s.opts.MaxMemory - s.usedMemory.Load() }

// maxConnMemory is a quarter of the budget, or room for one frame where that is more.
func (s *Server) maxConnMemory() int64 { return max(s.opts.MaxMemory/4, 2*int64(s.opts.MaxBody)) }

// SendsLackMemory reports whether a further send with a body of that size should wait. Requests take no more than
// they leave free, and a connection keeps an eighth of its part for its pulls and heartbeats.
func (c *Conn) SendsLackMemory(size int) bool {
	s := c.server
	held := s.usedMemory.Load()
	if a := c.account; a != nil {
		held = a.requestBytes.Load()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return held > s.freeMemory() || c.requestBytes+int64(size) > s.maxConnMemory()/8*7
}

// TryChargeMemory takes n bytes from the memory budget if it can, or gives them back if n is negative.
func (c *Conn) TryChargeMemory(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.server
	if n > 0 && c.requestBytes+int64(n) > s.maxConnMemory() {
		return false
	}
	if n > 0 && !c.leavesMemoryToOthers(s.freeMemory()-int64(n)) {
		s.opts.Limits.Reach(overload.LimitRequests)
		return false
	}
	c.forceChargeMemory(n)
	return true
}

// leavesMemoryToOthers reports whether so many free bytes are enough for the other broker groups.
func (c *Conn) leavesMemoryToOthers(free int64) bool {
	if c.account == nil {
		return free >= 0
	}
	return c.account.requestBytes.Load() <= heldPerFreeByte*free
}

// ChargeMemory adds n bytes to the connection's memory without checking a limit.
func (c *Conn) ChargeMemory(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forceChargeMemory(n)
}

// forceChargeMemory is ChargeMemory for a caller that holds the lock.
func (c *Conn) forceChargeMemory(n int) {
	c.requestBytes += int64(n)
	c.server.usedMemory.Add(int64(n))
	if c.account != nil {
		c.account.requestBytes.Add(int64(n))
	}
}

// chargeSpareMemory is TryChargeMemory for an optional buffer. It leaves most of the budget to requests.
func (c *Conn) chargeSpareMemory(n int) bool {
	return c.server.usedMemory.Load()+int64(n) <= c.server.opts.MaxMemory/4 && c.TryChargeMemory(n)
}

// ReleaseFrame frees the memory of a frame whose request goes on without it.
func (c *Conn) ReleaseFrame(f *Frame) {
	if f.cost > 0 {
		c.ChargeMemory(-f.cost)
		f.cost = 0
	}
}

// ReleaseAllMemory gives back what a connection still holds when its Reader.Run and all its requests have ended.
func (c *Conn) ReleaseAllMemory() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forceChargeMemory(-int(c.requestBytes))
	c.server.usedMemory.Add(-connCost)
}
