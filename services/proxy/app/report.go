package app

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// The values of classic.routes.
const routesAuto, routesShared, routesLocal = "auto", "shared", "local"

var routeKinds = map[string]clusterv1.ClassicRoutes{
	routesAuto: peers.RoutesAuto, routesShared: peers.RoutesShared, routesLocal: peers.RoutesLocal,
}

// maxNetworks bounds the addresses in a report. A host of containers can have thousands.
const maxNetworks = 32

// newAnnouncer lets tandemctl find the cluster at the clients' port, and this proxy from the cluster.
func newAnnouncer(c *Config, env *service.Env, node *Node, shared *core.Core, main net.Listener) *peers.Announcer {
	host, _ := os.Hostname() // Without a name the address identifies it.
	a := peers.NewAnnouncer(shared.Cluster, env.Machine.Network, env.Logger)
	a.Host, a.Listen, a.Version, a.StartedAt = host, main.Addr().String(), env.Version, time.Now()
	a.RecentlyHitLimits, a.RouteMode = shared.RecentLimits, routeKinds[c.Classic.Routes]
	a.RightsMode = shared.Gate.Mode()
	a.ReportUsage = func(q *clusterv1.UsageQuery) *clusterv1.UsageReport {
		return shared.Usage.Report(q, shared.Gate.Snapshot())
	}
	if node != nil {
		a.Settings = c.groupSettings()
		a.InProcessStorageNode = &clusterv1.Node{
			BrokerName: node.BrokerName, NodeId: node.ID, Address: node.Address, Peers: node.Peers,
		}
	}
	return a
}

// reportTo has the announcer tell the other proxies how classic clients reach this one.
func (f *classicFront) reportTo(
	a *peers.Announcer, c *Config, env *service.Env, main []net.Listener, ready func(context.Context) error,
) {
	settings := fmt.Sprintf("allowAdmin=%t vipChannel=%t enforcesRights=%t autoCreateTopicEnable=%t "+
		"autoCreateSubscriptionGroup=%t maxMessageSize=%d", c.Classic.AllowAdmin,
		c.Classic.VIPChannel, strings.EqualFold(c.Rights.Mode, authz.Enforce), c.AutoCreateTopicEnable,
		c.AutoCreateSubscriptionGroup, int64(c.MaxMessageSize))
	a.ClassicAddresses, a.HasAdvertisedAddress = f.Brokers().Addresses(main[0].Addr()), f.Brokers().HasAdvertisedAddress
	a.CheckReady = ready
	a.DescribeClassicPorts = func() *clusterv1.ClassicAccess {
		access := &clusterv1.ClassicAccess{
			Settings:    "clusterName=" + f.clusterName() + " " + settings,
			RequiresTls: !c.AllowPlainText, HasCertificate: c.TLS.CertFile != "",
			RequiresClientCertificate: c.TLS.RequireClientCert, NamedProxies: f.NameServer().ProxiesInClientRoutes(),
			Networks:            networksOf(env.Machine),
			SpreadsBrokerGroups: true, // Version 0.9.0 reads it.
		}
		for _, port := range slices.Concat(allPorts(main, f.ports), f.vip.listening()) {
			access.Ports = append(access.Ports, &clusterv1.ClassicPort{Listen: port.Addr().String(), BrokerName: port.BrokerName})
		}
		return access
	}
}

func networksOf(m service.Machine) (all []string) {
	if m.Addresses == nil {
		return nil
	}
	for _, network := range m.Addresses() {
		if network.Addr().IsGlobalUnicast() && len(all) < maxNetworks {
			all = append(all, network.String())
		}
	}
	return all
}
