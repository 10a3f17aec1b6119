//go:build !linux || portable

package grpcx

import (
	"syscall"
	"time"
)

func clearUserTimeout(syscall.RawConn) {}

// unansweredAtSocket knows nothing, so the system's own limits end the connection of a vanished client.
func unansweredAtSocket(syscall.RawConn) time.Duration { return 0 }

func acknowledgedAtSocket(syscall.RawConn) uint64 { return 0 }

func unreadAtSocket(syscall.RawConn) int { return 0 }
