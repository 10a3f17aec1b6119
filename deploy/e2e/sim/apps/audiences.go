package apps

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// audienceTopic is also read by the broadcasting consumer, and by groups with consume.from=earliest.
	audienceTopic = "classic-fifo"
	// The broadcasting consumer runs for up to longestStay, and is then away for up to longestAbsence. Now and then it
	// is away for longAbsence, after which no truncation is recent any more.
	longestStay, longestAbsence, longAbsence = 3 * time.Minute, 90 * time.Second, 12 * time.Minute
	longAbsenceOnceIn                        = 8
)

// offsetFile has the offsets of a broadcasting consumer. It outlasts the consumer's restarts.
type offsetFile map[queue]*position

// newAudience makes a classic consumer whose listener never fails. It is not among the clients that must be served.
func (a *Apps) newAudience(group, model, from string, to *judge.Audience) classicConsumer {
	c := newClassicConsumer(client{a, group + "/consumer"}, group, model, from, audienceTopic)
	c.listener = func(_ context.Context, q queue, v *record.View) {
		if c.broadcasts {
			c.logf("gets %s from %v at %d", IDOf(v.Body), q, v.QueueOffset)
		}
		to.Deliver(IDOf(v.Body))
	}
	return c
}

// broadcast runs a broadcasting consumer until ctx ends. Until sending is closed, it is away from time to time.
func (a *Apps) broadcast(ctx context.Context, sending <-chan struct{}) {
	const group = "broadcast"
	audience, file := a.o.History.Broadcaster(group, audienceTopic), offsetFile{}
	for ctx.Err() == nil {
		c := a.newAudience(group, broadcasting, fromFirst, audience)
		c.file = file
		c.runUntil(ctx, func() {
			if !sleepWhile(ctx, sending, rand.N(longestStay)) {
				<-ctx.Done()
			}
		})
		absence := rand.N(longestAbsence)
		if rand.N(longAbsenceOnceIn) == 0 {
			absence = longAbsence
		}
		c.logf("stops for %v", absence)
		sleepWhile(ctx, sending, absence)
	}
}

// sleepWhile reports whether the time has passed before sending was closed or ctx ended.
func sleepWhile(ctx context.Context, sending <-chan struct{}, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-sending:
	case <-ctx.Done():
	}
	return false
}

// StartEarliest has Run start a classic member of a new group with consume.from=earliest, whose client would begin at
// the end. The member stops when it has got the messages from before the group was created.
func (a *Apps) StartEarliest(group string, created time.Time) {
	audience := a.o.History.EarliestGroup(group, audienceTopic, created)
	c := a.newAudience(group, clustering, fromLast, audience)
	a.latecomers <- func(ctx context.Context) {
		c.logf("starts")
		c.runUntil(ctx, func() {
			for backoff.Sleep(ctx, commitInterval) && !audience.HasAll() {
			}
		})
		c.logf("stops")
	}
}

// runUntil runs the consumer until wait returns.
func (c classicConsumer) runUntil(ctx context.Context, wait func()) {
	ctx, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		c.run(ctx)
	}()
	wait()
	stop()
	<-stopped
}
