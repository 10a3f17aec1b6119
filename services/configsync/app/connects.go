package app

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"
)

// connectTimeout is the time after which a peer that takes no connection counts as unreachable. The address of a dead
// container refuses nothing, so the attempt itself fails only after seconds.
const connectTimeout = 400 * time.Millisecond

// isReachable reports whether there is a connection to a peer, or one comes about within connectTimeout.
func (a *app) isReachable(ctx context.Context, addr string) bool {
	conn, err := a.conns.Get(addr)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		state := conn.GetState()
		if state != connectivity.Idle && state != connectivity.Connecting {
			return state == connectivity.Ready
		}
		if conn.Connect(); !conn.WaitForStateChange(ctx, state) {
			return false
		}
	}
}
