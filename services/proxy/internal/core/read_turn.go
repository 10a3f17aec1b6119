package core

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// readHeadStart is how long a read waits for another read of its receive, whose storage may hang.
const readHeadStart = 2 * time.Second

// readTurn lets the broker groups of one receive read one at a time, so that no messages cross a link only to be given
// back. The channel holds a value while a broker group has the turn.
type readTurn chan struct{}

// await waits for the turn, at most for readHeadStart, and returns the function that passes it on.
func (t readTurn) await(ctx context.Context) (pass func()) {
	select {
	case t <- struct{}{}:
		return func() { <-t }
	case <-time.After(readHeadStart):
	case <-ctx.Done():
	}
	return func() {}
}

// avoidIfOvertaken is called when a read has ended. If the receive has given it up after its head start, the broker
// group's storage may hang, and the next receives should not wait for it again.
func avoidIfOvertaken(read context.Context, b *route.Broker, began time.Time) (overtaken bool) {
	if overtaken = read.Err() != nil && time.Since(began) >= readHeadStart; overtaken {
		b.RecordReceiveFailure()
	}
	return overtaken
}
