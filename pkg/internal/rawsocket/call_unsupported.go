//go:build !unix

package rawsocket

import "syscall"

const supported = false

// systemCall is never run, because New makes no Conn on this system.
type systemCall struct{}

func readCall() systemCall  { return systemCall{} }
func writeCall() systemCall { return systemCall{} }

func (systemCall) run(uintptr, [][]byte) (int, syscall.Errno) { return 0, syscall.EINVAL }
