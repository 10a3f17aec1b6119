package transport

import (
	"sync"

	"google.golang.org/grpc/mem"
)

// These are sizes in bytes.
const (
	// readAheadSize is how much a connection reads at once while its client sends more than readBuffer holds.
	readAheadSize = 64 << 10
	// MaxPooledBody is the size of the largest body that comes from a pool.
	MaxPooledBody = 128 << 10
	// bodySizeStep is the distance between the sizes of pooled bodies. RequestCost covers what a body leaves unused.
	bodySizeStep = 2 << 10
)

// GrowBuffer returns a buffer with the bytes of b, which may be nil, and room for n more. Buffers come from gRPC's
// pool: allocating them would be most of what a pull costs.
func GrowBuffer(b *[]byte, n int) *[]byte {
	var have []byte
	if b != nil {
		have = *b
	}
	if b != nil && cap(have)-len(have) >= n {
		return b
	}
	larger := mem.DefaultBufferPool().Get(max(len(have)+n, 2*len(have)))
	*larger = append((*larger)[:0], have...)
	ReleaseBuffer(b)
	return larger
}

// ReleaseBuffer returns a buffer, which may be nil, to the pool.
func ReleaseBuffer(b *[]byte) {
	if b != nil {
		mem.DefaultBufferPool().Put(b)
	}
}

// bodyPools has the unused buffers of each size. They are not cleared, as a read overwrites all that is used of them.
var bodyPools [MaxPooledBody / bodySizeStep]sync.Pool

// takeBodyBuffer returns a buffer for a size from 1 to MaxPooledBody.
func takeBodyBuffer(size int) *[]byte {
	class := (size - 1) / bodySizeStep
	if b, ok := bodyPools[class].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, (class+1)*bodySizeStep))
}

// releaseBodyBuffer takes a buffer of takeBodyBuffer back, unless it is nil.
func releaseBodyBuffer(b *[]byte) {
	if b != nil {
		bodyPools[len(*b)/bodySizeStep-1].Put(b)
	}
}
