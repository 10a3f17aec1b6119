package rpc

import (
	"context"
	"errors"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// activeSend is one send of a proxy, from its arrival until its answer.
type activeSend struct {
	store.Put
	number, after uint64
	count         int // is the number of its messages.
	call          grpcx.Measurement
	span          trace.Span // is nil unless its trace is recorded.
}

// activate fills in an empty activeSend, whose messages it appends to a list. It checks what the store does not.
func (s *Sends) activate(
	ctx context.Context, a *activeSend, send *sendgroup.Send, list []store.Message,
) []store.Message {
	a.number, a.after, a.count = send.Number, send.PredecessorNumber, len(send.Messages)
	a.Context, a.IsBatch = ctx, send.IsBatch
	a.Wait = store.Wait{
		Acks: -1, Deadline: send.Deadline, Came: send.Came, NonBlocking: true, AwaitSlaves: s.o.AutoFailover,
		Unrefusable: send.Unrefusable,
	}
	method := s.put
	if send.IsBatch {
		method = s.putBatch
	}
	a.call = method.Measure(ctx)
	if send.TraceParent != "" && s.o.Tracer != nil {
		a.Context, a.span = send.StartSpan(tracing.WithParent(ctx, send.TraceParent), s.o.Tracer, trace.SpanKindServer)
	}
	if send.QueueID < 0 {
		a.Err = errdefs.Invalid("queue_id", "%d is negative", send.QueueID)
	}
	for i := range send.Messages {
		m, id := &send.Messages[i], send.PutID
		if id != 0 {
			id += uint64(i)
		}
		if !utf8.Valid(m.Properties) {
			a.Err = errdefs.Invalid("properties", "are not UTF-8").With("message", i)
		}
		list = append(list, store.Message{
			Topic: m.Topic, QueueID: send.QueueID, Routed: true, Flag: m.Flag, SysFlag: m.SysFlag,
			BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, ReconsumeTimes: m.ReconsumeTimes, Body: m.Body,
			Properties: m.Properties, PutID: id, FirstTry: send.FirstTryAtMillis, Age: send.AgeMillis,
		})
	}
	a.Messages = list[len(list)-a.count:]
	return list
}

// conclude waits for the flush and the slaves of a send that the store has taken.
func (s *Sends) conclude(a *activeSend) {
	if a.Err == nil {
		_, a.Err = s.service.store.Finish(a.Context, &a.Pending)
	}
}

// outcome ends a concluded send. It fills in the empty results, unless the send has an error.
func (a *activeSend) outcome(results []*storagev1.PutResult) sendgroup.Outcome {
	o := sendgroup.Outcome{SendNumber: a.number}
	switch {
	case a.Err == nil && a.IsBatch:
		for i, result := range results {
			setProxyResult(result, &a.Pending.Batch[i])
		}
		o.Results = results
	case a.Err == nil:
		setProxyResult(results[0], &a.Pending.Result)
		o.Results = results
	case errors.Is(a.Err, store.ErrNotNext):
		o.Err = sendgroup.ErrNotNext
	case a.IsBatch:
		o.Err = asOverGRPC(a.Err)
	default:
		o.Err = asOverGRPC(underField("message", a.Err))
	}
	a.call.End(o.Err)
	if a.span != nil {
		linkTrace(a.Context, a.count == 1, o.Results...)
		sendgroup.EndSpan(a.span, o.Err)
	}
	if errors.Is(a.Err, store.ErrNoRoom) {
		o.Err = sendgroup.ErrNoRoom
	}
	if a.Err == nil && a.Pending.OutlivedEpoch() { // Clients would take its status for a promise that it is stored.
		o.Results, o.Err = nil, sendgroup.ErrEpochEnded
	}
	return o
}

// asOverGRPC gives a proxy of this process the error that any other proxy would get.
func asOverGRPC(err error) error { return grpcx.FromStatus(grpcx.ToStatus(err)) }
