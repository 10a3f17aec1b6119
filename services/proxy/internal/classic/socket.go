package classic

import (
	"net"
	"syscall"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// socket writes to a plain TCP connection without waiting. Only the connection's writer uses it.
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

// tryWrite returns how many bytes the socket has taken at once.
func (s *socket) tryWrite(out []byte) int {
	s.out, s.written = out, 0
	_ = s.raw.Write(s.attempt) // the ordinary write of the remaining bytes meets a lasting error again
	s.out = nil
	return max(s.written, 0)
}
