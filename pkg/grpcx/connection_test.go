package grpcx

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// endingConn gives one byte, and then an error.
type endingConn struct {
	net.Conn
	read bool
	end  error
}

func (c *endingConn) Read([]byte) (int, error) {
	if c.read {
		return 0, c.end
	}
	c.read = true
	return 1, nil
}

func TestAConnectionThatItsClientHasClosedIsNotSilent(t *testing.T) {
	failed := func(errno syscall.Errno) error {
		return &net.OpError{Op: "read", Err: os.NewSyscallError("read", errno)}
	}
	for end, want := range map[error]time.Duration{
		io.EOF: 0, io.ErrUnexpectedEOF: 0, failed(syscall.ECONNRESET): 0,
		net.ErrClosed: time.Minute, failed(syscall.ETIMEDOUT): time.Minute,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &watchedConn{Conn: &endingConn{end: end}, state: new(Connection)}
			for range 2 {
				_, _ = c.Read(make([]byte, 1))
				<-time.After(30 * time.Second)
			}
			if got := c.state.Silence(); got != want {
				t.Errorf("after %v the silence is %v, want %v", end, got, want)
			}
		})
	}
}
