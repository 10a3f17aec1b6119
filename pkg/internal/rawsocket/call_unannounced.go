//go:build linux && !race && !portable

package rawsocket

import (
	"syscall"
	"unsafe"
)

const supported = true

// maxUnannounced is the most bytes that an unannounced call moves. Copying them takes about 100 µs.
const maxUnannounced = 256 << 10

// systemCall is readv or writev.
type systemCall struct {
	number uintptr
	vector []syscall.Iovec
	inBulk bool // The last call has moved at least maxUnannounced bytes.
}

func readCall() systemCall  { return systemCall{number: syscall.SYS_READV} }
func writeCall() systemCall { return systemCall{number: syscall.SYS_WRITEV} }

func (c *systemCall) run(fd uintptr, pieces [][]byte) (int, syscall.Errno) {
	var n uintptr
	var errno syscall.Errno
	if c.prepare(pieces, allowsUnannounced.Load()) {
		n, _, errno = syscall.Syscall(c.number, fd, uintptr(unsafe.Pointer(&c.vector[0])), uintptr(len(c.vector)))
	} else {
		n, _, errno = syscall.RawSyscall(c.number, fd, uintptr(unsafe.Pointer(&c.vector[0])), uintptr(len(c.vector)))
	}
	clear(c.vector)
	if errno != 0 {
		return 0, errno
	}
	c.inBulk = n >= maxUnannounced
	return int(n), 0
}

// prepare fills the vector. A large buffer does not say how much a read will get, so a read is shortened instead of
// announced, unless the previous one was large.
func (c *systemCall) prepare(pieces [][]byte, mayBeUnannounced bool) (announce bool) {
	c.vector = c.vector[:0]
	size, shorten := 0, mayBeUnannounced && c.number == syscall.SYS_READV && !c.inBulk
	for _, p := range pieces {
		if shorten {
			if p = p[:min(len(p), maxUnannounced-size)]; len(p) == 0 {
				break
			}
		}
		v := syscall.Iovec{Base: &p[0]}
		v.SetLen(len(p))
		c.vector, size = append(c.vector, v), size+len(p)
	}
	return !mayBeUnannounced || size > maxUnannounced
}
