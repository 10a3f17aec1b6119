package world

import (
	"context"
	"net"
	"strconv"

	"github.com/tandemlog/tandem/pkg/network"
)

// WithNames returns sockets that also dial a machine by its name, which has the machine's present address unless
// Redirect says otherwise.
func (w *World) WithNames(s network.Sockets) network.Sockets { return resolver{s, w} }

type resolver struct {
	network.Sockets
	w *World
}

// Dial implements network.Sockets.
func (r resolver) Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	name, port, _ := net.SplitHostPort(addr) // the sockets refuse a wrong address
	for _, m := range r.w.Machines {
		if number, err := strconv.ParseUint(port, 10, 16); err == nil && m.Name == name {
			if r.w.Redirected() {
				m = r.w.Groups[0].Standby
			}
			addr = m.Address(uint16(number))
		}
	}
	return r.Sockets.Dial(ctx, protocol, addr)
}
