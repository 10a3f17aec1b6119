package route

import (
	"log/slog"
	"testing"

	metricnoop "go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
)

// The fake config sync nodes do not have the call, like those of release 2: each group then starts by its own rule.
func TestAlignStartBesideRelease2(t *testing.T) {
	o := Options{Log: slog.New(slog.DiscardHandler), Tracer: tracenoop.NewTracerProvider(), Meter: metricnoop.Meter{}}
	for _, name := range []string{"a", "b"} {
		storage := clienttest.Start(t, clienttest.Options{})
		o.Brokers = append(o.Brokers,
			Addresses{Name: name, Storages: []string{storage.Addr()}, ConfigSyncs: configtest.Start(t, 1).Addrs()})
	}
	c, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	b, topic := c.brokers[0], Topic{Name: "orders", Shares: []Share{{Broker: c.brokers[0]}, {Broker: c.brokers[1]}}}
	if err := c.AlignStart(t.Context(), b, topic, "billing"); err != nil {
		t.Errorf("at the broker group itself: %v", err)
	}
	if _, found, err := startElsewhere(t.Context(), b, topic, "billing"); found || err != nil {
		t.Errorf("at the other one: %t, %v", found, err)
	}
}
