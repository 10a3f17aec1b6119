//go:build !linux || portable

package grpcx

import (
	"syscall"
	"time"
)

func clearUserTimeout(syscall.RawConn) {}

// unansweredAtSocket knows nothing, so the system's own limits end the connection of a vanished client.
func unansweredAtSocket(syscall.RawConn) time.Duration { return 0 }
