//go:build !linux || race || portable

package rawsocket

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// systemCall is readv or writev, which tell the race detector what they touch.
type systemCall func(fd int, pieces [][]byte) (int, error)

func readCall() systemCall  { return unix.Readv }
func writeCall() systemCall { return unix.Writev }

func (c systemCall) run(fd uintptr, pieces [][]byte) (int, syscall.Errno) {
	n, err := c(int(fd), pieces)
	errno, _ := errors.AsType[syscall.Errno](err)
	return n, errno
}
