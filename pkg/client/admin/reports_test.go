package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/network"
)

// registry stands for config sync nodes at which the proxies 1 to n have reported. A proxy's number is its digest, and
// the age of its report in seconds.
type registry struct {
	clusterv1.UnimplementedDiscoveryServiceServer
	proxies, contentsSent atomic.Uint64
	delay                 time.Duration
	hangsOnce             atomic.Bool
}

func (r *registry) Describe(ctx context.Context, req *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	backoff.Sleep(ctx, r.delay)
	if !req.GetOnlyDigests() && r.hangsOnce.Swap(false) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	said := &clusterv1.DescribeResponse{Kind: configKind, Node: &clusterv1.Node{BrokerName: "a"}}
	for n := uint64(1); n <= r.proxies.Load(); n++ {
		listed := &clusterv1.ListedReport{Digest: n, Age: &durationpb.Duration{Seconds: int64(n)}}
		if !req.GetOnlyDigests() && !slices.Contains(req.GetKnownDigests(), n) {
			listed.Proxy = &clusterv1.Proxy{Host: fmt.Sprint(n)}
			r.contentsSent.Add(1)
		}
		said.ListedReports = append(said.ListedReports, listed)
	}
	return said, nil
}

const registryAddress = "192.0.2.1:10921"

// serve returns the options with which each address leads to r, in memory.
func (r *registry) serve(t *testing.T) Options {
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	clusterv1.RegisterDiscoveryServiceServer(server, r)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return Options{Network: network.New(masterBehindDNS{listener: listener})}
}

func TestTheReportsOfADistantNodeHaveTheirOwnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &registry{delay: 800 * time.Millisecond}
		r.proxies.Store(2)
		o := r.serve(t)
		o.Timeout = time.Second // It bounds the wait for the first answer.
		c, err := Open(t.Context(), []string{registryAddress}, o)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		r.proxies.Store(3)
		if got := c.Status(t.Context()).Proxies; len(got) != 3 {
			t.Errorf("the status has the proxies %v", got)
		}
	})
}

func TestEachReportIsFetchedFromOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 20
		r := &registry{delay: 100 * time.Millisecond}
		conns, err := r.serve(t).conns()
		if err != nil {
			t.Fatal(err)
		}
		defer conns.Close()
		conn, _ := conns.Get(registryAddress)
		cache := newReportCache(conns, time.Second)
		askAllNodes := func(when string, proxies, wantContents, wantAnswers uint64) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r.proxies.Store(proxies)
			var answers atomic.Uint64
			var all sync.WaitGroup
			for range nodes {
				all.Go(func() {
					said, _ := describeOn(ctx, conn)
					said = withReports(ctx, cache, time.Second, registryAddress, said)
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
	})
}
