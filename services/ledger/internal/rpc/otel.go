package rpc

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
)

// Telemetry is where a service counts and traces.
type Telemetry struct {
	Refused *peer.Refusals
	Meter   metric.Meter
	Tracer  trace.Tracer // If it is nil, the requests of streams have no spans.
}

// instruments count what was appended for clients of this node.
type instruments struct {
	entries         metric.Int64Counter
	fresh, repeated metric.MeasurementOption

	durations metric.Float64Histogram
	// These options are slices, because a call with a single option would allocate one.
	committed, failed []metric.RecordOption
}

func newInstruments(meter metric.Meter) (i instruments, err error) {
	set := instrument.New(meter)
	i.fresh = metric.WithAttributeSet(attribute.NewSet(attribute.Bool("repeated", false)))
	i.repeated = metric.WithAttributeSet(attribute.NewSet(attribute.Bool("repeated", true)))
	i.entries = set.Counter("ledger.appended", "{entry}",
		"Entries that were committed for clients of this node; repeated: they had been committed before")
	i.durations = set.Seconds("ledger.append.duration", "Time from a request to append until its commit or failure",
		0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10)
	i.committed = []metric.RecordOption{metric.WithAttributes(attribute.String("result", "committed"))}
	i.failed = []metric.RecordOption{metric.WithAttributes(attribute.String("result", "failed"))}
	return i, set.Err()
}

// waited records how long some appends have waited for their outcome.
func (i *instruments) waited(ctx context.Context, appends uint64, since time.Time, err error) {
	result := i.committed
	if err != nil {
		result = i.failed
	}
	took := time.Since(since).Seconds()
	for range appends {
		i.durations.Record(ctx, took, result...)
	}
}

func (i *instruments) appended(entries, repeated int) {
	if fresh := entries - repeated; fresh > 0 {
		i.entries.Add(context.Background(), int64(fresh), i.fresh)
	}
	if repeated > 0 {
		i.entries.Add(context.Background(), int64(repeated), i.repeated)
	}
}
