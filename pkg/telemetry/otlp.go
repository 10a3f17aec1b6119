package telemetry

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/url"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/tandemlog/tandem/pkg/pemfile"
)

// The protocols of OTLP.
const (
	protocolGRPC     = "grpc"
	protocolProtobuf = "http/protobuf"
	protocolJSON     = "http/json" // OpenTelemetry's exporter of metrics lacks it, and sends protobuf instead.
)

const protocolVariable = "OTEL_EXPORTER_OTLP_*_PROTOCOL"

// The standard ports of a collector.
const grpcPort, httpPort = "4317", "4318"

// noTXT spares the lookup of a TXT record, for which a container's resolver may take longer than an export may.
var noTXT = grpc.WithDisableServiceConfig()

// protocolOf returns the protocol of a signal, and why the variable is ignored if it is. The variable is often set for
// all programs of a namespace, so it does not apply to an address that was chosen for gRPC.
func (c *Config) protocolOf(signal string) (protocol, ignored string) {
	asked := word(otlpVariable(protocolVariable, signal))
	port, signalPath := "", false // Only HTTP has the path of a signal.
	if u := collectorURL(c.namedCollector(signal)); u != nil {
		port, signalPath = u.Port(), withoutSignal(u.Path) != u.Path && (c.Endpoint != "" || hasOwnEndpoint(signal))
	}
	switch {
	case c.Protocol != "":
		return c.Protocol, when(asked != c.Protocol, overridden("protocol"))
	case asked == "" && signalPath && port != grpcPort:
		return protocolProtobuf, ""
	case asked == "" || asked == protocolGRPC:
		return protocolGRPC, ""
	case asked != protocolProtobuf && asked != protocolJSON:
		return protocolGRPC, "use grpc, http/protobuf or http/json"
	case port == grpcPort:
		return protocolGRPC, "the port 4317 is for gRPC; name the collector's HTTP port, usually 4318"
	case c.Endpoint != "" && cmp.Or(port, httpPort) != httpPort && !signalPath:
		return protocolGRPC, "telemetry.endpoint is set; set telemetry.protocol too, if that address is for HTTP"
	}
	return asked, ""
}

func (c *Config) overHTTP(signal string) bool {
	protocol, _ := c.protocolOf(signal)
	return protocol != protocolGRPC
}

// tlsOf returns the certificates that the variables name for a signal, or nil. The exporters read these files too, but
// skip what they cannot read. A file that is refused here is left out, and reportVariables says why.
func tlsOf(signal string, u *url.URL) (c *tls.Config) {
	for _, prefix := range []string{"OTEL_EXPORTER_OTLP_", variable("OTEL_EXPORTER_OTLP_*_", signal)} {
		ca, cert, key := text(prefix+"CERTIFICATE"), text(prefix+"CLIENT_CERTIFICATE"), text(prefix+"CLIENT_KEY")
		if ca == "" && (cert == "" || key == "") || u != nil && u.Scheme == "http" {
			continue
		}
		c = cmp.Or(c, &tls.Config{MinVersion: tls.VersionTLS12})
		if pool, err := pemfile.Pool(ca); err == nil {
			c.RootCAs = pool
		}
		if pair, err := pemfile.KeyPair(cert, key); err == nil {
			c.Certificates = []tls.Certificate{pair}
		}
	}
	return c
}

// spanExporter returns an exporter that reads its headers, compression and timeout from the variables.
func (c *Config) spanExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	u := c.exportURL(signalSpans, tracesPath)
	protocol, _ := c.protocolOf(signalSpans)
	if protocol == protocolGRPC {
		options := []otlptracegrpc.Option{otlptracegrpc.WithDialOption(noTXT)}
		if u != nil {
			options = append(options, otlptracegrpc.WithEndpointURL(u.String()))
		}
		if secure := tlsOf(signalSpans, u); secure != nil {
			options = append(options, otlptracegrpc.WithTLSCredentials(credentials.NewTLS(secure)))
		}
		return otlptracegrpc.New(ctx, options...)
	}
	encoding := otlptracehttp.EncodingProtobuf
	if protocol == protocolJSON {
		encoding = otlptracehttp.EncodingJSON
	}
	return otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(u.String()), otlptracehttp.WithEncoding(encoding),
		otlptracehttp.WithTLSClientConfig(tlsOf(signalSpans, u)))
}

// metricExporter is like spanExporter. Its exporter does not retry, because the next metrics come soon.
func (c *Config) metricExporter(ctx context.Context) (sdkmetric.Exporter, error) {
	u := c.exportURL(signalMetrics, metricsPath)
	if !c.overHTTP(signalMetrics) {
		options := []otlpmetricgrpc.Option{
			otlpmetricgrpc.WithRetry(otlpmetricgrpc.RetryConfig{}), otlpmetricgrpc.WithDialOption(noTXT),
		}
		if u != nil {
			options = append(options, otlpmetricgrpc.WithEndpointURL(u.String()))
		}
		if secure := tlsOf(signalMetrics, u); secure != nil {
			options = append(options, otlpmetricgrpc.WithTLSCredentials(credentials.NewTLS(secure)))
		}
		return otlpmetricgrpc.New(ctx, options...)
	}
	return otlpmetrichttp.New(ctx, otlpmetrichttp.WithEndpointURL(u.String()),
		otlpmetrichttp.WithRetry(otlpmetrichttp.RetryConfig{}),
		otlpmetrichttp.WithTLSClientConfig(tlsOf(signalMetrics, u)))
}
