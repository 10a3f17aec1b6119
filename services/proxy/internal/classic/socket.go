package classic

import (
	"cmp"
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
