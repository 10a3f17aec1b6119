package mastership

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// instruments are the counters of this package.
type instruments struct {
	roleChanges, followAnswers, elections, masterChanges, refusedPuts counter
}

// counter counts by the values of its labels.
type counter struct {
	metric.Int64Counter
	labels []string
}

func (c counter) add(values ...string) { c.addN(1, values...) }

func (c counter) addN(n int64, values ...string) {
	attrs := make([]attribute.KeyValue, len(values))
	for i, v := range values {
		attrs[i] = attribute.String(c.labels[i], v)
	}
	c.Add(context.Background(), n, metric.WithAttributes(attrs...))
}

func newInstruments(meter metric.Meter, m *Manager) (instruments, error) {
	if meter == nil {
		meter = noop.Meter{}
	}
	set := instrument.New(meter)
	set.Gauge("storage.role.epoch", "{epoch}", "The last epoch of this node's log.",
		func() int64 { return m.State().Lineage.Epochs.Last().Epoch })
	set.Gauge("storage.role.open", "{master}", "1 on a writable master, else 0.",
		func() int64 { return instrument.OneIf(m.State().Writable && !m.opts.Sites.Drill) })
	m.sites.registerGauges(set)
	count := func(name, unit, about string, labels ...string) counter {
		return counter{set.Counter(name, unit, about), labels}
	}
	i := instruments{
		roleChanges: count("storage.role.changes", "{change}",
			"Changes of the role, by the role that came of it.", "role"),
		followAnswers: count("storage.follow.answers", "{answer}",
			"First answers to slaves that want to follow, by action and reason.", "action", "reason"),
		elections:     count("storage.elections", "{election}", "Candidacies of this node, by result.", "result"),
		masterChanges: count("storage.master.changes", "{change}", "Times that this node became master, by cause.", "cause"),
		refusedPuts: count("storage.puts.refused", "{put}",
			"Puts that were answered NOT_MASTER, by reason.", "reason"),
	}
	if err := set.Err(); err != nil || !m.opts.AutoFailover {
		return i, err
	}
	// A series that begins at 1 shows no increase.
	for _, result := range []string{"elected", "lost", "yielded"} {
		i.elections.addN(0, result)
	}
	for _, cause := range []string{"failover", "planned", "operator"} {
		i.masterChanges.addN(0, cause)
	}
	set.Gauge("storage.failover.ready", "{group}", "1 while the group would survive the loss of its master, else 0.",
		func() int64 { r, _ := m.Readiness(); return instrument.OneIf(r.NotReadyReason == "") })
	if m.opts.Pair != nil {
		set.Gauge("storage.witness.usable", "{witness}", "1 while the witness responds and has the pair's record, else 0.",
			func() int64 { p, _ := m.PairStatus(); return instrument.OneIf(p.WitnessFault == "") })
		set.Gauge("storage.one_copy", "{master}", "1 while this master confirms puts without its slave, else 0.",
			func() int64 { p, _ := m.PairStatus(); return instrument.OneIf(p.ConfirmsAlone) })
	}
	_, err := meter.Float64ObservableGauge("storage.master.silence", metric.WithUnit("s"),
		metric.WithDescription("Time since a master was last known to serve."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			r, _ := m.Readiness()
			o.Observe(r.MasterSilence.Seconds())
			return nil
		}))
	return i, errors.Join(set.Err(), err)
}
