package produce

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// mostLaterTries bounds the tries that a Trail keeps beside the first one. The last try is always among them.
const mostLaterTries = 15

// Trail keeps a few times of a send that is not sampled, from which its trace can be made afterwards. The puts of one
// send may share it. Its zero value is empty.
type Trail struct {
	mu    sync.Mutex
	first pastTry // Most sends have one try, which thus needs no allocation.
	later []pastTry
}

// pastTry is what remains of a try that a link has taken.
type pastTry struct {
	storageAddr   string
	queued, ended time.Time
	timing        *storagev1.SendTiming
	err           error
	status        storagev1.PutStatus
	isBatch       bool
}

// add takes a try that has just ended. The trail may be nil.
func (r *Trail) add(t *Try) {
	if r == nil || t.send.Came.IsZero() || errors.Is(t.err, errNotQueued) {
		return
	}
	past := pastTry{
		storageAddr: t.storageAddr, queued: t.send.Came, ended: time.Now(), timing: t.timing, err: t.err,
		isBatch: t.send.IsBatch,
	}
	if t.err == nil {
		past.status = t.results[0].GetStatus()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first.queued.IsZero() {
		r.first = past
	} else {
		r.later = append(r.later[:min(len(r.later), mostLaterTries-1)], past)
	}
}

// Trace adds the steps of a send that has just ended to the trace of ctx. The send began at the given time.
func (r *Trail) Trace(ctx context.Context, tracer trace.Tracer, began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	wait, since := "wait in proxy", began
	for _, t := range append([]pastTry{r.first}, r.later...) {
		if t.queued.IsZero() {
			break
		}
		if t.queued.After(since) {
			tracing.AddStep(ctx, tracer, wait, since, t.queued)
		}
		t.trace(ctx, tracer)
		if wait, since = "wait in proxy", t.ended; t.err != nil && !errors.Is(t.err, sendgroup.ErrNotNext) {
			wait = "wait for master"
		}
	}
	if now := time.Now(); now.Sub(since) > time.Millisecond { // No further try has come about.
		tracing.AddStep(ctx, tracer, wait, since, now)
	}
}

func (t pastTry) trace(ctx context.Context, tracer trace.Tracer) {
	ctx, span := tracer.Start(ctx, sendgroup.MethodOf(t.isBatch), trace.WithSpanKind(trace.SpanKindClient),
		trace.WithTimestamp(t.queued), trace.WithAttributes(tracing.Server(t.storageAddr)...))
	sendgroup.TraceTiming(ctx, tracer, t.timing, t.queued, t.ended)
	if t.err == nil && t.status != client.StatusOK {
		tracing.Fail(span, client.StatusName(t.status), "the master has not confirmed the put")
	}
	tracing.End(span, t.err, tracing.EndTime(span, t.ended))
}
