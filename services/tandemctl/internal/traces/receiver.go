package traces

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"strings"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"golang.org/x/net/netutil"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // Exporters may compress their calls.
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/network"
)

// The bounds of the receiver.
const (
	maxRequestBytes = 4 << 20 // It applies before and after decompression.
	maxRequests     = 4       // Further requests wait for queueTime, and are then asked to try again.
	queueTime       = 3 * time.Second
	requestTime     = 10 * time.Second
	maxConnections  = 256 // Further connections wait until an idle one is closed.
	maxStreams      = 8   // It applies to each connection, as does maxBufferBytes.
	maxBufferBytes  = 64 << 10
)

const protobufType = "application/x-protobuf"

// Serve receives OTLP traces from near addresses, over gRPC and over HTTP on l, until ctx ends. It closes l.
func Serve(ctx context.Context, l net.Listener, store *Store, near *network.Neighbours) error {
	r := newReceiver(store)
	r.near = near
	defer r.grpc.Stop()
	server := &http.Server{
		Handler: r, Protocols: new(http.Protocols),
		ReadTimeout: requestTime, WriteTimeout: requestTime, IdleTimeout: time.Minute, MaxHeaderBytes: maxBufferBytes,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReadFrameSize: maxBufferBytes,
			// Waiting requests must not fill the window of a connection on which another request is being read.
			MaxReceiveBufferPerStream: maxBufferBytes, MaxReceiveBufferPerConnection: maxStreams * maxBufferBytes,
		},
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the errors of the listener.
	if err := server.Serve(netutil.LimitListener(l, maxConnections)); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("receive traces: %w", err)
	}
	return nil
}

// receiver is the handler of both protocols.
type receiver struct {
	collectorv1.UnimplementedTraceServiceServer

	store   *Store
	near    *network.Neighbours
	grpc    *grpc.Server
	working chan struct{} // It has a token for each request that is being read or stored.
}

func newReceiver(store *Store) *receiver {
	r := &receiver{store: store, working: make(chan struct{}, maxRequests)}
	r.grpc = grpc.NewServer(grpc.MaxRecvMsgSize(maxRequestBytes), grpc.ForceServerCodec(boundedCodec{}))
	collectorv1.RegisterTraceServiceServer(r.grpc, r)
	return r
}

// ServeHTTP implements http.Handler.
func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if from := network.HostOf(request.RemoteAddr); !r.near.IsNear(from) {
		http.Error(w, "This port serves only private addresses and its machine's subnets. To admit yours, start the "+
			"console with --open-to "+from.String()+".", http.StatusForbidden)
		return
	}
	select {
	case r.working <- struct{}{}:
		defer func() { <-r.working }()
	case <-request.Context().Done():
		return
	case <-time.After(queueTime): // A gRPC client reads this status as UNAVAILABLE, and tries again too.
		http.Error(w, "The receiver is busy. Try again.", http.StatusServiceUnavailable)
		return
	}
	request.Body = http.MaxBytesReader(w, request.Body, maxRequestBytes)
	contentType, _, _ := mime.ParseMediaType(request.Header.Get("Content-Type")) // A malformed type is refused below.
	switch {
	case request.Header.Get("Origin") != "": // Any site that the operator visits could send such a request to loopback.
		http.Error(w, "Web pages may not send spans.", http.StatusForbidden)
	case strings.HasPrefix(contentType, "application/grpc"):
		r.grpc.ServeHTTP(w, request)
	case request.Method != http.MethodPost || request.URL.Path != "/v1/traces":
		http.Error(w, "This port receives only OTLP traces, by gRPC or by POST /v1/traces. The console's pages are on "+
			"another port.", http.StatusNotFound)
	case contentType != protobufType:
		http.Error(w, "Use the protocol grpc or http/protobuf.", http.StatusUnsupportedMediaType)
	default:
		r.exportOverHTTP(w, request)
	}
}

func (r *receiver) exportOverHTTP(w http.ResponseWriter, request *http.Request) {
	var export collectorv1.ExportTraceServiceRequest
	body, err := readBody(w, request)
	if err == nil {
		err = boundedCodec{}.Unmarshal(body, &export)
	}
	if err != nil {
		status := http.StatusBadRequest
		if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge || errors.Is(err, errTooComplex) {
			status = http.StatusRequestEntityTooLarge
		}
		http.Error(w, "The request cannot be read: "+err.Error(), status)
		return
	}
	answer, _ := proto.Marshal(r.store.Receive(&export, time.Now())) // It has only a number and a constant text.
	w.Header().Set("Content-Type", protobufType)
	_, _ = w.Write(answer) // An error means that the sender has left.
}

func readBody(w http.ResponseWriter, request *http.Request) ([]byte, error) {
	switch encoding := strings.ToLower(request.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
		return io.ReadAll(request.Body)
	case "gzip":
		plain, err := gzip.NewReader(request.Body)
		if err != nil {
			return nil, err
		}
		return io.ReadAll(http.MaxBytesReader(w, plain, maxRequestBytes))
	default:
		return nil, fmt.Errorf("the compression %.20q is unknown; use gzip or none", encoding)
	}
}

// Export implements collectorv1.TraceServiceServer.
func (r *receiver) Export(
	_ context.Context, request *collectorv1.ExportTraceServiceRequest,
) (*collectorv1.ExportTraceServiceResponse, error) {
	return r.store.Receive(request, time.Now()), nil
}

// Receive stores the spans of a request that has arrived now, and returns the answer for its sender.
func (s *Store) Receive(
	request *collectorv1.ExportTraceServiceRequest, now time.Time,
) *collectorv1.ExportTraceServiceResponse {
	var rejected int64
	for _, resource := range request.GetResourceSpans() {
		process := processOf(resource.GetResource().GetAttributes())
		for _, scope := range resource.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				if !s.add(spanOf(process, span), now) {
					rejected++
				}
			}
		}
	}
	response := &collectorv1.ExportTraceServiceResponse{}
	if rejected > 0 {
		response.PartialSuccess = &collectorv1.ExportTracePartialSuccess{
			RejectedSpans: rejected, ErrorMessage: "the spans have invalid ids or times, or their trace is too large",
		}
	}
	return response
}
