package transport

import (
	"cmp"
	"errors"
	"io"
	"net"
	"syscall"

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
