package classic

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// socket writes to a plain TCP connection without waiting. Only the connection's writer calls tryWrite.
type socket struct {
	raw syscall.RawConn
	// attempt writes out and sets written. It is made once, because a closure for each write would be allocated.
	attempt func(fd uintptr) bool
	out     []byte
	written int
}

// socketOf returns nil for a connection whose writes may always block, as with TLS.
func socketOf(nc net.Conn) *socket {
	raw := grpcx.Socket(nc)
	if raw == nil {
		return nil
	}
	s := &socket{raw: raw}
	s.attempt = func(fd uintptr) bool {
		s.written, _ = syscall.Write(int(fd), s.out) // see tryWrite
		return true
	}
	return s
}

// resetAtClose chooses whether the kernel resets the connection when its socket is closed, which the death of the
// process does too. The Java client 4 fails its pulls after a reset, but waits 30 s for them after an orderly end.
func resetAtClose(nc net.Conn, on bool) {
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

// tryWrite returns how many bytes the socket has taken at once.
func (s *socket) tryWrite(out []byte) int {
	s.out, s.written = out, 0
	_ = s.raw.Write(s.attempt) // the ordinary write of the remaining bytes meets a lasting error again
	s.out = nil
	return max(s.written, 0)
}

// discard is a read whose bytes the kernel drops without copying them into room.
func (s *socket) discard(room []byte) (n int, err error) {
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
