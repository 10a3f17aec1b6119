package store

import (
	"cmp"
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// traceAppend shows in a recorded trace that a put has been appended. The span of the write begins with the encoding,
// so it includes the wait for the writes of other puts.
func (s *Store) traceAppend(e *entry, withSpan bool) {
	offset, topic := attribute.Int64("tandem.offset", e.batch.At.Offset), e.topic
	if len(e.Messages) > 0 {
		topic = e.Messages[0].Topic
	}
	if withSpan {
		_, span := tracing.StartStep(e.Context, s.o.Tracer, "write", trace.WithTimestamp(e.Pending.began),
			trace.WithAttributes(offset, attribute.String("messaging.destination.name", topic)))
		span.End()
	}
	trace.SpanFromContext(e.Context).AddEvent("appended",
		trace.WithAttributes(offset, attribute.Int64("offset", e.batch.At.Offset)))
}

// WaitsTwice reports whether the put needs both the flush and slaves.
func (p *Pending) WaitsTwice() bool { return p.flushed != nil && p.acked != nil }

// waitTraced is wait for a put whose trace is recorded. The first span begins at the append, because the caller may
// have waited for other puts since then.
func (s *Store) waitTraced(ctx context.Context, p *Pending) error {
	put, since := trace.SpanFromContext(ctx), p.appendedAt
	if p.flushed != nil {
		_, span := tracing.StartStep(ctx, s.o.Tracer, "wait for flush", trace.WithTimestamp(since))
		err := s.waitFlushed(ctx, p)
		tracing.End(span, cmp.Or(err, p.Err))
		if err != nil || p.Status != PutOK {
			return err
		}
		put.AddEvent("flushed")
		since = time.Now()
	}
	if p.acked == nil || p.Status != PutOK {
		return nil
	}
	_, span := tracing.StartStep(ctx, s.o.Tracer, "wait for slaves", trace.WithTimestamp(since),
		trace.WithAttributes(attribute.Int("tandem.acks", p.acks), attribute.Int("acks", p.acks)))
	err := s.waitAcked(ctx, p)
	if s.o.SlavesAt != nil {
		confirmed, behind := s.o.SlavesAt(p.next)
		span.SetAttributes(attribute.StringSlice("tandem.slaves.confirmed", confirmed),
			attribute.StringSlice("tandem.slaves.behind", behind))
	}
	if awaited := p.stages.AwaitedSlaves; awaited != nil {
		span.SetAttributes(attribute.StringSlice("tandem.slaves.awaited", awaited))
	}
	if err == nil && p.Status == PutOK {
		span.AddEvent("acked")
	}
	tracing.End(span, cmp.Or(err, p.Err))
	return err
}
