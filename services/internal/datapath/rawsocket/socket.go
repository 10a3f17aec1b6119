package rawsocket

import (
	"io"
	"os"
	"syscall"
)

// maxPieces is the most pieces that one system call takes.
const maxPieces = 1024

// Socket is the socket of a connection. One goroutine at a time reads it, and one writes it. The connection's deadlines
// apply.
type Socket struct{ in, out direction }

// direction has the state of one read or write, so that a call allocates no closure.
type direction struct {
	name       string
	await      func(attempt func(fd uintptr) bool) error
	attempt    func(fd uintptr) bool
	systemCall systemCall

	pieces [][]byte // The first one is not empty.
	waits  bool
	moved  int
	errno  syscall.Errno
}

// New returns nil if raw is nil.
func New(raw syscall.RawConn) *Socket {
	if raw == nil {
		return nil
	}
	s := &Socket{
		in:  direction{name: "read", await: raw.Read, systemCall: readCall()},
		out: direction{name: "write", await: raw.Write, systemCall: writeCall()},
	}
	s.in.attempt, s.out.attempt = s.in.try, s.out.try
	return s
}

// Read implements io.Reader.
func (s *Socket) Read(p []byte) (int, error) { return s.in.moveOnce(true, p) }

// ReadFull fills all pieces.
func (s *Socket) ReadFull(pieces ...[]byte) error { return s.in.moveAll(pieces...) }

// WriteAll writes all pieces.
func (s *Socket) WriteAll(pieces ...[]byte) error { return s.out.moveAll(pieces...) }

// TryWrite returns how many bytes the socket has taken at once. A lasting error shows at the next write that waits.
func (s *Socket) TryWrite(pieces ...[]byte) int {
	n, _ := s.out.moveOnce(false, pieces...)
	return n
}

func (d *direction) try(fd uintptr) (done bool) {
	for d.errno = syscall.EINTR; d.errno == syscall.EINTR; {
		d.moved, d.errno = d.systemCall.run(fd, d.pieces[:min(len(d.pieces), maxPieces)])
	}
	return d.errno != syscall.EAGAIN || !d.waits
}

func (d *direction) moveOnce(waits bool, pieces ...[]byte) (int, error) {
	list := d.keep(pieces)
	defer d.forget(list)
	if len(list) == 0 {
		return 0, nil
	}
	return d.move(waits, list)
}

func (d *direction) moveAll(pieces ...[]byte) error {
	list := d.keep(pieces)
	defer d.forget(list)
	for left := list; len(left) > 0; {
		n, err := d.move(true, left)
		if err != nil {
			return err
		}
		for len(left) > 0 && n >= len(left[0]) {
			n, left = n-len(left[0]), left[1:]
		}
		if n > 0 {
			left[0] = left[0][n:]
		}
	}
	return nil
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

func (d *direction) move(waits bool, pieces [][]byte) (int, error) {
	d.pieces, d.waits = pieces, waits
	switch err := d.await(d.attempt); {
	case err != nil:
		return 0, err
	case d.errno != 0:
		return 0, os.NewSyscallError(d.name, d.errno)
	case d.moved == 0:
		return 0, io.EOF
	}
	return d.moved, nil
}
