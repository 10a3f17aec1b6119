package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// failingService answers with an error, and with what a change has achieved.
type failingService struct {
	adminv1.UnimplementedClusterServiceServer

	err  error
	done *adminv1.GetLayoutResponse
}

func (s failingService) GetLayout(
	ctx context.Context, _ *adminv1.GetLayoutRequest,
) (*adminv1.GetLayoutResponse, error) {
	return nil, statusOf(ctx, s.err, s.done)
}

func (s failingService) WatchClusterStatus(
	_ *adminv1.WatchClusterStatusRequest, stream adminv1.ClusterService_WatchClusterStatusServer,
) error {
	return statusOf(stream.Context(), s.err, nil)
}

func (s failingService) dial(t *testing.T, options ...grpc.DialOption) *grpc.ClientConn {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	adminv1.RegisterClusterServiceServer(server, s)
	go server.Serve(ln)
	t.Cleanup(server.Stop)
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient(ln.Addr().String(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

var errSample = errdefs.New(errdefs.Unavailable, "SAMPLE", "no master").With("address", "a:1").WithRemedy("start it")

func failedInGroups(n int, err error) *admin.PartialError {
	partial := &admin.PartialError{Done: []string{"first"}}
	for i := range n {
		partial.Failed = append(partial.Failed, &admin.BrokerError{Broker: fmt.Sprint("broker-", i), Err: err})
	}
	return partial
}

func TestErrorsArriveAsTheServerHadThem(t *testing.T) {
	for _, sent := range []error{
		errSample, errSample.Wrap(context.DeadlineExceeded), errdefs.Invalid("name", "is empty"), context.Canceled,
		errors.New("plain"), fmt.Errorf("while reading: %w", errSample), errors.Join(errSample, admin.ErrNoStorage),
		failedInGroups(1, errors.Join(errSample, errSample)), failedInGroups(500, errSample),
		&admin.PartialError{Failed: failedInGroups(2, errSample).Failed},
	} {
		client := adminv1.NewClusterServiceClient(Conn{failingService{err: sent}.dial(t)})
		_, ofCall := client.GetLayout(t.Context(), &adminv1.GetLayoutRequest{})
		stream, ofStream := client.WatchClusterStatus(t.Context(), &adminv1.WatchClusterStatusRequest{})
		if ofStream == nil {
			_, ofStream = stream.Recv()
		}
		for _, got := range []error{ofCall, ofStream} {
			if got == nil || got.Error() != sent.Error() || errdefs.ClassOf(got) != errdefs.ClassOf(sent) {
				t.Errorf("%.200v arrives as %.200v", sent, got)
			}
			for _, cause := range []error{errSample, context.Canceled, context.DeadlineExceeded} {
				if errors.Is(got, cause) != errors.Is(sent, cause) {
					t.Errorf("%.200v differs in the cause %v", sent, cause)
				}
			}
		}
	}
}

func TestAPartialChangeNamesItsGroupsAndItsResult(t *testing.T) {
	done := &adminv1.GetLayoutResponse{Brokers: []*adminv1.GetLayoutResponse_BrokerGroup{{Name: "first"}}}
	conn := failingService{err: failedInGroups(2, errSample), done: done}.dial(t)
	got, err := Achieved(adminv1.NewClusterServiceClient(Conn{conn}).GetLayout(t.Context(), &adminv1.GetLayoutRequest{}))
	if partial, ok := errors.AsType[*admin.PartialError](err); !ok || len(partial.Failed) != 2 || !proto.Equal(got, done) {
		t.Errorf("%v, %v", got, err)
	}
	_, err = adminv1.NewClusterServiceClient(conn).GetLayout(t.Context(), &adminv1.GetLayoutRequest{})
	e := errdefs.As(grpcx.FromStatus(err))
	if e.Reason != reasonPartial || e.Meta["failed_brokers"] != "broker-0,broker-1" {
		t.Errorf("a generated client gets %v", e)
	}
}

func TestAFailureOfAllGroupsIsNotCalledPartial(t *testing.T) {
	failure := failureOf(&admin.PartialError{Failed: failedInGroups(2, errSample).Failed})
	if failure.GetReason() != "" || len(failure.GetCauses()) != 2 {
		t.Errorf("the failure is %v", failure)
	}
}

func TestEachErrorFitsATrailerOf8KiB(t *testing.T) {
	for _, size := range []int{100, 400, 600, 1000, 2000, 50_000} {
		text := strings.Repeat("ü", size)
		for _, sent := range []error{
			errSample.WithMsg("%s", text), errSample.With("name", text), errdefs.Invalid("name", "%s", text),
			failedInGroups(size/50, errSample),
		} {
			conn := failingService{err: sent}.dial(t, grpc.WithMaxHeaderListSize(8<<10))
			_, err := adminv1.NewClusterServiceClient(conn).GetLayout(t.Context(), &adminv1.GetLayoutRequest{})
			if want := errdefs.ReasonOf(summarize(t.Context(), sent)); errdefs.ReasonOf(grpcx.FromStatus(err)) != want {
				t.Errorf("%s of size %d arrives as %.200v", want, size, err)
			}
		}
	}
}
