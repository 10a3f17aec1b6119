package app

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"
)

// connectMoment is the time after which a peer that takes no connection counts as unreachable. The address of a dead
// container refuses nothing, so the attempt itself fails only after seconds.
const connectMoment = 400 * time.Millisecond

// connects reports whether there is a connection to a peer, or one comes about within connectMoment.
func (a *app) connects(ctx context.Context, addr string) bool {
	conn, err := a.conns.Get(addr)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, connectMoment)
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
