package telemetry

import (
	"cmp"
	"log/slog"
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

// word returns the value of a variable whose values are not case-sensitive.
func word(name string) string { return strings.ToLower(strings.TrimSpace(os.Getenv(name))) }

// environmentExporter returns the exporter that OTEL_TRACES_EXPORTER or OTEL_METRICS_EXPORTER names; of a list, the
// first that Tandem has for the signal. "": there is none.
func environmentExporter(signal string) string {
	names := strings.Split(strings.ReplaceAll(word(variable("OTEL_*_EXPORTER", signal)), " ", ""), ",")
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

// exporterOf returns where a signal goes. What is said of the signal counts before what is said of both.
func (c *Config) exporterOf(signal string) string {
	if word("OTEL_SDK_DISABLED") == "true" {
		return None
	}
	e := cmp.Or(c.keyOf(signal), environmentExporter(signal), c.Exporter, None)
	if e == OTLP && c.collectorOf(signal) == "" || e == Stdout && signal == signalMetrics {
		return None
	}
	return e
}

// Traced reports whether spans are exported.
func (c *Config) Traced() bool { return c.exporterOf(signalSpans) != None }

// collectorOf returns where a signal goes with the exporter otlp; "": nowhere.
func (c *Config) collectorOf(signal string) string {
	_, value := environmentEndpoint(signal)
	if c.Endpoint == "" && value == "" && environmentExporter(signal) == OTLP { // OpenTelemetry's default applies.
		if c.overHTTP(signal) {
			return "http://localhost:" + httpPort
		}
		return "http://localhost:" + grpcPort
	}
	return cmp.Or(c.Endpoint, value)
}

// endpointOf returns the URL that an exporter must be given; "": it reads the variables itself.
func (c *Config) endpointOf(signal string) string {
	if name, _ := environmentEndpoint(signal); c.Endpoint == "" && name != "" {
		return ""
	}
	return endpointURL(c.collectorOf(signal))
}

// environmentEndpoint returns the variable that names the collector of a signal, and its value: the signal's variable
// counts before the general one. "": there is none.
func environmentEndpoint(signal string) (name, value string) {
	for _, name := range []string{variable("OTEL_EXPORTER_OTLP_*_ENDPOINT", signal), "OTEL_EXPORTER_OTLP_ENDPOINT"} {
		if value := os.Getenv(name); value != "" {
			return name, value
		}
	}
	return "", ""
}

// reportIgnored logs the variables that ask for what Tandem does not have. They are no error: they are often set for
// all programs of a machine or a namespace.
func (c *Config) reportIgnored(log *slog.Logger) {
	var reported []string
	ignored := func(name, why string) {
		if !slices.Contains(reported, name) {
			reported = append(reported, name)
			log.Warn("a variable is ignored", slog.String("variable", name), slog.String("value", os.Getenv(name)),
				slog.String("why", why))
		}
	}
	for _, signal := range []string{signalSpans, signalMetrics} {
		if name := variable("OTEL_*_EXPORTER", signal); word(name) != "" && environmentExporter(signal) == "" {
			ignored(name, "use otlp or none, or console for traces")
		}
		if _, why := c.protocolOf(signal); why != "" && c.exporterOf(signal) == OTLP {
			ignored(protocolVariable(signal), why)
		}
	}
}

// serviceName returns the name of the service, unless OTEL_SERVICE_NAME or OTEL_RESOURCE_ATTRIBUTES give another.
func serviceName(service string) attribute.KeyValue {
	return attribute.String("service.name", cmp.Or(environmentAttribute("service.name"), service))
}

func environmentAttribute(key attribute.Key) string {
	value, _ := resource.Environment().Set().Value(key)
	return value.AsString()
}
