package spans

import (
	"context"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

func TestASilentFollowerCostsBoundedMemory(t *testing.T) {
	recorder := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("test")
	o := New(tracer, &consensus.Status{ID: "n0"}, time.Second)
	_, caller := tracer.Start(t.Context(), "caller")
	const committed = 10
	for index := range raft.Index(maxAppends + 2*committed) {
		o.Proposed(index, []*Caller{CallerOf(caller)})
		o.Sending([]raft.Message{{Type: raft.Append, To: "n1", Index: index - 1, Count: 1, Commit: raft.NoIndex}})
		o.Written(&consensus.Ready{})
		o.Begin(&consensus.Ready{Committed: committed - 1})
	}
	if open := len(o.peer("n1").requests); len(o.appends) != maxAppends || open != maxOpenRequests {
		t.Errorf("the observer holds %d appends and %d requests", len(o.appends), open)
	}
	if oldest := o.appends[0].last; oldest != committed {
		t.Errorf("the oldest append is %d; only the %d committed ones may have made room", oldest, committed)
	}
	caller.End()
	o.Abort(context.Canceled)
	if started, ended := len(recorder.Started()), len(recorder.Ended()); started != ended {
		t.Errorf("%d spans have started, and %d have ended", started, ended)
	}
}
