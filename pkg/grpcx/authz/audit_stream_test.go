package authz_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// readyStream always has a request.
type readyStream struct {
	grpc.ServerStream
	token string
}

func (readyStream) RecvMsg(any) error { return nil }

func (readyStream) End(error, time.Duration) {}

func (s readyStream) Context() context.Context {
	return metadata.NewIncomingContext(context.Background(),
		metadata.Pairs(grpcx.AuthorizationHeader, grpcx.BearerPrefix+s.token))
}

// The race detector is the second judge of this test.
func TestAStreamIsAuditedWhileItsReceiverStillRuns(t *testing.T) {
	p := open(t, authz.Audit)
	var receiver sync.WaitGroup
	defer receiver.Wait()
	protected, err := p.Protect(&grpc.ServiceDesc{
		ServiceName: configsyncv1.CoordinatorService_ServiceDesc.ServiceName,
		Streams: []grpc.StreamDesc{{
			StreamName: "RelayPullers", ClientStreams: true,
			Handler: func(_ any, stream grpc.ServerStream) error {
				receiver.Go(func() { _ = stream.RecvMsg(new(configsyncv1.RelayPullersRequest)) })
				return nil
			},
		}},
	})
	testkit.Must(t, err)
	testkit.Must(t, protected.Streams[0].Handler(nil, readyStream{token: p.Cluster.Keys.NodeToken()}))
	if len(p.lines()) == 0 {
		t.Error("the call has no line in the audit file")
	}
}
