package playground

import (
	"slices"
	"strings"
)

// ExportDelay is the variable that has a node export its spans soon, because a person is waiting for them. It has no
// key in the configuration.
const ExportDelay = "OTEL_BSP_SCHEDULE_DELAY=200"

type telemetrySection struct {
	DebugListen    string `yaml:"debugListen"`
	TracesExporter string `yaml:"tracesExporter,omitempty"`
	Endpoint       string `yaml:"endpoint,omitempty"`
	Protocol       string `yaml:"protocol,omitempty"`
	Instance       string `yaml:"instance,omitempty"`
}

// telemetrySection names the receiver in the configuration, so that a node that is started again by hand exports too.
func (p *Playground) telemetrySection(n *Process) telemetrySection {
	s := telemetrySection{DebugListen: n.DebugListen}
	if p.Traces {
		s.TracesExporter, s.Endpoint, s.Protocol, s.Instance = "otlp", p.OTLPListen, "grpc", n.node
		if n.service == "proxy" { // It only shares the folder of the first node.
			s.Instance = n.Name
		}
	}
	return s
}

// tracingEnv adds ExportDelay to an environment, and leaves out OpenTelemetry's variables, which were meant for another
// collector. Only the choice of a sampler stays.
func tracingEnv(env []string) []string {
	return append(slices.DeleteFunc(slices.Clone(env), func(variable string) bool {
		return strings.HasPrefix(variable, "OTEL_") && !strings.HasPrefix(variable, "OTEL_TRACES_SAMPLER")
	}), ExportDelay)
}
