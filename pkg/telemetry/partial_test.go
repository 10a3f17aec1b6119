package telemetry_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"go.opentelemetry.io/otel/metric"
	metricscollector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// picky is a collector that answers each export with a partial success, until it is broken.
type picky struct {
	rejected int64
	broken   atomic.Bool
}

const pickyText = "an attribute is deprecated\n(7 spans rejected)"

// answer serves both signals, whose answers have the same fields.
func (p *picky) answer() proto.Message {
	return &collector.ExportTraceServiceResponse{
		PartialSuccess: &collector.ExportTracePartialSuccess{RejectedSpans: p.rejected, ErrorMessage: pickyText},
	}
}

func (p *picky) serve(t *testing.T, protocol string) (endpoint string) {
	t.Helper()
	if protocol == "http/protobuf" {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if p.broken.Load() {
				http.Error(w, "OTLP partial success: no (0 spans rejected)", http.StatusBadRequest)
				return
			}
			body, _ := proto.Marshal(p.answer())
			w.Header().Set("Content-Type", "application/x-protobuf")
			w.Write(body)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if p.broken.Load() {
			return status.Error(codes.Internal, "broken")
		}
		return stream.SendMsg(p.answer())
	}))
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() { s.Stop(); <-served })
	return ln.Addr().String()
}

func pushMetrics(t *testing.T, tel *telemetry.Telemetry) {
	t.Helper()
	meters, ok := tel.MeterProvider.(interface {
		ForceFlush(ctx context.Context) error
	})
	if !ok {
		t.Fatal("the metrics cannot be flushed")
	}
	testkit.Must(t, meters.ForceFlush(t.Context()))
}

func TestOnlyRejectedSpansCountAsDropped(t *testing.T) {
	for _, protocol := range []string{"grpc", "http/protobuf"} {
		for rejected, want := range map[int64]int64{0: 0, 2: 2, 1000: 5, -1: 0} {
			t.Run(fmt.Sprint(protocol, " ", rejected), func(t *testing.T) {
				t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "3600000") // All spans are in one batch.
				log := newLines()
				tel := open(t, telemetry.Config{
					TracesExporter: telemetry.OTLP, Endpoint: (&picky{rejected: rejected}).serve(t, protocol),
					Protocol: protocol, SampleRatio: 1, LogWriter: log, ShutdownTimeout: patience,
				})
				spans(tel, 5)
				testkit.Must(t, tel.Shutdown(t.Context()))
				text := log.String()
				if tel.DroppedSpans() != want || strings.Contains(text, "cannot be exported") ||
					!strings.Contains(text, "an attribute is deprecated") || strings.Contains(text, "has rejected") != (want > 0) {
					t.Errorf("%d spans count as dropped, want %d; the log: %s", tel.DroppedSpans(), want, text)
				}
			})
		}
	}
}

func TestAWarningIsLoggedOnceAndHidesNoOutage(t *testing.T) {
	for _, protocol := range []string{"grpc", "http/protobuf"} {
		p, log := &picky{}, newLines()
		tel := open(t, telemetry.Config{
			MetricsExporter: telemetry.OTLP, Endpoint: p.serve(t, protocol), Protocol: protocol, LogWriter: log,
		})
		for _, broken := range []bool{false, false, true, false} {
			p.broken.Store(broken)
			pushMetrics(t, tel)
		}
		testkit.Must(t, tel.Shutdown(t.Context()))
		got := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(got) != 3 || !strings.Contains(got[0], "with a warning") || !strings.Contains(got[1], "cannot be exported") ||
			!strings.Contains(got[2], "exported again") {
			t.Errorf("the log with %s:\n%s", protocol, log)
		}
	}
}

func TestAFailedGaugeStopsNoPushedMetric(t *testing.T) {
	for name, value := range map[string]string{
		"OTEL_SERVICE_NAME": "control",
		"OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE":        "delta",
		"OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION": "base2_exponential_bucket_histogram",
		"OTEL_METRICS_EXEMPLAR_FILTER":                             "always_on",
		"OTEL_GO_X_CARDINALITY_LIMIT":                              "100",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			var pushed metricscollector.ExportMetricsServiceRequest
			server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if err := proto.Unmarshal(body, &pushed); err != nil {
					t.Error(err)
				}
			}))
			defer server.Close()
			tel := open(t, telemetry.Config{
				MetricsExporter: telemetry.OTLP, Endpoint: server.URL, Protocol: "http/protobuf", ShutdownTimeout: patience,
			})
			meter := tel.MeterProvider.Meter("test")
			lag, err := meter.Int64ObservableGauge("lag")
			testkit.Must(t, err)
			_, err = meter.RegisterCallback(func(context.Context, metric.Observer) error { return io.EOF }, lag)
			testkit.Must(t, err)
			seconds, err := meter.Float64Histogram("send.duration", metric.WithExplicitBucketBoundaries(1, 2))
			testkit.Must(t, err)
			seconds.Record(t.Context(), 1)
			testkit.Must(t, tel.Shutdown(t.Context()))
			server.Close() // It waits for the handler.
			text := pushed.String()
			if !strings.Contains(text, "send.duration") || strings.Contains(text, "TEMPORALITY_DELTA") != (value == "delta") {
				t.Errorf("the collector has got %s", text)
			}
		})
	}
}
