package telemetry_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	metricscollector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/telemetry"
)

// countedMetrics is a collector of metrics that counts its calls.
type countedMetrics struct {
	allMetrics
	calls atomic.Int64
}

func (c *countedMetrics) Export(
	ctx context.Context, r *metricscollector.ExportMetricsServiceRequest,
) (*metricscollector.ExportMetricsServiceResponse, error) {
	c.calls.Add(1)
	return c.allMetrics.Export(ctx, r)
}

// serveSignals starts a collector that counts exports of spans, and takes metrics unless that is nil.
func serveSignals(t *testing.T, metrics *countedMetrics) (addr string, exports *atomic.Int64) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, exports := grpc.NewServer(), new(atomic.Int64)
	if metrics != nil {
		metricscollector.RegisterMetricsServiceServer(s, metrics)
	}
	collector.RegisterTraceServiceServer(s, &traces{answer: func(context.Context) error { exports.Add(1); return nil }})
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() { s.Stop(); <-served })
	return ln.Addr().String(), exports
}

func TestEachSignalHasASwitch(t *testing.T) {
	for _, c := range []struct {
		both, traces, metrics, env string
		want                       string // what arrives, and "ignored" for a warning
	}{
		{both: "otlp", want: "spans metrics"},
		{both: "otlp", metrics: "none", want: "spans"},
		{both: "otlp", traces: "none", want: "metrics"},
		{traces: "OTLP", want: "spans"},
		{want: "ignored"},
		{both: "none", env: "TRACES_EXPORTER=otlp", want: "spans"},
		{both: "otlp", env: "METRICS_EXPORTER=none", want: "spans"},
		{both: "otlp", env: "METRICS_EXPORTER=prometheus", want: "spans"},
		{env: "METRICS_EXPORTER=prometheus,otlp", want: "metrics"},
		{traces: "none", env: "TRACES_EXPORTER=otlp", want: "ignored"},
		{both: "otlp", env: "SDK_DISABLED=TRUE"},
		{env: "TRACES_EXPORTER=zipkin", want: "ignored"},
		{both: "otlp", env: "EXPORTER_OTLP_PROTOCOL=thrift", want: "spans metrics ignored"},
	} {
		t.Run(c.both+"/"+c.traces+"/"+c.metrics+"/"+c.env, func(t *testing.T) {
			metrics, log := &countedMetrics{}, newLines()
			addr, exports := serveSignals(t, metrics)
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+addr)
			if name, value, ok := strings.Cut(c.env, "="); ok {
				t.Setenv("OTEL_"+name, value)
			}
			config := telemetry.Config{
				Exporter: c.both, TracesExporter: c.traces, MetricsExporter: c.metrics, SampleRatio: 1, LogWriter: log,
				ShutdownTimeout: patience,
			}
			tel := open(t, config)
			spans(tel, 1)
			if err := tel.Shutdown(t.Context()); err != nil {
				t.Fatal(err)
			}
			for what, got := range map[string]bool{
				"spans": exports.Load() > 0, "metrics": metrics.calls.Load() > 0,
				"ignored": strings.Contains(log.String(), "is ignored"),
			} {
				if got != strings.Contains(c.want, what) {
					t.Errorf("%s: %v, want %q; the log: %s", what, got, c.want, log)
				}
			}
		})
	}
}

// patience is a budget of the shutdown that a busy machine does not use up.
const patience = 20 * telemetry.DefaultShutdown

func TestASignalNeedsItsCollector(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "")
	t.Setenv("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "http://collector:4317")
	for field, c := range map[string]telemetry.Config{
		"telemetry.endpoint":        {Exporter: telemetry.OTLP, TracesExporter: telemetry.OTLP},
		"telemetry.metricsExporter": {MetricsExporter: telemetry.Stdout},
	} {
		if e := errdefs.As(c.Validate()); e == nil || e.Field != field {
			t.Errorf("%s: got %v", field, e)
		}
	}
	t.Setenv("OTEL_TRACES_EXPORTER", "otlp")
	if c := (telemetry.Config{}); c.Validate() != nil || !c.Traced() {
		t.Errorf("the variable alone does not mean the default collector: %v", c.Validate())
	}
}

// A viewer of traces takes no metrics. That is said once, and not as a loss of spans.
func TestACollectorOfTracesOnly(t *testing.T) {
	addr, exports := serveSignals(t, nil)
	log := newLines()
	tel := open(t, telemetry.Config{
		Exporter: telemetry.OTLP, Endpoint: addr, SampleRatio: 1, LogWriter: log, ShutdownTimeout: patience,
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- tel.Run(ctx) }()
	line := <-log.c
	spans(tel, 1)
	cancel()
	if err := <-done; err != nil || exports.Load() == 0 || !strings.Contains(line, "telemetry.metricsExporter") ||
		strings.Count(log.String(), "\n") != 1 {
		t.Errorf("%v, %d exports of spans; the log: %s", err, exports.Load(), log)
	}
}

func TestTheResourceOfTheEnvironment(t *testing.T) {
	t.Setenv("OTEL_TRACES_EXPORTER", "console")
	t.Setenv("OTEL_SERVICE_NAME", "orders-mq")
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment.name=staging,service.instance.id=pod-7")
	out := newLines()
	tel := open(t, telemetry.Config{SampleRatio: 1, SpanWriter: out})
	spans(tel.Part("tandem-proxy", tel.Logger), 1)
	line := <-out.c
	for _, want := range []string{`"orders-mq"`, `"staging"`, `"pod-7"`, `"tandem.program"`} {
		if !strings.Contains(line, want) {
			t.Errorf("%s is not in %s", want, line)
		}
	}
	if err := tel.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
