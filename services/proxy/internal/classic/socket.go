package classic

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// socket is a plain TCP connection, which the connection's writer can write without waiting.
type socket struct {
	*grpcx.RawConn
	raw syscall.RawConn
}

// maxUnsentInSocket replaces the listener's small limit, which is meant for receives by gRPC. It is in bytes.
const maxUnsentInSocket = 1 << 20

// socketOf returns nil for a connection whose writes may always block, as with TLS.
func socketOf(nc net.Conn) *socket {
	raw := grpcx.Socket(nc)
	if raw == nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // If the system refuses, answers only take more writes.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentInSocket)
	})
	return &socket{grpcx.RawConnOf(nc), raw}
}

// setTCPResetOnClose chooses whether the kernel resets the connection when its socket is closed, which the death of the
// process does too. The Java client 4 fails its pulls after a reset, but waits 30 s for them after an orderly end.
func setTCPResetOnClose(nc net.Conn, on bool) {
	if secured, ok := nc.(*tls.Conn); ok {
		nc = secured.NetConn()
	}
	var linger syscall.Linger
	if on {
		linger.Onoff = 1
	}
	if raw := grpcx.Socket(nc); raw != nil {
		_ = raw.Control(func(fd uintptr) { // both calls fail only for a socket that is closed already
			_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &linger)
		})
	}
}

// discardInput is a read whose bytes the kernel drops without copying them into room.
func (s *socket) discardInput(room []byte) (n int, err error) {
	closed := s.raw.Read(func(fd uintptr) bool {
		for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
			n, _, err = syscall.Recvfrom(int(fd), room, syscall.MSG_TRUNC)
		}
		return !errors.Is(err, syscall.EAGAIN)
	})
	if n <= 0 {
		return 0, cmp.Or(closed, err, io.ErrUnexpectedEOF)
	}
	return n, nil
}

// These are sizes in bytes.
const (
	// readAheadSize is how much a connection reads at once while its client sends more than readBuffer holds.
	readAheadSize = 64 << 10
	// bodySizeStep is the distance between the sizes of pooled bodies. requestCost covers what a body leaves unused.
	bodySizeStep = 2 << 10
)

// socketReader is the socket as the connection's reader sees it. Timers bound its reads, because gRPC lifts the
// deadlines of a connection after it has handed it over.
type socketReader struct {
	conn                 *conn
	readTimeoutTimer     *time.Timer // closes the connection.
	inFrame              bool        // A part of the current frame has arrived.
	frameTimerSet        bool        // The timer has been set for that frame.
	lastReadFilledBuffer bool        // The last read has got all that it asked for.
	readAheadBuffer      *[]byte     // holds readAhead; it is nil if that is empty.
	readAhead            []byte
}

// Read implements io.Reader.
func (s *socketReader) Read(p []byte) (n int, err error) {
	if len(s.readAhead) == 0 {
		s.prepareToBlock()
		// An idle connection must not hold a read-ahead buffer, so only the rest of a frame is awaited with one.
		if !s.inFrame || !s.lastReadFilledBuffer || len(p) > readBuffer || !s.conn.chargeSpareMemory(readAheadSize) {
			n, err = s.conn.netConn.Read(p)
			s.lastReadFilledBuffer = n == len(p)
			return n, err
		}
		s.readAheadBuffer = takeBodyBuffer(readAheadSize)
		n, err = s.conn.netConn.Read(*s.readAheadBuffer)
		s.readAhead, s.lastReadFilledBuffer = (*s.readAheadBuffer)[:n], n == readAheadSize
	}
	n = copy(p, s.readAhead)
	if s.readAhead = s.readAhead[n:]; len(s.readAhead) > 0 {
		return n, nil // The next read of the socket repeats an error.
	}
	releaseBodyBuffer(s.readAheadBuffer)
	s.readAheadBuffer, s.readAhead = nil, nil
	s.conn.tryChargeMemory(-readAheadSize)
	return n, err
}

// prepareToBlock starts the sends that the reader has checked, and sets the timer. Each frame gets its own time,
// however long the frames of the same read have waited.
func (s *socketReader) prepareToBlock() {
	s.conn.startStagedSends()
	switch {
	case !s.inFrame:
		s.readTimeoutTimer.Reset(IdleTimeout)
	case !s.frameTimerSet:
		s.frameTimerSet = true
		s.readTimeoutTimer.Reset(stallTimeout)
	}
}

// chargeSpareMemory is tryChargeMemory for an optional buffer. It leaves most of the budget to requests.
func (c *conn) chargeSpareMemory(n int) bool {
	return c.server.usedMemory.Load()+int64(n) <= c.server.opts.MaxMemory/4 && c.tryChargeMemory(n)
}

// bodyPools has the unused buffers of each size. They are not cleared, as a read overwrites all that is used of them.
var bodyPools [maxInlineBody / bodySizeStep]sync.Pool

// takeBodyBuffer returns a buffer for a size from 1 to maxInlineBody.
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
