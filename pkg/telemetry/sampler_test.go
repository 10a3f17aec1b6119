package telemetry_test

import (
	"io"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/telemetry"
)

func TestTheSamplerOfTheEnvironment(t *testing.T) {
	for _, c := range []struct {
		name, arg       string
		ratio           float64
		sampled, warned bool
	}{
		{"", "", 1, true, false},
		{"always_off", "", 1, false, false},
		{"parentbased_always_off", "", 1, false, false},
		{"parentbased_traceidratio", "0", 1, false, false},
		{"traceidratio", "", 1, true, false},
		{"traceidratio", "half", 1, true, true},
		{"jaeger_remote", "", 1, true, true},
		{"always_on", "", 0, false, true},
	} {
		t.Setenv("OTEL_TRACES_SAMPLER", c.name)
		t.Setenv("OTEL_TRACES_SAMPLER_ARG", c.arg)
		var log strings.Builder
		tel := open(t, telemetry.Config{
			Exporter: telemetry.Stdout, SampleRatio: c.ratio, SpanWriter: io.Discard, LogWriter: &log,
		})
		_, span := tel.TracerProvider.Tracer("test").Start(t.Context(), "put")
		err := tel.Shutdown(t.Context())
		if err != nil || span.SpanContext().IsSampled() != c.sampled || strings.Contains(log.String(), "is ignored") != c.warned {
			t.Errorf("%v: sampled %v, %v; log %q", c, span.SpanContext().IsSampled(), err, log.String())
		}
	}
}
