package telemetry

import (
	"cmp"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/internal/sampling"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// The entry of the trace state that all spans of an event inherit. The queue of spans keeps room for them.
const stateKey, stateEvent = "tandem", "event"

// samplers returns which traces the process begins, and the SDK's sampler for the spans that pass these rules. While
// the ratio has its default, 1, OpenTelemetry's variables take its place.
//
// All but always_off follow the caller's decision, also without "parentbased_": by it, the services keep their polls
// out of the traces.
func (c *Config) samplers(log *slog.Logger) (sampling.Rules, sdktrace.Sampler) {
	ratio := c.SampleRatio
	name, arg := word("OTEL_TRACES_SAMPLER"), os.Getenv("OTEL_TRACES_SAMPLER_ARG")
	kind, ignored := strings.TrimPrefix(name, "parentbased_"), ""
	switch {
	case name == "":
	case ratio != 1:
		ignored = "telemetry.sampleRatio is set"
	case name == "always_off":
		return sampling.Rules{NoEvents: true}, sdktrace.NeverSample()
	case kind == "always_off":
		ratio = 0
	case kind == "traceidratio":
		if r, err := strconv.ParseFloat(cmp.Or(strings.TrimSpace(arg), "1"), 64); err == nil && r >= 0 && r <= 1 {
			ratio = r
		} else {
			ignored = "OTEL_TRACES_SAMPLER_ARG is not a number from 0 to 1"
		}
	case kind != "always_on":
		ignored = "use always_on, always_off or traceidratio, with or without parentbased_"
	}
	if ignored != "" {
		log.Warn("OTEL_TRACES_SAMPLER is ignored", slog.String("value", name), slog.String("why", ignored))
	}
	rules := sampling.Rules{Ratio: ratio, PerSecond: c.MaxTracesPerSecond, NoEvents: kind == "always_off" && ratio == 0}
	return rules, sdktrace.ParentBased(eventMarker{sdktrace.AlwaysSample()})
}

// eventMarker gives the first span of a rare event the trace state that its steps inherit.
type eventMarker struct{ sdktrace.Sampler }

// ShouldSample implements sdktrace.Sampler.
func (m eventMarker) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	result := m.Sampler.ShouldSample(p)
	if slices.ContainsFunc(p.Attributes, marksEvent) {
		result.Tracestate, _ = trace.TraceState{}.Insert(stateKey, stateEvent) // The entry is valid.
	}
	return result
}

func marksEvent(a attribute.KeyValue) bool { return a.Key == tracing.EventKey }

// ofEvent reports whether a span is a rare event, or a step of one.
func ofEvent(span sdktrace.ReadOnlySpan) bool {
	return span.SpanContext().TraceState().Get(stateKey) == stateEvent ||
		slices.ContainsFunc(span.Attributes(), marksEvent)
}
