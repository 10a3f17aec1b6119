//go:build unix && (!linux || race || portable)

package rawsocket

import (
	"errors"
	"syscall"
)

const supported = true

// systemCall is a function of package syscall. The race detector orders only those with the calls of a peer's net.Conn.
type systemCall func(fd int, piece []byte) (int, error)

func readCall() systemCall  { return syscall.Read }
func writeCall() systemCall { return syscall.Write }

func (c systemCall) run(fd uintptr, pieces [][]byte) (moved int, errno syscall.Errno) {
	for _, p := range pieces {
		n, err := c(int(fd), p)
		if err != nil && moved == 0 {
			errno, _ = errors.AsType[syscall.Errno](err)
		}
		if moved += max(n, 0); n < len(p) {
			break
		}
	}
	return moved, errno
}
