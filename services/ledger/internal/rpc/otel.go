package rpc

import (
	"context"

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
}

func newInstruments(meter metric.Meter) (i instruments, err error) {
	set := instrument.New(meter)
	i.fresh = metric.WithAttributeSet(attribute.NewSet(attribute.Bool("repeated", false)))
	i.repeated = metric.WithAttributeSet(attribute.NewSet(attribute.Bool("repeated", true)))
	i.entries = set.Counter("ledger.appended", "{entry}",
		"Entries that were committed for clients of this node; repeated: they had been committed before")
	return i, set.Err()
}

func (i *instruments) appended(entries, repeated int) {
	if fresh := entries - repeated; fresh > 0 {
		i.entries.Add(context.Background(), int64(fresh), i.fresh)
	}
	if repeated > 0 {
		i.entries.Add(context.Background(), int64(repeated), i.repeated)
	}
}
