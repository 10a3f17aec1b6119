package grpcx

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/atomictime"
)

// bare returns the connection below TLS and this package's wrappers.
func bare(conn net.Conn) net.Conn {
	switch c := conn.(type) {
	case *tls.Conn:
		return bare(c.NetConn())
	case *peeked:
		return bare(c.Conn)
	case balancedConn:
		return bare(c.Raw())
	}
	return conn
}

// Acknowledged returns how many bytes the peer's system has taken, or 0 where that is not known. On a thin link it
// grows long before a write returns. A connection of a simulated network says so itself.
func Acknowledged(conn net.Conn) uint64 {
	conn = bare(conn)
	if simulated, ok := conn.(interface{ Acknowledged() uint64 }); ok {
		return simulated.Acknowledged()
	}
	return acknowledgedAtSocket(Socket(conn))
}

// SetResetOnClose chooses whether the system resets a connection when its socket is closed, which the death of the
// process does too. A reset drops what the system has not delivered.
func SetResetOnClose(conn net.Conn, on bool) {
	seconds := -1
	if on {
		seconds = 0
	}
	if tcp, ok := bare(conn).(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(seconds) // It fails only for a socket that is closed.
	}
}

// askSocketEvery is after how many bytes a reader that keeps up asks whether its socket holds as many more.
const askSocketEvery = 16 << 10

// backlog knows since when a connection's reader has been behind its client.
type backlog struct {
	unasked int             // counts the bytes since the socket was last asked. Only the reader uses it.
	since   atomictime.Time // is zero while the reader keeps up.
}

// noteRead ends a backlog only at an empty socket. A short queue there may stand before a long one at the client.
func (b *backlog) noteRead(socket syscall.RawConn, n int) {
	switch b.unasked += n; {
	case !b.since.Load().IsZero():
		if unreadAtSocket(socket) == 0 {
			b.since.Store(time.Time{})
		}
	case b.unasked >= askSocketEvery:
		if b.unasked = 0; unreadAtSocket(socket) >= askSocketEvery {
			b.since.Store(time.Now())
		}
	}
}

func (b *backlog) age() time.Duration {
	if since := b.since.Load(); !since.IsZero() {
		return time.Since(since)
	}
	return 0
}
