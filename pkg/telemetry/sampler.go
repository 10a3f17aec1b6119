package telemetry

import (
	"cmp"
	"log/slog"
	"os"
	"strconv"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// sampler returns the sampler of a ratio. While that has its default, 1, OpenTelemetry's variables take its place.
//
// All but always_off follow the caller's decision, also without "parentbased_": by it, the services keep their polls
// out of the traces.
func sampler(ratio float64, log *slog.Logger) sdktrace.Sampler {
	name, arg := strings.ToLower(strings.TrimSpace(os.Getenv("OTEL_TRACES_SAMPLER"))), os.Getenv("OTEL_TRACES_SAMPLER_ARG")
	ignored := ""
	switch kind := strings.TrimPrefix(name, "parentbased_"); {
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
	return sdktrace.ParentBased(sdktrace.TraceIDRatioBased(ratio))
}
