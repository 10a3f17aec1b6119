package grpcx

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// The pool keeps buffers for each power of two from 256 B to 8 MiB.
const smallestPower, largestPower = 8, 23

// PoolBuffers has all of this process's gRPC keep buffers of many sizes, which are not cleared between uses. By default
// gRPC clears a whole buffer before each use, and has none between 32 KiB and 1 MiB. A program calls it first in main.
func PoolBuffers() { experimental.SetDefaultBufferPool(newBufferPool()) }

// bufferPool has the free buffers by their power of two. Its users overwrite all bytes that they pass on.
type bufferPool [largestPower + 1]sync.Pool

func newBufferPool() mem.BufferPool { return new(bufferPool) }

// Get implements mem.BufferPool.
func (p *bufferPool) Get(size int) *[]byte {
	power := bits.Len(uint(max(size, 1<<smallestPower) - 1))
	if power > largestPower {
		return new(make([]byte, size))
	}
	if b, ok := p[power].Get().(*[]byte); ok {
		*b = (*b)[:size]
		return b
	}
	return new(make([]byte, size, 1<<power))
}

// Put implements mem.BufferPool. A buffer that has grown counts for the largest size that it can hold.
func (p *bufferPool) Put(b *[]byte) {
	if power := bits.Len(uint(cap(*b))) - 1; power >= smallestPower && power <= largestPower {
		p[power].Put(b)
	}
}
