package traces

import (
	"bytes"
	"compress/gzip"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/tracing"

	"github.com/tandemlog/tandem/pkg/network"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func serve(t *testing.T) (_ *Store, address string) {
	store, l, served := NewStore(), must(net.Listen("tcp", "127.0.0.1:0")), make(chan error)
	go func() { served <- Serve(t.Context(), l, store, nil) }()
	t.Cleanup(func() {
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return store, l.Addr().String()
}

func TestOpenTelemetrysExportersShareOnePort(t *testing.T) {
	store, address := serve(t)
	ctx, url := t.Context(), "http://"+address
	overGRPC, overHTTP := otlptracegrpc.WithEndpointURL(url), otlptracehttp.WithEndpointURL(url+"/v1/traces")
	for name, exporter := range map[string]sdktrace.SpanExporter{
		"grpc":      must(otlptracegrpc.New(ctx, overGRPC)),
		"grpc gzip": must(otlptracegrpc.New(ctx, overGRPC, otlptracegrpc.WithCompressor("gzip"))),
		"http":      must(otlptracehttp.New(ctx, overHTTP)),
		"http gzip": must(otlptracehttp.New(ctx, overHTTP, otlptracehttp.WithCompression(otlptracehttp.GzipCompression))),
	} {
		provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter), sdktrace.WithResource(resource.NewSchemaless(
			attribute.String("service.name", "shop"), attribute.String("service.instance.id", name))))
		_, span := tracing.StartEvent(ctx, provider.Tracer(""), "election")
		span.SetAttributes(attribute.IntSlice("peers", []int{1, 2}), attribute.Float64("ratio", 0.5))
		tracing.Fail(span, "NO_QUORUM", "too few votes")
		span.End()
		err := provider.Shutdown(ctx)
		got, found := store.Trace(span.SpanContext().TraceID().String())
		want := []Attribute{{"tandem.trace.event", "true"}, {"peers", "[1, 2]"}, {"ratio", "0.5"}, {"error.type", "NO_QUORUM"}}
		if err != nil || !found || !got.Rare || !got.Failed || got.First.Process != (Process{"shop", name}) ||
			got.First.Status != "too few votes" || !slices.Equal(got.First.Attributes, want) {
			t.Errorf("%s: the span is %+v, and the error %v", name, got.First, err)
		}
	}
}

// post sends a request by HTTP. The headers are names and values.
func post(r *receiver, path string, body io.Reader, headers ...string) int {
	request, w := httptest.NewRequest(http.MethodPost, path, body), httptest.NewRecorder()
	request.Header.Set("Content-Type", protobufType)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	r.ServeHTTP(w, request)
	return w.Code
}

func TestExcessiveRequestsAreRefused(t *testing.T) {
	store, address := serve(t)
	conn := must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close()
	client, r := collectorv1.NewTraceServiceClient(conn), newReceiver(store)
	large, deep, many := newSpan(1, 1, 0), newSpan(2, 1, 0), newSpan(3, 1, 0)
	large.Name, deep.Attributes = strings.Repeat("x", maxRequestBytes), attributes("key", "value")
	many.Events = slices.Repeat([]*tracev1.Span_Event{{}}, maxMessages)
	for range maxDepth {
		list := &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: deep.GetAttributes()}}
		deep.Attributes = []*commonv1.KeyValue{{Value: &commonv1.AnyValue{Value: list}}}
	}
	for want, span := range map[string]*tracev1.Span{"larger than max": large, "deeply": deep, "too many": many} {
		plain, packed := must(proto.Marshal(requestOf(span))), new(bytes.Buffer)
		w := must(gzip.NewWriterLevel(packed, gzip.BestSpeed))
		w.Write(plain)
		w.Close()
		for encoding, body := range map[string]io.Reader{"identity": bytes.NewReader(plain), "gzip": packed} {
			if got := post(r, "/v1/traces", body, "Content-Encoding", encoding); got != http.StatusRequestEntityTooLarge {
				t.Errorf("%s, %s: the status is %d", want, encoding, got)
			}
		}
		_, err := client.Export(t.Context(), requestOf(span), grpc.UseCompressor("gzip"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: gRPC answers %v", want, err)
		}
	}
	large.Name = large.GetName()[:maxRequestBytes/2]
	if _, err := client.Export(t.Context(), requestOf(large)); err != nil || store.Stats().Spans != 1 {
		t.Errorf("after a request within the bounds, the store has %+v: %v", store.Stats(), err)
	}
}

func TestSpansComeOnlyFromNearAddresses(t *testing.T) {
	r, valid := newReceiver(NewStore()), must(proto.Marshal(requestOf(newSpan(1, 1, 0))))
	r.near = &network.Neighbours{} // The requests of httptest come from 192.0.2.1.
	if got := post(r, "/v1/traces", bytes.NewReader(valid)); got != 403 || r.store.Stats().Spans > 0 {
		t.Errorf("from a public address, the status is %d, and the store has %+v", got, r.store.Stats())
	}
	r.near.Further = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	if got := post(r, "/v1/traces", bytes.NewReader(valid)); got != 200 {
		t.Errorf("with --open-to, the status is %d", got)
	}
}

func TestWrongRequestsAreRefused(t *testing.T) {
	r, valid := newReceiver(NewStore()), must(proto.Marshal(requestOf(newSpan(1, 1, 0))))
	for _, c := range []struct {
		path    string
		body    []byte
		headers []string
		want    int
	}{
		{"/v1/metrics", valid, nil, 404},
		{"/v1/traces", valid[:len(valid)-1], nil, 400},
		{"/v1/traces", valid, []string{"Content-Encoding", "gzip"}, 400},
		{"/v1/traces", valid, []string{"Content-Encoding", "zstd"}, 400},
		{"/v1/traces", valid, []string{"Content-Type", "application/json"}, 415},
		{"/v1/traces", valid, []string{"Origin", "http://other.example"}, 403},
	} {
		if got := post(r, c.path, bytes.NewReader(c.body), c.headers...); got != c.want || r.store.Stats().Spans > 0 {
			t.Errorf("%s %v: the status is %d, and the store has %+v", c.path, c.headers, got, r.store.Stats())
		}
	}
}

func TestConcurrentRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(NewStore())
		stalled, sender := io.Pipe()
		for range maxRequests {
			go post(r, "/v1/traces", stalled)
		}
		synctest.Wait()
		busy := post(r, "/v1/traces", http.NoBody)
		sender.Close()
		if free := post(r, "/v1/traces", http.NoBody); busy != 503 || free != 200 {
			t.Errorf("a busy receiver answers %d, and a free one %d", busy, free)
		}
	})
}

func FuzzReceive(f *testing.F) {
	rich := newSpan(2, 1, 1)
	rich.Attributes, rich.Events = attributes("tandem.trace.event", "true"), []*tracev1.Span_Event{{Name: "event"}}
	rich.Links = []*tracev1.Span_Link{{TraceId: rich.GetTraceId(), SpanId: rich.GetSpanId()}}
	f.Add(must(proto.Marshal(requestOf(newSpan(1, 2, 3), newSpan(1, 3, 2), newSpan(1, 1, 0), rich, newSpan(3, 1, 0)))))
	f.Fuzz(func(t *testing.T, data []byte) {
		var request collectorv1.ExportTraceServiceRequest
		if (boundedCodec{}).Unmarshal(data, &request) != nil {
			return
		}
		s := NewStore()
		s.limit, s.traceLimit.spans = size{spans: 4, bytes: 4096}, 2
		for range 2 {
			s.Receive(&request, testTime)
			checkStore(t, s)
		}
	})
}
