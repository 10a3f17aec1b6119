package grpcx_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

// StreamingOutputCall sends the request's payload once for each parameter, then waits if the payload says so.
func (s *service) StreamingOutputCall(
	r *pb.StreamingOutputCallRequest, ss grpc.ServerStreamingServer[pb.StreamingOutputCallResponse],
) error {
	for range r.GetResponseParameters() {
		if err := ss.Send(&pb.StreamingOutputCallResponse{Payload: r.GetPayload()}); err != nil {
			return err
		}
	}
	if string(r.GetPayload().GetBody()) == "wait" {
		<-ss.Context().Done()
	}
	return ss.Context().Err()
}

// bothWays runs a test from another process, and from the server's own without a network. Both must return want.
func bothWays(
	t *testing.T, o grpcx.ServerOptions, impl *service, want string, test func(*fixture, pb.TestServiceClient) string,
) {
	t.Helper()
	for _, o.Direct = range []string{"", "direct.test:1"} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, o, impl, nil)
			synctest.Wait()
			conn, err := grpcx.Dial("direct.test:1", grpcx.ClientOptions{
				Providers: o.Providers,
				Dial: func(ctx context.Context, _ string) (net.Conn, error) {
					if o.Direct != "" {
						return nil, errors.New("connection refused")
					}
					return f.buf.DialContext(ctx)
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if got := test(f, pb.NewTestServiceClient(conn)); got != want {
				t.Errorf("direct %q: %s, want %s", o.Direct, got, want)
			}
		})
	}
}

// outcome makes a call with a deadline of a second, and says how it ended and whether the request counts as sent.
func outcome(c pb.TestServiceClient, req *pb.SimpleRequest) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var to peer.Peer
	began := time.Now()
	resp, err := c.UnaryCall(ctx, req, grpc.Peer(&to))
	return fmt.Sprintf("%q %s %v sent=%v",
		resp.GetPayload().GetBody(), errdefs.ReasonOf(err), time.Since(began), to.Addr != nil)
}

func TestLocalCallsEndAsRemoteOnesDo(t *testing.T) {
	for want, handler := range map[string]func(*pb.SimpleRequest) (*pb.SimpleResponse, error){
		`"changed"  0s sent=true`: func(r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			copy(r.GetPayload().GetBody(), "changed")
			return &pb.SimpleResponse{Payload: r.GetPayload()}, nil
		},
		`"" NOT_HERE 0s sent=true`: func(*pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return nil, errdefs.New(errdefs.NotFound, "NOT_HERE", "not here")
		},
		`"" PANIC 0s sent=true`: func(*pb.SimpleRequest) (*pb.SimpleResponse, error) { panic("bug") },
		`"" MESSAGE_TOO_LARGE 0s sent=true`: func(*pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return &pb.SimpleResponse{Payload: &pb.Payload{Body: make([]byte, 2000)}}, nil
		},
		`"" RPC_DEADLINE_EXCEEDED 1s sent=true`: func(*pb.SimpleRequest) (*pb.SimpleResponse, error) {
			<-time.After(3 * time.Second) // a disk that hangs knows no context
			return &pb.SimpleResponse{}, nil
		},
	} {
		impl := &service{unary: func(_ context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return handler(r)
		}}
		bothWays(t, grpcx.ServerOptions{MaxMessage: 1000}, impl, want, func(_ *fixture, c pb.TestServiceClient) string {
			req := &pb.SimpleRequest{Payload: &pb.Payload{Body: []byte("request")}}
			got := outcome(c, req)
			if body := string(req.GetPayload().GetBody()); body != "request" {
				t.Errorf("the handler has changed the caller's request to %q", body)
			}
			return got
		})
	}
}

func TestLocalStreams(t *testing.T) {
	for body, want := range map[string]string{"end": "3 <nil>", "wait": "3 SERVER_STOPPING"} {
		bothWays(t, grpcx.ServerOptions{}, &service{}, want, func(f *fixture, c pb.TestServiceClient) string {
			stream, err := c.StreamingOutputCall(context.Background(), &pb.StreamingOutputCallRequest{
				Payload: &pb.Payload{Body: []byte(body)}, ResponseParameters: make([]*pb.ResponseParameters, 3),
			})
			defer time.AfterFunc(time.Second, f.stop).Stop()
			n := -1
			for ; err == nil; n++ {
				_, err = stream.Recv()
			}
			if errors.Is(err, io.EOF) {
				return fmt.Sprint(n, nil)
			}
			return fmt.Sprint(n, " ", errdefs.ReasonOf(err))
		})
	}
}

// A stop lets a call finish, ends one that outlasts it as unanswered, and takes no further one.
func TestLocalCallsAtAStop(t *testing.T) {
	for work, want := range map[time.Duration]string{
		50 * time.Millisecond: `"" ` + ` 50ms sent=true, <nil>, "" UNREACHABLE 0s sent=false`,
		time.Hour:             `"" UNREACHABLE 110ms sent=true, <nil>, "" UNREACHABLE 0s sent=false`,
	} {
		impl := &service{unary: func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			select {
			case <-time.After(work):
			case <-ctx.Done():
			}
			return &pb.SimpleResponse{}, ctx.Err()
		}}
		o := grpcx.ServerOptions{DrainTimeout: 100 * time.Millisecond}
		bothWays(t, o, impl, want, func(f *fixture, c pb.TestServiceClient) string {
			time.AfterFunc(10*time.Millisecond, f.stop)
			first := outcome(c, &pb.SimpleRequest{})
			err := f.end()
			synctest.Wait()
			return fmt.Sprintf("%s, %v, %s", first, err, outcome(c, &pb.SimpleRequest{}))
		})
	}
}

func TestTheDrainLeavesHalfOfTheTimeToTheRestOfAStop(t *testing.T) {
	impl := &service{unary: func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	o := grpcx.ServerOptions{StopTimeLeft: func() time.Duration { return 200 * time.Millisecond }}
	bothWays(t, o, impl, `"" UNREACHABLE 110ms sent=true, <nil>`, func(f *fixture, c pb.TestServiceClient) string {
		time.AfterFunc(10*time.Millisecond, f.stop)
		return fmt.Sprintf("%s, %v", outcome(c, &pb.SimpleRequest{}), f.end())
	})
}

func TestLocalCallsAreTraced(t *testing.T) {
	spans := tracetest.NewInMemoryExporter()
	o := grpcx.ServerOptions{Providers: grpcx.Providers{
		TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans)),
	}}
	bothWays(t, o, &service{}, "client > server grpc.testing.TestService/UnaryCall",
		func(_ *fixture, c pb.TestServiceClient) string {
			defer spans.Reset()
			outcome(c, &pb.SimpleRequest{})
			synctest.Wait()
			all := spans.GetSpans()
			slices.SortFunc(all, func(a, b tracetest.SpanStub) int { return int(b.SpanKind - a.SpanKind) })
			if len(all) != 2 || all[1].Parent.SpanID() != all[0].SpanContext.SpanID() {
				return fmt.Sprint(len(all), " spans that are not parent and child")
			}
			return fmt.Sprint(all[0].SpanKind, " > ", all[1].SpanKind, " ", all[1].Name)
		})
}

// A process reaches its server even if the address does not resolve and the certificates are of no use. The same
// caller is refused at the socket.
func TestALocalCallerNeedsNoCertificate(t *testing.T) {
	t.Parallel()
	process, files := network.New(nil), newAuthority(t).files(t, "other.test")
	files.RequireClientCert = true
	impl := &service{unary: func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		from, _ := peer.FromContext(ctx)
		return &pb.SimpleResponse{Hostname: from.Addr.String()}, nil
	}}
	f := start(t, grpcx.ServerOptions{TLS: files, Direct: "node.invalid:1", Network: process}, impl, listen(t))
	for _, own := range []grpcx.TLS{{}, newAuthority(t).files(t, "caller.test")} {
		local := dialLocally(t, grpcx.ClientOptions{TLS: own, Network: process})
		if resp, err := local.UnaryCall(t.Context(), payload(1<<20)); resp.GetHostname() != "127.0.0.1:0" {
			t.Errorf("within the process: %v, %v", resp, err)
		}
		remote, _ := f.dial(t, grpcx.ClientOptions{TLS: own})
		if _, err := remote.UnaryCall(t.Context(), payload(1)); err == nil {
			t.Error("the socket has taken a caller without a valid certificate")
		}
	}
}

// dialLocally returns a client of node.invalid:1 that has no sockets.
func dialLocally(t *testing.T, o grpcx.ClientOptions) pb.TestServiceClient {
	t.Helper()
	o.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("connection refused") }
	conn, err := grpcx.Dial("node.invalid:1", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewTestServiceClient(conn)
}

// The services of a process start side by side, so one of them may call before the other one serves.
func TestAnEarlyLocalCallerWaitsForItsServer(t *testing.T) {
	for serves, want := range map[bool]string{true: `""  100ms sent=true`, false: `"" UNREACHABLE 100ms sent=false`} {
		synctest.Test(t, func(t *testing.T) {
			process := network.New(nil)
			s, err := grpcx.NewServer(grpcx.ServerOptions{Direct: "node.invalid:1", Network: process})
			if err != nil {
				t.Fatal(err)
			}
			pb.RegisterTestServiceServer(s, &service{})
			served := make(chan error)
			time.AfterFunc(100*time.Millisecond, func() {
				if !serves {
					s.Withdraw()
				}
				served <- s.Serve(t.Context(), bufconn.Listen(1))
			})
			t.Cleanup(func() { <-served })
			if got := outcome(dialLocally(t, grpcx.ClientOptions{Network: process}), payload(0)); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

// Each call counts under its own code. The calls of an Entry have the same labels as gRPC gives the server's calls.
func TestLocalAndEnteredCallsAreMeasured(t *testing.T) {
	reader := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(sdkmetric.DeltaTemporalitySelector))
	o := grpcx.ServerOptions{Providers: grpcx.Providers{
		MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)),
	}}
	impl := &service{unary: func(_ context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		if r.GetFillUsername() {
			return nil, errdefs.New(errdefs.NotFound, "NOT_HERE", "not here")
		}
		return &pb.SimpleResponse{}, nil
	}}
	const want = "[rpc.client.call.duration grpc.testing.TestService/UnaryCall NOT_FOUND 1" +
		" rpc.client.call.duration grpc.testing.TestService/UnaryCall OK 2" +
		" rpc.server.call.duration grpc.testing.TestService/UnaryCall NOT_FOUND 2" +
		" rpc.server.call.duration grpc.testing.TestService/UnaryCall OK 4]"
	bothWays(t, o, impl, want, func(f *fixture, c pb.TestServiceClient) string {
		for _, fail := range []bool{false, true, false} {
			ctx := context.Background()
			_, err := c.UnaryCall(ctx, &pb.SimpleRequest{FillUsername: fail})
			f.Entry(pb.TestService_UnaryCall_FullMethodName).Measure(ctx).End(err)
		}
		synctest.Wait()
		var all metricdata.ResourceMetrics
		if err := reader.Collect(context.Background(), &all); err != nil {
			return err.Error()
		}
		var counts []string
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				durations, _ := m.Data.(metricdata.Histogram[float64])
				for _, p := range durations.DataPoints {
					method, _ := p.Attributes.Value("rpc.method")
					code, _ := p.Attributes.Value("rpc.response.status_code")
					counts = append(counts, fmt.Sprint(m.Name, " ", method.AsString(), " ", code.AsString(), " ", p.Count))
				}
			}
		}
		slices.Sort(counts)
		return fmt.Sprint(counts)
	})
}
