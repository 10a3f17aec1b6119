package peers

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// distantProxy answers after the four round trips of a new connection with TLS.
type distantProxy struct {
	clusterv1.UnimplementedDiscoveryServiceServer
}

func (distantProxy) Describe(ctx context.Context, _ *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	backoff.Sleep(ctx, 4*150*time.Millisecond)
	report := &clusterv1.Proxy{Host: "far"}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_PROXY, Proxies: []*clusterv1.Proxy{report}}, ctx.Err()
}

func TestADistantProxyCanBeAskedDirectly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<16), grpc.NewServer()
		clusterv1.RegisterDiscoveryServiceServer(server, distantProxy{})
		go server.Serve(listener)
		defer server.Stop()
		dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
			Dial: func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) },
		})
		if err != nil {
			t.Fatal(err)
		}
		a := &Announcer{Cluster: &route.Cluster{ProxyDialer: dialer}}
		if report := a.fetchReportFromProxy(t.Context(), "far:8081"); report.GetHost() != "far" {
			t.Errorf("the report is %v", report)
		}
	})
}
