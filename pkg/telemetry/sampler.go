package telemetry

import (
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
func (c *Config) samplers() (sampling.Rules, sdktrace.Sampler) {
	ratio := c.SampleRatio
	kind, parentBased := strings.CutPrefix(word("OTEL_TRACES_SAMPLER"), "parentbased_")
	switch {
	case ratio != 1:
	case kind == "always_off" && !parentBased:
		return sampling.Rules{NoEvents: true}, sdktrace.NeverSample()
	case kind == "always_off":
		ratio = 0
	case kind == "traceidratio":
		ratio, _ = environmentRatio()
	}
	rules := sampling.Rules{
		Ratio: ratio, PerSecond: c.MaxTracesPerSecond, SlowSend: c.SlowSend, NoEvents: kind == "always_off" && ratio == 0,
	}
	return rules, sdktrace.ParentBased(eventMarker{sdktrace.AlwaysSample()})
}

// environmentRatio returns OTEL_TRACES_SAMPLER_ARG, or 1. The SDK reads it too, but does not hand out its sampler.
func environmentRatio() (ratio float64, valid bool) {
	if r, err := strconv.ParseFloat(text("OTEL_TRACES_SAMPLER_ARG"), 64); err == nil && r >= 0 && r <= 1 {
		return r, true
	}
	return 1, false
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
