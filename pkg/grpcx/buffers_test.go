package grpcx

import "testing"

// TestBuffersFitMessages: a buffer is not much larger than its message.
func TestBuffersFitMessages(t *testing.T) {
	pool := newBufferPool()
	for size := 300; size < 8<<20; size = size*5/4 + 1 {
		b := pool.Get(size)
		if len(*b) != size || cap(*b) > 2*size {
			t.Errorf("%d bytes for a message of %d", cap(*b), size)
		}
		pool.Put(b)
	}
}
