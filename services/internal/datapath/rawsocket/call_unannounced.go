//go:build linux && !race && !portable

package rawsocket

import (
	"syscall"
	"unsafe"
)

// systemCall is readv or writev.
type systemCall struct {
	number uintptr
	vector []syscall.Iovec
}

func readCall() systemCall  { return systemCall{number: syscall.SYS_READV} }
func writeCall() systemCall { return systemCall{number: syscall.SYS_WRITEV} }

func (c *systemCall) run(fd uintptr, pieces [][]byte) (int, syscall.Errno) {
	c.vector = c.vector[:0]
	for _, p := range pieces {
		v := syscall.Iovec{Base: &p[0]}
		v.SetLen(len(p))
		c.vector = append(c.vector, v)
	}
	n, _, errno := syscall.RawSyscall(c.number, fd, uintptr(unsafe.Pointer(&c.vector[0])), uintptr(len(c.vector)))
	clear(c.vector)
	return int(n), errno
}
