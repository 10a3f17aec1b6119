package release

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/telemetry"
)

// TestVariables: OpenTelemetry's own variables name a collector. Those of Tandem are in the lists of the programs.
func TestVariables(t *testing.T) {
	var have []string
	for _, name := range []string{"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "http://127.0.0.1:4317")
			if err := (&telemetry.Config{Exporter: telemetry.OTLP}).Validate(); err == nil {
				have = append(have, name)
			}
		})
	}
	Keep(t, "variables", "", have)
}
