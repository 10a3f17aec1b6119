package coordinator

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
)

// messageEvent is something that happens to a message.
type messageEvent int

const (
	eventSent messageEvent = iota
	eventReturned
	eventAcknowledged
	eventPostponed
	eventRefused
	eventFiltered
	eventRedelivered
	eventExhausted
	eventSpilled
	eventKinds
)

func (g *group) countLeaseEvents(r inflight.LeasedRange) {
	switch c := g.session; {
	case r.Action == inflight.DeadLetter:
		c.eventCounts[eventExhausted].Add(int64(r.Count))
	case r.Action == inflight.Retry:
		c.eventCounts[eventSpilled].Add(int64(r.Count))
	case r.PriorAttempts > 0:
		c.eventCounts[eventRedelivered].Add(int64(r.Count))
		g.redeliveryCount += int64(r.Count)
	}
}

func (c *Coordinator) registerMetrics() error {
	set := instrument.New(c.opts.Meter)
	set.Totals("configsync.coordinator.messages", "{message}", "Messages, by event", func(o instrument.Observe) {
		for e, name := range [eventKinds]string{
			"sent", "returned", "acknowledged", "postponed", "refused", "filtered",
			"redelivered", "exhausted", "spilled",
		} {
			o(c.eventCounts[e].Load(), attribute.String("event", name))
		}
	})
	gauge := func(name, unit, about string, read func(*session) int64) {
		set.Gauge(name, unit, about, func() int64 {
			if s := c.session.Load(); s != nil {
				return read(s)
			}
			return 0
		})
	}
	gauge("configsync.coordinator.members", "{member}", "Members of groups",
		func(s *session) int64 { return s.usage.members.Load() })
	gauge("configsync.coordinator.subscriptions", "{subscription}", "Pairs of group and topic",
		func(s *session) int64 { return s.usage.subscriptions.Load() })
	gauge("configsync.coordinator.waiting", "{call}", "Calls that wait for messages",
		func(s *session) int64 { return s.usage.waiters.Load() })
	gauge("configsync.coordinator.unfinished", "{message}", "Messages that were handed out and are not acknowledged",
		func(s *session) int64 { return s.usage.openMessages.Load() })
	set.Gauge("configsync.coordinator.mixed", "{group}", "Groups with sharing members and committing consumers",
		func() int64 { return int64(len(c.MixedGroups())) })
	set.Gauge("configsync.coordinator.snapshot.size", "By", "Size of this node's newest snapshot",
		func() int64 { return int64(len(c.snapshotFile.Latest().Data)) })
	set.Gauge("configsync.coordinator.snapshot.unsaved", "{snapshot}", "1 while the disk has no room for it",
		func() int64 { return instrument.OneIf(c.snapshotFile.IsUnsaved()) })
	return set.Err()
}

// traceStartup starts the span for the time after a takeover in which consumers still wait for the coordinator.
func (c *Coordinator) traceStartup(ctx context.Context) trace.Span {
	if c.opts.TakeoverTraceParent != nil {
		ctx = tracing.WithParent(ctx, c.opts.TakeoverTraceParent())
	}
	_, span := c.opts.Tracer.StartStep(ctx, "start coordinator")
	return span
}
