package telemetry

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// randomIDs makes the ids of traces and spans. The id of a root follows from its trace's id; see tracing.RootID.
type randomIDs struct{}

// NewIDs implements sdktrace.IDGenerator.
func (r randomIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	var id trace.TraceID
	high, low := r.NewSpanID(ctx, id), r.NewSpanID(ctx, id)
	copy(id[:], high[:])
	copy(id[len(high):], low[:])
	return id, tracing.RootID(id)
}

// NewSpanID implements sdktrace.IDGenerator.
func (randomIDs) NewSpanID(context.Context, trace.TraceID) (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(rand.Uint64(), 1)) // The id 0 is not valid.
	return id
}
