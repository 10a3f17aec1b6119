//go:build !linux || portable

package lane

import "syscall"

// setSilenceTimeout leaves the kernel's own timeout in place.
func setSilenceTimeout(syscall.RawConn) {}
