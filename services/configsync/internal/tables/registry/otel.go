package registry

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// metrics are the instruments of this package.
type metrics struct {
	saveFailures metric.Int64Counter
	commits      metric.Int64Counter
	outcomeAttrs [table.Stale + 1][]metric.AddOption // They are made once, as commits are frequent.
	*instrument.Set
}

func newMetrics(m metric.Meter, r *Registry) (*metrics, error) {
	set := instrument.New(m)
	out := &metrics{
		Set:          set,
		saveFailures: set.Counter("configsync.save.failures", "{write}", "Writes of a JSON file that failed, by kind of table"),
		commits:      set.Counter("configsync.commits", "{commit}", "Commits of consumer offsets, by outcome"),
	}
	for outcome, name := range [...]string{table.Taken: "taken", table.Lower: "lower", table.Stale: "stale"} {
		set := attribute.NewSet(attribute.String("outcome", name))
		out.outcomeAttrs[outcome] = []metric.AddOption{metric.WithAttributeSet(set)}
	}
	values := []struct {
		name, unit, about string
		value             func(TableState) int64
	}{
		{"configsync.table.entries", "{entry}", "Entries of a table", func(s TableState) int64 { return int64(s.EntryCount) }},
		{"configsync.table.counter", "{change}", "Counter of a table's version", func(s TableState) int64 { return s.Version.Counter }},
		{"configsync.table.whole", "{table}", "1, or 0 for a table that is incomplete and not served", func(s TableState) int64 {
			return instrument.OneIf(s.BrokenErr == nil)
		}},
		{"configsync.journal.size", "By", "Size of the journal segment that is written", func(s TableState) int64 { return s.CurrentSegmentBytes }},
	}
	for _, v := range values {
		set.Gauges(v.name, v.unit, v.about, func(observe instrument.Observe) {
			for _, kind := range entry.Kinds() {
				observe(v.value(r.State(kind)), attribute.String("kind", kind.String()))
			}
		})
	}
	return out, set.Err()
}

func (m *metrics) countSaveFailure(kind entry.Kind) {
	m.saveFailures.Add(context.Background(), 1, metric.WithAttributes(attribute.String("kind", kind.String())))
}

func (m *metrics) countCommits(r CommitCounts) {
	for outcome, n := range [...]int{table.Taken: r.Accepted, table.Lower: r.BelowStored, table.Stale: r.OlderThanReset} {
		if n > 0 {
			m.commits.Add(context.Background(), int64(n), m.outcomeAttrs[outcome]...)
		}
	}
}
