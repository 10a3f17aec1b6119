//go:build !portable

package grpcx

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// clearUserTimeout leaves it to the system's own limits when TCP gives up. The socket may be nil.
func clearUserTimeout(socket syscall.RawConn) {
	if socket != nil {
		_ = socket.Control(func(fd uintptr) { // It fails only for a socket that is closed.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0)
		})
	}
}

// unansweredAtSocket is unansweredTime for a socket, which may be nil.
func unansweredAtSocket(socket syscall.RawConn) (d time.Duration) {
	if socket != nil {
		_ = socket.Control(func(fd uintptr) { // It fails only for a socket that is closed.
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err == nil && (info.Retransmits > 0 || info.Probes > 1) { // A single probe may just be on its way.
				d = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
			}
		})
	}
	return d
}

// acknowledgedAtSocket is Acknowledged for a socket, which may be nil.
func acknowledgedAtSocket(socket syscall.RawConn) (n uint64) {
	if socket != nil {
		_ = socket.Control(func(fd uintptr) { // It fails only for a socket that is closed.
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				n = info.Bytes_acked
			}
		})
	}
	return n
}

// unreadAtSocket returns the bytes that have arrived at a socket and are not read yet. The socket may be nil.
func unreadAtSocket(socket syscall.RawConn) (n int) {
	if socket != nil {
		_ = socket.Control(func(fd uintptr) { // Both calls fail only for a socket that is closed.
			n, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ)
		})
	}
	return n
}
