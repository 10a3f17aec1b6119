package replica

import (
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// scope names this package in spans and metrics.
const scope = "github.com/tandemlog/tandem/pkg/client/ledger/replica"

// registerMetrics reports the status to the client's MeterProvider, until the returned function is called.
func (r *Replica) registerMetrics() (unregister func()) {
	provider := r.client.Providers().MeterProvider
	if provider == nil {
		return func() {}
	}
	// The directory tells the replicas of one process apart.
	set, directory := instrument.New(provider.Meter(scope)), attribute.String("directory", r.folder.dir)
	gauge := func(name, unit, about string, read func(Status) int64) {
		set.Gauges(name, unit, about, func(observe instrument.Observe) { observe(read(r.Status()), directory) })
	}
	gauge("replica.ready", "", "1 if the replica is ready", func(s Status) int64 { return instrument.OneIf(s.Ready) })
	gauge("replica.diverged", "", "1 if the replica has had other results than another one",
		func(s Status) int64 { return instrument.OneIf(s.Diverged) })
	gauge("replica.lag", "{entry}", "Committed entries that are not applied",
		func(s Status) int64 { return s.Committed - s.Applied })
	gauge("replica.staleness", "s", "The state has all that was committed this long ago",
		func(s Status) int64 { return int64(s.Staleness.Seconds()) })
	gauge("replica.waiting", "{command}", "Commands of this replica's callers that are not applied yet",
		func(s Status) int64 { return int64(s.Waiting) })
	snapshotGauge := func(name, unit, about string, read func(SnapshotStatus) int64) {
		set.Gauges(name, unit, about, func(observe instrument.Observe) {
			s := r.Status()
			for place, snapshot := range map[string]SnapshotStatus{"directory": s.Saved, "log": s.Published} {
				if !snapshot.Time.IsZero() {
					observe(read(snapshot), directory, attribute.String("place", place))
				}
			}
		})
	}
	snapshotGauge("replica.snapshot.age", "s", "Time since the last snapshot",
		func(s SnapshotStatus) int64 { return int64(time.Since(s.Time).Seconds()) })
	snapshotGauge("replica.snapshot.size", "By", "Size of the last snapshot",
		func(s SnapshotStatus) int64 { return s.Bytes })
	set.Totals("replica.commands", "{command}", "Commands of all replicas that this one has read from the log",
		func(observe instrument.Observe) { observe(r.progress.commands.Load(), directory) })
	set.Totals("replica.refused", "{command}", "Commands that were not stored for lack of time",
		func(observe instrument.Observe) {
			_, refused := r.queue.counts()
			observe(refused, directory)
		})
	set.LogErr(r.options.Logger)
	return func() { _ = set.Close() } // The provider may have been shut down.
}
