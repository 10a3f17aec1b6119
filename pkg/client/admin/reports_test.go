package admin

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// registry stands for config sync nodes at which the proxies 1 to n have reported. A proxy's number is its digest, and
// the age of its report in seconds.
type registry struct {
	clusterv1.UnimplementedDiscoveryServiceServer
	proxies, contentsSent atomic.Uint64
	hangsOnce, isOld      atomic.Bool
}

func (r *registry) Describe(ctx context.Context, req *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	backoff.Sleep(ctx, 100*time.Millisecond)
	if !req.GetOnlyDigests() && r.hangsOnce.Swap(false) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	said := &clusterv1.DescribeResponse{Kind: configKind}
	for n := uint64(1); n <= r.proxies.Load(); n++ {
		listed := &clusterv1.ListedReport{Digest: n, Age: &durationpb.Duration{Seconds: int64(n)}}
		if r.isOld.Load() {
			said.Proxies = append(said.Proxies, &clusterv1.Proxy{Host: fmt.Sprint(n), Age: listed.GetAge()})
			continue
		}
		if !req.GetOnlyDigests() && !slices.Contains(req.GetKnownDigests(), n) {
			listed.Proxy = &clusterv1.Proxy{Host: fmt.Sprint(n)}
			r.contentsSent.Add(1)
		}
		said.ListedReports = append(said.ListedReports, listed)
	}
	return said, nil
}

func (r *registry) connect(t *testing.T) *grpc.ClientConn {
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	clusterv1.RegisterDiscoveryServiceServer(server, r)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestEachReportIsFetchedFromOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 20
		r, cache := &registry{}, newReportCache(time.Second)
		conn := r.connect(t)
		askAllNodes := func(when string, proxies, wantContents, wantAnswers uint64) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r.proxies.Store(proxies)
			var answers atomic.Uint64
			var all sync.WaitGroup
			for range nodes {
				all.Go(func() {
					said, _ := cache.describe(ctx, conn)
					isWrong := func(p *clusterv1.Proxy) bool { return p.GetHost() != fmt.Sprint(p.GetAge().GetSeconds()) }
					if len(said.GetProxies()) == int(proxies) && !slices.ContainsFunc(said.GetProxies(), isWrong) {
						answers.Add(1)
					}
				})
			}
			all.Wait()
			if sent := r.contentsSent.Swap(0); sent != wantContents || answers.Load() != wantAnswers {
				t.Errorf("%s, %d contents were sent, and %d answers are complete", when, sent, answers.Load())
			}
		}
		askAllNodes("at first", 5, 5, nodes)
		askAllNodes("without a change", 5, 0, nodes)
		r.hangsOnce.Store(true)
		askAllNodes("with a new report and a node that falls silent", 6, 1, nodes-1)
		r.isOld.Store(true)
		askAllNodes("with nodes of release 7", 7, 0, nodes)
	})
}
