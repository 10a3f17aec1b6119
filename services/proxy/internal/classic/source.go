package classic

import (
	"sync"
	"time"
)

// Sizes, bytes.
const (
	// readAheadSize is how much a connection reads at once while its client sends more than readBuffer holds.
	readAheadSize = 64 << 10
	// bodySizeStep is the distance between the sizes of pooled bodies. requestCost covers what a body leaves unused.
	bodySizeStep = 2 << 10
)

// socketReader is the socket as the connection's reader sees it. Timers bound its reads, because gRPC lifts the deadlines of
// a connection after it has handed it over.
type socketReader struct {
	conn          *conn
	watchdog      *time.Timer // closes the connection.
	inFrame       bool        // A part of the current frame has arrived.
	frameTimerSet bool        // The watchdog has been set for that frame.
	lastReadFull  bool        // The last read has got all that it asked for.
	aheadBuffer   *[]byte     // holds ahead; it is nil if that is empty.
	ahead         []byte
}

// Read implements io.Reader.
func (s *socketReader) Read(p []byte) (n int, err error) {
	if len(s.ahead) == 0 {
		s.beforeWait()
		// An idle connection must not hold a wide buffer, so only the rest of a frame is awaited with one.
		if !s.inFrame || !s.lastReadFull || len(p) > readBuffer || !s.conn.chargeSpareMemory(readAheadSize) {
			n, err = s.conn.nc.Read(p)
			s.lastReadFull = n == len(p)
			return n, err
		}
		s.aheadBuffer = takeBody(readAheadSize)
		n, err = s.conn.nc.Read(*s.aheadBuffer)
		s.ahead, s.lastReadFull = (*s.aheadBuffer)[:n], n == readAheadSize
	}
	n = copy(p, s.ahead)
	if s.ahead = s.ahead[n:]; len(s.ahead) > 0 {
		return n, nil // The next read of the socket repeats an error.
	}
	releaseBody(s.aheadBuffer)
	s.aheadBuffer, s.ahead = nil, nil
	s.conn.chargeMemory(-readAheadSize)
	return n, err
}

// beforeWait starts the sends that the reader has checked, and sets the watchdog. Each frame gets its own time, however
// long the frames of the same read have waited.
func (s *socketReader) beforeWait() {
	s.conn.startSends()
	switch {
	case !s.inFrame:
		s.watchdog.Reset(IdleTimeout)
	case !s.frameTimerSet:
		s.frameTimerSet = true
		s.watchdog.Reset(stallTimeout)
	}
}

// chargeSpareMemory is take for memory that the connection can do without. It leaves most of the budget to requests.
func (c *conn) chargeSpareMemory(n int) bool {
	return c.s.memory.Load()+int64(n) <= c.s.o.MaxMemory/4 && c.chargeMemory(n)
}

// bodyPools has the unused buffers of each size. They are not cleared, as a read overwrites all that is used of them.
var bodyPools [maxInlineBody / bodySizeStep]sync.Pool

// takeBody returns a buffer for a size from 1 to maxInlineBody.
func takeBody(size int) *[]byte {
	class := (size - 1) / bodySizeStep
	if b, ok := bodyPools[class].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, (class+1)*bodySizeStep))
}

// releaseBody takes a buffer of takeBody back, unless it is nil.
func releaseBody(b *[]byte) {
	if b != nil {
		bodyPools[len(*b)/bodySizeStep-1].Put(b)
	}
}
