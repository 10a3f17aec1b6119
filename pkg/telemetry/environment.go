package telemetry

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
)

// variable returns the name of OpenTelemetry's variable for a signal: pattern with TRACES or METRICS for its *.
func variable(pattern, signal string) string {
	return strings.Replace(pattern, "*", map[string]string{signalSpans: "TRACES", signalMetrics: "METRICS"}[signal], 1)
}

// otlpVariable returns the name of the variable that counts for a signal: the signal's own, or else the general one.
func otlpVariable(pattern, signal string) string {
	if name := variable(pattern, signal); text(name) != "" {
		return name
	}
	return strings.Replace(pattern, "*_", "", 1)
}

func text(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// word returns the value of a variable whose values are not case-sensitive.
func word(name string) string { return strings.ToLower(text(name)) }

// words is word for a list.
func words(name string) []string { return strings.Fields(strings.ReplaceAll(word(name), ",", " ")) }

func sdkDisabled() bool { return word("OTEL_SDK_DISABLED") == "true" }

// environmentExporter returns the exporter that OTEL_TRACES_EXPORTER or OTEL_METRICS_EXPORTER names; of a list, the
// first that Tandem has for the signal. "": there is none.
func environmentExporter(signal string) string {
	names := words(variable("OTEL_*_EXPORTER", signal))
	for _, name := range names {
		switch {
		case name == OTLP || name == None:
			return name
		case name == "console" && signal == signalSpans:
			return Stdout
		}
	}
	if signal == signalMetrics && slices.Contains(names, "prometheus") { // which is always on
		return None
	}
	return ""
}

// keyOf returns the value of the key that is for one signal.
func (c *Config) keyOf(signal string) string {
	if signal == signalSpans {
		return c.TracesExporter
	}
	return c.MetricsExporter
}

// wantedExporter returns the exporter of a signal. What is said of the signal counts before what is said of both.
func (c *Config) wantedExporter(signal string) string {
	e := cmp.Or(c.keyOf(signal), environmentExporter(signal), c.Exporter, None)
	if sdkDisabled() || e == Stdout && signal == signalMetrics {
		return None
	}
	return e
}

// exporterOf is wantedExporter, or None if that lacks its collector.
func (c *Config) exporterOf(signal string) string {
	if e := c.wantedExporter(signal); e != OTLP || c.collectorOf(signal) != "" {
		return e
	}
	return None
}

func (c *Config) pushes(signal string) bool { return c.exporterOf(signal) == OTLP }

// Traced reports whether spans are exported.
func (c *Config) Traced() bool { return c.exporterOf(signalSpans) != None }

// serviceName returns the name of the service, unless OTEL_SERVICE_NAME or OTEL_RESOURCE_ATTRIBUTES give another.
func serviceName(service string) attribute.KeyValue {
	return attribute.String("service.name", cleanText(cmp.Or(environmentAttribute("service.name"), service)))
}

func environmentAttribute(key attribute.Key) string {
	value, _ := resource.Environment().Set().Value(key)
	return value.AsString()
}
