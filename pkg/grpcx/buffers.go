package grpcx

import (
	"fmt"

	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// bufferSizes are the powers of two of which gRPC keeps buffers: 256 B to 8 MiB.
var bufferSizes = []uint8{8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23}

// PoolBuffers has all of this process's gRPC keep buffers of many sizes. It clears a whole buffer before each use, and by default has
// none between 32 KiB and 1 MiB: a message of 64 KiB pays for 1 MiB. A program calls it first in main.
func PoolBuffers() { experimental.SetDefaultBufferPool(newBufferPool()) }

func newBufferPool() mem.BufferPool {
	pool, err := mem.NewBinaryTieredBufferPool(bufferSizes...)
	if err != nil {
		panic(fmt.Sprintf("grpcx: buffers: %v", err)) // the sizes are constants
	}
	return pool
}
