package store

import (
	"cmp"
	"context"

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

// waitTraced is wait for a put whose trace is recorded.
func (s *Store) waitTraced(ctx context.Context, p *Pending) error {
	put := trace.SpanFromContext(ctx)
	if p.flushed != nil {
		_, span := tracing.StartStep(ctx, s.o.Tracer, "wait for flush")
		err := s.waitFlushed(ctx, p)
		tracing.End(span, cmp.Or(err, p.Err))
		if err != nil || p.Status != PutOK {
			return err
		}
		put.AddEvent("flushed")
	}
	if p.acked == nil || p.Status != PutOK {
		return nil
	}
	_, span := tracing.StartStep(ctx, s.o.Tracer, "wait for slaves",
		trace.WithAttributes(attribute.Int("tandem.acks", p.acks), attribute.Int("acks", p.acks)))
	err := s.waitAcked(ctx, p)
	if s.o.SlavesAt != nil {
		confirmed, behind := s.o.SlavesAt(p.next)
		span.SetAttributes(attribute.StringSlice("tandem.slaves.confirmed", confirmed),
			attribute.StringSlice("tandem.slaves.behind", behind))
	}
	if err == nil && p.Status == PutOK {
		span.AddEvent("acked")
	}
	tracing.End(span, cmp.Or(err, p.Err))
	return err
}
