package faults

import (
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/tcplink"
)

// Link is a TCP link with faults.
type Link = tcplink.Link

// The ways of bytes over a link.
const (
	Up   = tcplink.Up
	Down = tcplink.Down
)

// NewLink listens on a port of this machine, 0 for any.
func NewLink(port int, targets ...string) (*Link, error) {
	return tcplink.Listen(spawn.Loopback(port), targets...)
}
