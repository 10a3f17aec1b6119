package node

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// Lease implements Consumer.
func (c consumer) Lease(ctx context.Context, req coordinator.Request) (*coordinator.Batch, error) {
	return c.client.Receive(ctx, req)
}

// Outcome is what becomes of a leased message.
type Outcome int

// Outcomes.
const (
	// Acknowledge finishes the message.
	Acknowledge Outcome = iota
	// Postpone makes it visible again after Settlement.Invisible.
	Postpone
	// DeadLetter moves it to the dead letters of its group.
	DeadLetter
)

// Settlement is the outcome of messages that a group has leased from a topic.
type Settlement struct {
	Group, Topic string
	Outcome      Outcome
	Invisible    time.Duration
}

// Settle implements Consumer.
func (c consumer) Settle(ctx context.Context, s Settlement, handles ...string) []error {
	if s.Outcome == Acknowledge {
		return c.client.Ack(ctx, s.Group, s.Topic, handles...)
	}
	errs := make([]error, len(handles))
	for i, handle := range handles {
		if s.Outcome == Postpone {
			errs[i] = c.client.ChangeInvisible(ctx, s.Group, s.Topic, handle, s.Invisible)
		} else {
			errs[i] = c.client.DeadLetter(ctx, s.Group, s.Topic, handle)
		}
	}
	return errs
}
