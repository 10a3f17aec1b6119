//go:build !portable

package lane

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// setSilenceTimeout has the kernel end a connection whose bytes or keepalive probes stay unconfirmed. The lane's gRPC
// stream notices a silent peer too, but not a path that drops only this connection. The socket may be nil.
func setSilenceTimeout(socket syscall.RawConn) {
	if socket != nil {
		_ = socket.Control(func(fd uintptr) { // Without the option, the kernel's own longer timeout applies.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silenceTimeout.Milliseconds()))
		})
	}
}
