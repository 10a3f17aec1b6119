//go:build !linux || portable

package link

import "net"

// Take leaves the connection to Go's poller.
func Take(conn net.Conn) net.Conn { return conn }

func (f *fileStep) try(uintptr) bool {
	f.err = errNoSendfile
	return true
}

func setCongestion(uintptr, string) error { return nil }
