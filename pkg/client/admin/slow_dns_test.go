package admin

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/network"
)

// masterBehindDNS is a master, and the sockets on which each name leads to it after lookupTime.
type masterBehindDNS struct {
	storagev1.UnimplementedStorageAdminServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer
	network.Sockets
	listener   *bufconn.Listener
	lookupTime time.Duration
}

func (m masterBehindDNS) LookupNetIP(ctx context.Context, _, _ string) ([]netip.Addr, error) {
	backoff.Sleep(ctx, m.lookupTime)
	return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, ctx.Err()
}

func (m masterBehindDNS) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return m.listener.DialContext(ctx)
}

func (masterBehindDNS) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	return &storagev1.StatusResponse{BrokerName: "a", Role: storagev1.Role_ROLE_SYNC_MASTER, Open: true}, nil
}

func (masterBehindDNS) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return &clusterv1.DescribeResponse{Kind: storageKind, Node: &clusterv1.Node{BrokerName: "a", Master: true}}, nil
}

func TestANewProcessOutwaitsASlowLookupAndNamesAnOutage(t *testing.T) {
	addresses := []string{"mq-0:10911"}
	for name, call := range map[string]func(context.Context, Options) error{
		"discovery": func(ctx context.Context, o Options) error {
			_, err := Discover(ctx, addresses, o)
			return err
		},
		"status": func(ctx context.Context, o Options) error {
			c, err := OpenAt(ctx, Layout{Brokers: []Nodes{{Name: "a", Storages: addresses}}}, o)
			if err != nil {
				return err
			}
			defer c.Close()
			return c.Status(ctx).Brokers[0].Storages[0].Err
		},
		"the search for the master": func(ctx context.Context, o Options) error {
			c, err := client.Dial(ctx, o.storage(addresses))
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.FindMaster(ctx)
			return err
		},
	} {
		for lookupTime, want := range map[time.Duration]string{6500 * time.Millisecond: "<nil>", time.Hour: "DNS has not"} {
			synctest.Test(t, func(t *testing.T) {
				m, server := masterBehindDNS{listener: bufconn.Listen(1 << 16), lookupTime: lookupTime}, grpc.NewServer()
				storagev1.RegisterStorageAdminServiceServer(server, m)
				clusterv1.RegisterDiscoveryServiceServer(server, m)
				go server.Serve(m.listener)
				defer backoff.Sleep(t.Context(), lookupTime)
				defer server.Stop()
				if err := call(t.Context(), Options{Network: network.New(m)}); !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("with lookups of %v, %s ends with %v", lookupTime, name, err)
				}
			})
		}
	}
}
