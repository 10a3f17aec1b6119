package follow

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

type tableState struct {
	syncer.StatusTracker
	lowerOffsets atomic.Int64 // offsets of the master that were lower and not taken, in the last round
}

// State returns how the replication of one table goes.
func (f *Follower) State(k entry.Kind) syncer.TableStatus { return f.kinds[k].State() }

// LowerOffsets returns how many offsets of a kind were lower on the master in the last round, and not taken.
func (f *Follower) LowerOffsets(k entry.Kind) int { return int(f.kinds[k].lowerOffsets.Load()) }

// registerMetrics registers the metrics of the tables' progress and of the lower offsets.
func (f *Follower) registerMetrics(meter metric.Meter) {
	syncer.RegisterTableCounter(meter, f.o.Log, "tandem.configsync.legacy.rounds",
		"Answers of the RocketMQ master by result.", "result",
		func(k entry.Kind) map[string]int64 { return f.State(k).RoundsByResult })
	syncer.RegisterTableCounter(meter, f.o.Log, "tandem.configsync.legacy.refused",
		"What was not taken of the RocketMQ master, by reason.", "reason",
		func(k entry.Kind) map[string]int64 { return f.State(k).RefusedByReason })
	set := instrument.New(meter)
	set.Gauges("tandem.configsync.legacy.lower", "{offset}",
		"Offsets of the RocketMQ master that are lower and were not taken.", func(observe instrument.Observe) {
			for _, k := range entry.Kinds() {
				observe(int64(f.LowerOffsets(k)), attribute.String("kind", k.String()))
			}
		})
	set.LogErr(f.o.Log)
}

// isWorthTracing reports whether the copy of a table is rare enough for a trace, given the table's state before it.
// RocketMQ sends complete tables in every round, so only these count: the first copy, the first failure, the first copy
// after a failure, and a change of topics or groups.
func isWorthTracing(c tabletrace.Transfer, before syncer.TableStatus, changed bool) bool {
	if c.Err != nil {
		return before.LastError == nil
	}
	return !before.InSync || changed && !c.Kind.IsOffsetTable()
}
