package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// What is exported.
const (
	signalSpans   = "spans"
	signalMetrics = "metrics"
)

var (
	signals      = []string{signalSpans, signalMetrics}
	exporterKeys = map[string]string{signalSpans: "tracesExporter", signalMetrics: "metricsExporter"}
)

// collector is where spans and metrics go. It logs when exports begin to fail and when they work again, however many exports
// fail in between.
type collector struct {
	config  *Config
	log     *slog.Logger
	dropped func() int64 // spans

	mu       sync.Mutex
	failing  map[string]bool // by signal
	refusing map[string]bool // the collector runs, but has no service for the signal
	remarked map[remark]time.Time
}

func newCollector(c *Config, log *slog.Logger, dropped func() int64) *collector {
	return &collector{
		config: c, log: log, dropped: dropped,
		failing: map[string]bool{}, refusing: map[string]bool{}, remarked: map[remark]time.Time{},
	}
}

// cannotStart reports an exporter that has refused its settings. The process runs without it.
func (c *collector) cannotStart(signal string, err error) {
	c.log.Warn("a signal is not exported", slog.String("signal", signal), slog.String("error", err.Error()),
		slog.String("remedy", "correct the variables OTEL_EXPORTER_OTLP_*"))
}

// settle notes how an export went.
func (c *collector) settle(signal string, err error) {
	where := c.config.collectorOf(signal)
	remedy := "check telemetry.endpoint, and that an OTLP collector listens there for gRPC; " +
		"for HTTP, set telemetry.protocol or OTEL_EXPORTER_OTLP_PROTOCOL to http/protobuf"
	if u := collectorURL(where); u != nil {
		where = u.Redacted()
	}
	if c.config.overHTTP(signal) {
		remedy = "check the endpoint and its path, and that an OTLP collector listens there for HTTP"
	}
	if strings.HasPrefix(where, "https://") {
		remedy += "; without TLS, begin the endpoint with http://"
	}
	if c.config.exporterOf(signal) == Stdout {
		where, remedy = Stdout, "check where standard output goes"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if partial, ok := partialSuccessOf(err); ok {
		c.logPartialSuccess(signal, where, partial)
		err = nil // The collector works.
	}
	refused := status.Code(err) == codes.Unimplemented
	if refused && !c.refusing[signal] {
		c.log.Warn("the collector does not take this signal", slog.String("endpoint", where),
			slog.String("signal", signal), slog.String("remedy", "set telemetry."+exporterKeys[signal]+" to none"))
	}
	c.refusing[signal] = refused
	before := len(c.failing)
	if err != nil && !refused {
		c.failing[signal] = true
	} else {
		delete(c.failing, signal)
	}
	switch {
	case before == 0 && len(c.failing) > 0:
		c.log.Warn("telemetry cannot be exported; it is tried again, and what fails is dropped", slog.String("endpoint", where),
			slog.String("signal", signal), slog.String("error", cleanText(err.Error())), slog.String("remedy", remedy))
	case before > 0 && len(c.failing) == 0:
		c.log.Info("telemetry is exported again", slog.String("endpoint", where), slog.Int64("dropped_spans", c.dropped()))
	}
}

// reportedMetrics is an exporter of metrics whose failures only its collector logs.
type reportedMetrics struct {
	sdkmetric.Exporter
	to *collector
}

// Export implements sdkmetric.Exporter.
func (r reportedMetrics) Export(ctx context.Context, m *metricdata.ResourceMetrics) error {
	if err := r.Exporter.Export(ctx, m); err == nil || !errors.Is(ctx.Err(), context.Canceled) {
		r.to.settle(signalMetrics, err)
	}
	return nil
}
