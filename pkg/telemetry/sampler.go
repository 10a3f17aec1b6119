package telemetry

import (
	"cmp"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// A process begins eventBurst traces of one kind of event at once, and then one in each eventInterval.
const (
	eventBurst    = 20
	eventInterval = 10 * time.Second
)

// The entry of the trace state that all spans of an event inherit. The queue of spans keeps room for them.
const stateKey, stateEvent = "tandem", "event"

// sampler returns the sampler of a ratio. While that has its default, 1, OpenTelemetry's variables take its place.
//
// All but always_off follow the caller's decision, also without "parentbased_": by it, the services keep their polls
// out of the traces.
func sampler(ratio float64, log *slog.Logger) sdktrace.Sampler {
	name, arg := word("OTEL_TRACES_SAMPLER"), os.Getenv("OTEL_TRACES_SAMPLER_ARG")
	kind, ignored := strings.TrimPrefix(name, "parentbased_"), ""
	switch {
	case name == "":
	case ratio != 1:
		ignored = "telemetry.sampleRatio is set"
	case name == "always_off":
		return sdktrace.NeverSample()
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
	return sdktrace.ParentBased(&rootSampler{
		Sampler: sdktrace.TraceIDRatioBased(ratio), noEvents: kind == "always_off" && ratio == 0,
		events: map[string]*rate.Limiter{},
	})
}

// rootSampler decides on the spans that begin a trace. Its ratio applies neither to rare events nor to requested traces.
type rootSampler struct {
	sdktrace.Sampler
	noEvents bool

	mu     sync.Mutex
	events map[string]*rate.Limiter // by the span's name, so that a flapping link does not hide an election
}

// ShouldSample implements sdktrace.Sampler.
func (s *rootSampler) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	for _, a := range p.Attributes {
		switch a.Key {
		case tracing.RequestedKey:
			return sdktrace.SamplingResult{Decision: sdktrace.RecordAndSample}
		case tracing.EventKey:
			if s.noEvents || !s.allow(p.Name) {
				return sdktrace.SamplingResult{Decision: sdktrace.Drop}
			}
			state, _ := trace.TraceState{}.Insert(stateKey, stateEvent) // The entry is valid.
			return sdktrace.SamplingResult{Decision: sdktrace.RecordAndSample, Tracestate: state}
		}
	}
	return s.Sampler.ShouldSample(p)
}

func (s *rootSampler) allow(event string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.events[event] == nil {
		s.events[event] = rate.NewLimiter(rate.Every(eventInterval), eventBurst)
	}
	return s.events[event].Allow()
}

// ofEvent reports whether a span is a rare event, or a step of one.
func ofEvent(span sdktrace.ReadOnlySpan) bool {
	for _, a := range span.Attributes() {
		if a.Key == tracing.EventKey {
			return true
		}
	}
	return span.SpanContext().TraceState().Get(stateKey) == stateEvent
}
