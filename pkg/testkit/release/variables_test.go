package release

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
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
	Keep(t, "variables", "", append(have, variablesInSources(t)...))
}

// variablesInSources returns those that package telemetry names. Its own tests check what they do.
func variablesInSources(t *testing.T) (names []string) {
	files, err := filepath.Glob(filepath.Join(testkit.ModuleRoot(t), "pkg", "telemetry", "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	literal := regexp.MustCompile(`"(OTEL_[A-Z_*]+)"`)
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range literal.FindAllStringSubmatch(string(source), -1) {
			names = append(names, strings.Replace(m[1], "*", "TRACES", 1), strings.Replace(m[1], "*", "METRICS", 1))
			if option, ok := strings.CutPrefix(m[1], "OTEL_EXPORTER_OTLP_*_"); ok { // Its general variable counts too.
				names = append(names, "OTEL_EXPORTER_OTLP_"+option)
			}
		}
	}
	return names
}
