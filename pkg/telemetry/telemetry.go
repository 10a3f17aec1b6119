package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/internal/sampling"
	"github.com/tandemlog/tandem/pkg/network"
)

// Scope is the name of this package's meter.
const Scope = "github.com/tandemlog/tandem/pkg/telemetry"

const metricPeriod = 15 * time.Second

// Telemetry is what one process logs, traces and measures with.
type Telemetry struct {
	Logger         *slog.Logger
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider

	budget   time.Duration
	log      *slog.Logger
	to       *collector // nil without exporter
	gate     *spanGate  // nil while spans are not exported
	tracers  *sdktrace.TracerProvider
	tracing  func(service string) *sdktrace.TracerProvider // as above
	sampler  *sampling.Sampler
	meters   *sdkmetric.MeterProvider
	registry *prometheus.Registry
	near     *network.Neighbours
	nameless bool         // see Config.HideNames
	debug    net.Listener // nil without debug listener
	ready    atomic.Pointer[func(context.Context) error]

	once    sync.Once
	stopErr error
}

// Open makes the telemetry of a process. It waits for no collector. The debug listener listens from now on and answers
// when Run runs. It fails when the settings are invalid or the debug address cannot be had.
func Open(ctx context.Context, service, version string, c Config) (*Telemetry, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	t := &Telemetry{
		Logger:   NewLogger(&c),
		budget:   c.ShutdownTimeout,
		registry: prometheus.NewRegistry(),
		near:     c.Neighbours,
		nameless: c.HideNames,
	}
	t.budget = cmp.Or(t.budget, DefaultShutdown)
	t.log = t.Logger.With(slog.String("component", "telemetry"))
	sdkErrors := &sdkLog{log: t.log}
	otel.SetErrorHandler(sdkErrors)
	otel.SetLogger(logr.New(sdkErrors))
	attributes := []attribute.KeyValue{
		serviceName(service),
		attribute.String("tandem.program", strings.TrimPrefix(service, "tandem-")), // by it, rules know Tandem's targets
		attribute.String("service.version", version),
		attribute.String("service.instance.id", instance(cmp.Or(c.Instance, environmentAttribute("service.instance.id")))),
	}
	for name, value := range c.Group {
		attributes = append(attributes, attribute.String("tandem."+name, value))
	}
	// The providers read the variables too, and report what is malformed. One invalid text would fail each export.
	sdk, _ := resource.New(ctx, resource.WithFromEnv(), resource.WithTelemetrySDK())
	res := resource.NewSchemaless(cleanAttributes(append(sdk.Attributes(), attributes...))...)
	c.reportVariables(t.log)
	if c.Traced() || c.exporterOf(signalMetrics) != None {
		t.to = newCollector(&c, t.log, t.DroppedSpans)
	}
	t.openTraces(ctx, &c, service, res)
	if err := t.openMetrics(ctx, &c, res); err != nil {
		return nil, errors.Join(err, t.Shutdown(ctx))
	}
	if c.DebugListen != "" {
		ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", c.DebugListen)
		if err != nil {
			return nil, errors.Join(errdefs.New(errdefs.Unavailable, "LISTEN", "cannot listen for metrics and health").
				WithField("telemetry.debugListen").With("address", c.DebugListen).Wrap(err), t.Shutdown(ctx))
		}
		t.debug = ln
	}
	return t, nil
}

// instance is unique enough without a name of its own: in a container the host is the container.
func instance(name string) string {
	if name != "" {
		return name
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return host + "-" + strconv.Itoa(os.Getpid())
}

func (t *Telemetry) openTraces(ctx context.Context, c *Config, service string, res *resource.Resource) {
	t.TracerProvider = noop.NewTracerProvider()
	var export sdktrace.SpanExporter
	var err error
	delay := batchDelay
	switch c.exporterOf(signalSpans) {
	case Stdout:
		w := c.SpanWriter
		if w == nil {
			w = os.Stdout
		}
		delay = promptDelay
		export, err = stdouttrace.New(stdouttrace.WithWriter(w))
	case OTLP:
		export, err = c.spanExporter(ctx)
	default:
		return
	}
	if err != nil {
		t.to.cannotStart(signalSpans, err)
		return
	}
	t.gate = newSpanGate(export, delay, t.to)
	rules, sample := c.samplers()
	t.sampler = sampling.New(rules)
	t.tracing = func(service string) *sdktrace.TracerProvider {
		named := resource.NewSchemaless(append(res.Attributes(), serviceName(service))...)
		return sdktrace.NewTracerProvider(
			sdktrace.WithResource(named), sdktrace.WithSampler(sample), sdktrace.WithSpanProcessor(t.gate),
			sdktrace.WithIDGenerator(randomIDs{}))
	}
	t.tracers = t.tracing(service)
	t.TracerProvider = &sampling.Provider{TracerProvider: t.tracers, Sampler: t.sampler}
}

// Part returns the telemetry of one of several services in the process. Its spans have that service's name, its
// readiness is its own, and all else goes where t's does. Only t is run and shut down.
func (t *Telemetry) Part(service string, log *slog.Logger) *Telemetry {
	part := &Telemetry{Logger: log, TracerProvider: t.TracerProvider, MeterProvider: t.MeterProvider}
	if t.tracing != nil {
		part.TracerProvider = &sampling.Provider{TracerProvider: t.tracing(service), Sampler: t.sampler}
	}
	return part
}

func (t *Telemetry) openMetrics(ctx context.Context, c *Config, res *resource.Resource) error {
	t.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	histograms := newHistogramProvider()
	prom, err := otelprom.New(otelprom.WithRegisterer(t.registry), otelprom.WithoutScopeInfo(),
		otelprom.WithProducer(histograms))
	if err != nil {
		return fmt.Errorf("make metrics exporter: %w", err)
	}
	opts := []sdkmetric.Option{sdkmetric.WithResource(res), sdkmetric.WithReader(prom)}
	if reader := t.pushingReader(ctx, c, histograms); reader != nil {
		opts = append(opts, sdkmetric.WithReader(reader))
	}
	t.meters = sdkmetric.NewMeterProvider(opts...)
	histograms.MeterProvider = t.meters
	t.MeterProvider = histograms
	return t.countDrops()
}

// pushingReader returns the reader that sends metrics to a collector, or nil.
func (t *Telemetry) pushingReader(ctx context.Context, c *Config, histograms sdkmetric.Producer) sdkmetric.Reader {
	if !c.pushes(signalMetrics) {
		return nil
	}
	export, err := c.metricExporter(ctx)
	if err != nil {
		t.to.cannotStart(signalMetrics, err)
		return nil
	}
	options := []sdkmetric.PeriodicReaderOption{sdkmetric.WithProducer(histograms)}
	if between("OTEL_METRIC_EXPORT_INTERVAL", 1, math.MaxInt32) != "" { // else the SDK reads it
		options = append(options, sdkmetric.WithInterval(metricPeriod))
	}
	return sdkmetric.NewPeriodicReader(reportedMetrics{export, t.to}, options...)
}

// countDrops makes telemetry.spans.dropped: {span}, reason queue_full, export_failed or shutdown.
func (t *Telemetry) countDrops() error {
	if t.gate == nil {
		return nil
	}
	set := instrument.New(t.meters.Meter(Scope))
	set.Totals("telemetry.spans.dropped", "{span}", "Spans that did not reach the exporter's end",
		func(observe instrument.Observe) {
			observe(t.gate.full.Load(), attribute.String("reason", "queue_full"))
			observe(t.gate.failed.Load(), attribute.String("reason", "export_failed"))
			observe(t.gate.atShutdown.Load(), attribute.String("reason", "shutdown"))
		})
	return set.Err()
}

// SetReady says how /readyz is answered: nil is ready. Before it is set the process is not ready.
func (t *Telemetry) SetReady(ready func(context.Context) error) { t.ready.Store(&ready) }

// Ready returns what the function of SetReady says.
func (t *Telemetry) Ready(ctx context.Context) error {
	if ready := t.ready.Load(); ready != nil {
		return (*ready)(ctx)
	}
	return errStarting
}

var errStarting = errors.New("starting")

// ReadySet reports whether SetReady was called.
func (t *Telemetry) ReadySet() bool { return t.ready.Load() != nil }

// DroppedSpans returns how many spans were dropped so far.
func (t *Telemetry) DroppedSpans() int64 {
	if t.gate == nil {
		return 0
	}
	return t.gate.dropped()
}

// Shutdown flushes spans and metrics and releases everything. It takes the budget of the settings at most, whether ctx
// has ended or not, and does its work once. What could not be flushed is counted and reported, and is no error.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	t.once.Do(func() { t.stopErr = t.shutdown(context.WithoutCancel(ctx)) })
	return t.stopErr
}

func (t *Telemetry) shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.budget)
	defer cancel()
	var flushes []func(context.Context) error
	if t.tracers != nil {
		flushes = append(flushes, t.tracers.Shutdown)
	}
	if t.meters != nil {
		flushes = append(flushes, t.meters.Shutdown)
	}
	done := make(chan error, len(flushes))
	for _, f := range flushes {
		go func() { done <- f(ctx) }()
	}
	// The exporters are not ours: one that ignores its context is left behind.
	var failed []error
	for range flushes {
		select {
		case err := <-done:
			failed = append(failed, err)
		case <-ctx.Done():
			failed = append(failed, ctx.Err())
		}
	}
	if t.gate != nil {
		t.gate.end()
	}
	if err := errors.Join(failed...); err != nil || t.DroppedSpans() > 0 {
		attrs := []slog.Attr{slog.Int64("dropped_spans", t.DroppedSpans())}
		if err != nil {
			attrs = append(attrs, slog.String("error", err.Error()))
		}
		t.log.LogAttrs(ctx, slog.LevelWarn, "telemetry was not flushed completely", attrs...)
	}
	if t.debug != nil {
		if err := t.debug.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("close debug listener: %w", err)
		}
	}
	return nil
}
