package classic

import (
	"sync"
	"time"
)

// Sizes, bytes.
const (
	// wideRead is how much a connection reads at once while its client sends more than readBuffer holds.
	wideRead = 64 << 10
	// bodyStep is the distance between the sizes of pooled bodies. requestCost covers what a body leaves unused.
	bodyStep = 2 << 10
)

// source is the socket as the connection's reader sees it. Timers bound its reads, because gRPC lifts the deadlines of
// a connection after it has handed it over.
type source struct {
	conn     *conn
	watchdog *time.Timer // closes the connection.
	inFrame  bool        // A part of the current frame has arrived.
	hurried  bool        // The watchdog has been set for that frame.
	filled   bool        // The last read has got all that it asked for.
	wide     *[]byte     // holds ahead; it is nil if that is empty.
	ahead    []byte
}

// Read implements io.Reader.
func (s *source) Read(p []byte) (n int, err error) {
	if len(s.ahead) == 0 {
		s.beforeWait()
		// An idle connection must not hold a wide buffer, so only the rest of a frame is awaited with one.
		if !s.inFrame || !s.filled || len(p) > readBuffer || !s.conn.spare(wideRead) {
			n, err = s.conn.nc.Read(p)
			s.filled = n == len(p)
			return n, err
		}
		s.wide = takeBody(wideRead)
		n, err = s.conn.nc.Read(*s.wide)
		s.ahead, s.filled = (*s.wide)[:n], n == wideRead
	}
	n = copy(p, s.ahead)
	if s.ahead = s.ahead[n:]; len(s.ahead) > 0 {
		return n, nil // The next read of the socket repeats an error.
	}
	releaseBody(s.wide)
	s.wide, s.ahead = nil, nil
	s.conn.take(-wideRead)
	return n, err
}

// beforeWait starts the sends that the reader has checked, and sets the watchdog. Each frame gets its own time, however
// long the frames of the same read have waited.
func (s *source) beforeWait() {
	s.conn.startSends()
	switch {
	case !s.inFrame:
		s.watchdog.Reset(IdleTimeout)
	case !s.hurried:
		s.hurried = true
		s.watchdog.Reset(stallTime)
	}
}

// spare is take for memory that the connection can do without. It leaves most of the budget to requests.
func (c *conn) spare(n int) bool {
	return c.s.memory.Load()+int64(n) <= c.s.o.MaxMemory/4 && c.take(n)
}

// bodies has the unused buffers of each size. They are not cleared, as a read overwrites all that is used of them.
var bodies [readerBody / bodyStep]sync.Pool

// takeBody returns a buffer for a size from 1 to readerBody.
func takeBody(size int) *[]byte {
	class := (size - 1) / bodyStep
	if b, ok := bodies[class].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, (class+1)*bodyStep))
}

// releaseBody takes a buffer of takeBody back, unless it is nil.
func releaseBody(b *[]byte) {
	if b != nil {
		bodies[len(*b)/bodyStep-1].Put(b)
	}
}
