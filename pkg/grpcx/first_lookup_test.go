package grpcx_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

const slowLookup = 6 * time.Second

// slowDNS are sockets for which each name leads to one of the machines after slowLookup.
type slowDNS struct {
	network.Sockets
	machines         []*fixture
	leadsTo, reached atomic.Int32
}

func (s *slowDNS) LookupNetIP(ctx context.Context, _, _ string) ([]netip.Addr, error) {
	backoff.Sleep(ctx, slowLookup)
	return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(s.leadsTo.Load())})}, ctx.Err()
}

func (s *slowDNS) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to := int32(netip.MustParseAddrPort(addr).Addr().As4()[3])
	s.reached.Store(to)
	socket, err := s.machines[to].buf.DialContext(ctx)
	return connToMachine{socket, to}, err
}

func TestAConnectionOutwaitsSlowLookupsAndFollowsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := &slowDNS{}
		for _, addr := range []string{"mq-1:1", "mq-0:1"} {
			dns.machines = append(dns.machines, start(t, grpcx.ServerOptions{Advertise: addr}, &service{}, nil))
		}
		conn, err := grpcx.Dial("mq-0:1", grpcx.ClientOptions{Network: network.New(dns)})
		if err != nil {
			t.Fatal(err)
		}
		defer backoff.Sleep(t.Context(), slowLookup)
		defer conn.Close()
		client := pb.NewTestServiceClient(conn)
		hasty, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err = client.UnaryCall(hasty, payload(1)); !strings.Contains(fmt.Sprint(err), "mq-0: DNS has not answered") {
			t.Errorf("a call that ends during the lookup gets %v", err)
		}
		if _, err = client.UnaryCall(t.Context(), payload(1)); err != nil {
			t.Errorf("a call with the default timeout gets %v", err)
		}
		dns.leadsTo.Store(1)
		backoff.Sleep(t.Context(), 2*slowLookup)
		if _, err = client.UnaryCall(t.Context(), payload(1)); err != nil || dns.reached.Load() != 1 {
			t.Errorf("after the name was corrected, machine %d answers with %v", dns.reached.Load(), err)
		}
	})
}
