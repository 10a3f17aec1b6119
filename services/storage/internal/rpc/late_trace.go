package rpc

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// quickSend is the time below which the answer to a proxy does not say where its sends have spent it.
const quickSend = 10 * time.Millisecond

func timingOf(stages store.Stages) *storagev1.SendTiming {
	return &storagev1.SendTiming{
		QueueMicros: stages.Queue.Microseconds(), WriteMicros: stages.Write.Microseconds(),
		FlushMicros: stages.Flush.Microseconds(), SlavesMicros: stages.Slaves.Microseconds(),
		AwaitedSlaves: stages.AwaitedSlaves,
	}
}

// sharedTiming returns the times of sends that are answered together, or nil if they were quick. They have been written
// together, and the first one has waited for all.
func sharedTiming(sends []*activeSend) *storagev1.SendTiming {
	i := slices.IndexFunc(sends, func(a *activeSend) bool { return a.Err == nil && a.Pending.Offset >= 0 })
	switch took := time.Since(sends[max(i, 0)].Wait.Came); {
	case took < quickSend:
		return nil
	case i < 0:
		return timingOf(store.Stages{Queue: took})
	}
	return timingOf(sends[i].Pending.Stages())
}

// traceLate gives a call's put its trace after all, if it was not sampled, and was slow or has failed. The put is empty
// if the store has not taken it.
func (s *MessageServer) traceLate(call context.Context, method string, began time.Time, p *store.Pending, err error) {
	if tracing.Recorded(call) {
		return
	}
	err = cmp.Or(err, p.Err)
	ctx, span := tracing.StartLate(s.Tracer, method[1:], began, err != nil)
	if span == nil {
		return
	}
	tracing.LinkToCaller(call, span)
	if p.Status != postponed && p.Offset >= 0 {
		span.SetAttributes(attribute.String("messaging.message.id", p.MessageID), attribute.Int64("tandem.offset", p.Offset))
		sendgroup.TraceTiming(ctx, s.Tracer, timingOf(p.Stages()), began, time.Now())
	}
	tracing.End(span, err)
}

// traceStreamLate is traceLate for the puts of one request. Of neighbours with the same status, the last stands for all.
func (s *MessageServer) traceStreamLate(call context.Context, ps []store.Pending) {
	for i := range ps {
		if p := &ps[i]; p.Status != postponed && (i+1 == len(ps) || ps[i+1].Status != p.Status) {
			s.traceLate(call, storagev1.MessageService_PutStream_FullMethodName, p.Came(), p, nil)
		}
	}
}
