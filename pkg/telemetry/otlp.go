package telemetry

import (
	"cmp"
	"context"
	"strings"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
)

// The protocols of OTLP.
const (
	protocolGRPC     = "grpc"
	protocolProtobuf = "http/protobuf"
	protocolJSON     = "http/json" // OpenTelemetry's exporter of metrics lacks it, and sends protobuf instead.
)

// The standard ports of a collector.
const grpcPort, httpPort = "4317", "4318"

// noTXT spares the lookup of a TXT record, for which a container's resolver may take longer than an export may.
var noTXT = grpc.WithDisableServiceConfig()

// protocolVariable returns the name of the variable that chooses the protocol of a signal.
func protocolVariable(signal string) string {
	if name := variable("OTEL_EXPORTER_OTLP_*_PROTOCOL", signal); word(name) != "" {
		return name
	}
	return "OTEL_EXPORTER_OTLP_PROTOCOL"
}

// protocolOf returns the protocol of a signal, and why the variable is ignored if it is. The variable is often set for
// all programs of a namespace, so it does not apply to an address that was chosen for gRPC.
func (c *Config) protocolOf(signal string) (protocol, ignored string) {
	asked := word(protocolVariable(signal))
	_, fromVariable := environmentEndpoint(signal)
	port := ""
	if u := collectorURL(endpointURL(cmp.Or(c.Endpoint, fromVariable))); u != nil {
		port = u.Port()
	}
	switch {
	case c.Protocol != "" || asked == "" || asked == protocolGRPC:
		return cmp.Or(c.Protocol, protocolGRPC), ""
	case asked != protocolProtobuf && asked != protocolJSON:
		return protocolGRPC, "use grpc, http/protobuf or http/json"
	case port == grpcPort:
		return protocolGRPC, "the port 4317 is for gRPC; name the collector's HTTP port, usually 4318"
	case c.Endpoint != "" && port != httpPort:
		return protocolGRPC, "telemetry.endpoint is set; set telemetry.protocol too, if that address is for HTTP"
	}
	return asked, ""
}

func (c *Config) overHTTP(signal string) bool {
	protocol, _ := c.protocolOf(signal)
	return protocol != protocolGRPC
}

// signalURL appends the path of a signal to a collector's URL, as OpenTelemetry does for OTEL_EXPORTER_OTLP_ENDPOINT.
func signalURL(collector, path string) string { return strings.TrimSuffix(collector, "/") + path }

func (c *Config) spanExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	url := c.endpointOf(signalSpans)
	protocol, _ := c.protocolOf(signalSpans)
	if protocol == protocolGRPC {
		options := []otlptracegrpc.Option{otlptracegrpc.WithTimeout(exportTimeout), otlptracegrpc.WithDialOption(noTXT)}
		if url != "" {
			options = append(options, otlptracegrpc.WithEndpointURL(url))
		}
		return otlptracegrpc.New(ctx, options...)
	}
	encoding := otlptracehttp.EncodingProtobuf
	if protocol == protocolJSON {
		encoding = otlptracehttp.EncodingJSON
	}
	options := []otlptracehttp.Option{otlptracehttp.WithTimeout(exportTimeout), otlptracehttp.WithEncoding(encoding)}
	if url != "" {
		options = append(options, otlptracehttp.WithEndpointURL(signalURL(url, "/v1/traces")))
	}
	return otlptracehttp.New(ctx, options...)
}

// metricExporter returns an exporter that does not retry, because the next metrics come soon.
func (c *Config) metricExporter(ctx context.Context) (sdkmetric.Exporter, error) {
	url := c.endpointOf(signalMetrics)
	if !c.overHTTP(signalMetrics) {
		options := []otlpmetricgrpc.Option{
			otlpmetricgrpc.WithTimeout(exportTimeout), otlpmetricgrpc.WithRetry(otlpmetricgrpc.RetryConfig{}),
			otlpmetricgrpc.WithDialOption(noTXT),
		}
		if url != "" {
			options = append(options, otlpmetricgrpc.WithEndpointURL(url))
		}
		return otlpmetricgrpc.New(ctx, options...)
	}
	options := []otlpmetrichttp.Option{
		otlpmetrichttp.WithTimeout(exportTimeout), otlpmetrichttp.WithRetry(otlpmetrichttp.RetryConfig{}),
	}
	if url != "" {
		options = append(options, otlpmetrichttp.WithEndpointURL(signalURL(url, "/v1/metrics")))
	}
	return otlpmetrichttp.New(ctx, options...)
}
