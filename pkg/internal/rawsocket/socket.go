package rawsocket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc/mem"
)

// maxPieces is the most pieces that one system call takes.
const maxPieces = 1024

var allowsUnannounced atomic.Bool

// AllowUnannouncedCalls is for a process whose goroutines never compute for long. Go's monitor thread sleeps through
// such calls until the next timer, and preempts no goroutine meanwhile.
func AllowUnannouncedCalls() { allowsUnannounced.Store(true) }

// Conn is a TCP connection with this package's reads and writes. Its deadlines and errors are those of net.TCPConn.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out direction
}

// direction has the state of one read or write, so that a call allocates no closure.
type direction struct {
	mu         sync.Mutex // It is held for a whole call, so that the bytes of two calls do not mix.
	attempt    func(fd uintptr) bool
	systemCall systemCall

	pieces [][]byte // None of them is empty.
	waits  bool
	moved  int
	errno  syscall.Errno

	pool   mem.BufferPool // If it is set, each attempt borrows its only piece.
	size   int
	buffer *[]byte
}

// New returns nil unless conn is a TCP connection of a Unix system. It returns a Conn as it is.
func New(conn net.Conn) *Conn {
	if c, ok := conn.(*Conn); ok {
		return c
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok || !supported {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	c := &Conn{TCPConn: tcp, raw: raw, in: direction{systemCall: readCall()}, out: direction{systemCall: writeCall()}}
	c.in.attempt, c.out.attempt = c.in.try, c.out.try
	return c
}

// Wrap returns the result of New, or conn if that is nil.
func Wrap(conn net.Conn) net.Conn {
	if c := New(conn); c != nil {
		return c
	}
	return conn
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) { return c.moveOnce(&c.in, true, p) }

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) { return c.moveAll(&c.out, p) }

// ReadFull fills all pieces.
func (c *Conn) ReadFull(pieces ...[]byte) error {
	_, err := c.moveAll(&c.in, pieces...)
	return err
}

// WriteAll writes all pieces.
func (c *Conn) WriteAll(pieces ...[]byte) error {
	_, err := c.moveAll(&c.out, pieces...)
	return err
}

// TryWrite returns how many bytes the socket has taken at once. A lasting error shows at the next write that waits.
func (c *Conn) TryWrite(pieces ...[]byte) int {
	n, _ := c.moveOnce(&c.out, false, pieces...)
	return n
}

// ReadOnReady is a read that holds no buffer while it waits. gRPC looks for this method, and otherwise gives each
// connection a permanent buffer.
func (c *Conn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	d := &c.in
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pool, d.size = pool, size
	n, err := c.move(d, true, append(d.pieces[:0], nil))
	buffer := d.buffer
	d.pool, d.buffer = nil, nil
	d.forget(d.pieces)
	return buffer, n, err
}

func (d *direction) try(fd uintptr) (done bool) {
	if d.pool != nil {
		d.buffer = d.pool.Get(d.size)
		d.pieces[0] = *d.buffer
	}
	for d.errno = syscall.EINTR; d.errno == syscall.EINTR; {
		d.moved, d.errno = d.systemCall.run(fd, d.pieces[:min(len(d.pieces), maxPieces)])
	}
	if d.pool != nil && d.moved == 0 {
		d.pool.Put(d.buffer)
		d.buffer, d.pieces[0] = nil, nil
	}
	return d.errno != syscall.EAGAIN || !d.waits
}

func (c *Conn) moveOnce(d *direction, waits bool, pieces ...[]byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.keep(pieces)
	defer d.forget(list)
	if len(list) == 0 {
		return 0, nil
	}
	return c.move(d, waits, list)
}

func (c *Conn) moveAll(d *direction, pieces ...[]byte) (total int, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.keep(pieces)
	defer d.forget(list)
	for left := list; len(left) > 0; {
		n, err := c.move(d, true, left)
		if err != nil {
			return total, err
		}
		total += n
		for len(left) > 0 && n >= len(left[0]) {
			n, left = n-len(left[0]), left[1:]
		}
		if n > 0 {
			left[0] = left[0][n:]
		}
	}
	return total, nil
}

// keep copies the pieces that are not empty into the direction's list, so that the caller's list stays on its stack.
func (d *direction) keep(pieces [][]byte) [][]byte {
	list := d.pieces[:0]
	for _, p := range pieces {
		if len(p) > 0 {
			list = append(list, p)
		}
	}
	return list
}

func (d *direction) forget(list [][]byte) {
	clear(list)
	d.pieces = list[:0]
}

func (c *Conn) move(d *direction, waits bool, pieces [][]byte) (_ int, err error) {
	d.pieces, d.waits = pieces, waits
	op := "read"
	if d == &c.in {
		err = c.raw.Read(d.attempt)
	} else {
		op, err = "write", c.raw.Write(d.attempt)
	}
	switch {
	case err != nil:
		if failed, ok := errors.AsType[*net.OpError](err); ok {
			failed.Op = op // It was "raw-read" or "raw-write".
		}
		return 0, err
	case d.errno == syscall.EAGAIN: // The caller does not wait.
		return 0, nil
	case d.errno != 0:
		err = os.NewSyscallError(op, d.errno)
		return 0, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	case d.moved == 0:
		return 0, io.EOF
	}
	return d.moved, nil
}
