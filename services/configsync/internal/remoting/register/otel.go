package register

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// registerMetrics registers gauges and counters over States.
func (r *Registrar) registerMetrics(meter metric.Meter) {
	set := instrument.New(meter)
	server := func(st State) attribute.KeyValue { return attribute.String("name_server", st.NameServer) }
	set.Gauges("tandem.configsync.nameserver.registered", "{broker}",
		"1 while this node is registered at the name server, else 0", func(observe instrument.Observe) {
			for _, st := range r.States() {
				observe(instrument.OneIf(st.Registered), server(st))
			}
		})
	set.Totals("tandem.configsync.nameserver.registrations", "{registration}",
		"Registrations at a name server, by result", func(observe instrument.Observe) {
			for _, st := range r.States() {
				observe(st.Registrations, server(st), attribute.String("result", "done"))
				observe(st.Failures, server(st), attribute.String("result", "failed"))
			}
		})
	set.LogErr(r.o.Log)
}
