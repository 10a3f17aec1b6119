package app

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/classic"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Classic is for the clients that are configured with a name server.
type Classic struct {
	Listen      []string `yaml:"listen"`
	Advertise   []string `yaml:"advertise"`
	Routes      string   `yaml:"routes"`
	ClusterName string   `yaml:"clusterName"`
	AllowAdmin  bool     `yaml:"allowAdmin"`
	VIPChannel  bool     `yaml:"vipChannel"`

	MaxPullMessages int32         `yaml:"maxPullMessages"`
	MaxPullBytes    service.Size  `yaml:"maxPullBytes"`
	SendMsgTimeout  time.Duration `yaml:"sendMsgTimeout"`
	DrainTimeout    time.Duration `yaml:"drainTimeout"`
}

// The highest values of classic.maxPullMessages and classic.maxPullBytes. A storage reads no more messages at a time,
// and a client takes no frame above 16 MiB.
const (
	MostPullMessages = 1024
	MostPullBytes    = 15 << 20
)

// splitEntry splits [NAME/]host:port.
func splitEntry(entry string) (broker, addr string) {
	if broker, addr, named := strings.Cut(entry, "/"); named {
		return broker, addr
	}
	return "", entry
}

// checkClassic needs the broker groups.
func (c *Config) checkClassic() error {
	taken, advertised := []identity.Own{{Key: "listen", Address: c.Listen}}, map[string]bool{}
	if c.ExternalListen != "" {
		if err := c.checkExternalListen(); err != nil {
			return err
		}
		taken = append(taken, identity.Own{Key: "externalListen", Address: c.ExternalListen})
	}
	for i, entry := range c.Classic.Listen {
		key := fmt.Sprintf("classic.listen[%d]", i)
		if err := c.checkEntry(key, entry); err != nil {
			return err
		}
		_, addr := splitEntry(entry)
		if other := identity.Is(addr, taken); other != "" {
			return errdefs.Invalid(key, "%s is also the address of %s", addr, other)
		}
		taken = append(taken, identity.Own{Key: key, Address: addr})
	}
	for i, entry := range c.Classic.Advertise {
		key := fmt.Sprintf("classic.advertise[%d]", i)
		if err := c.checkEntry(key, entry); err != nil {
			return err
		}
		broker, addr := splitEntry(entry)
		host, port, _ := net.SplitHostPort(addr) // checked
		if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() || strings.Trim(port, "0") == "" {
			return errdefs.Invalid(key, "no client can connect to %s", addr).WithRemedy("name a host and a port")
		}
		if advertised[broker] {
			return errdefs.Invalid(key, "is a second address for the same broker groups").
				WithRemedy("write one host:port, and one NAME/host:port for each group that has its own")
		}
		advertised[broker] = true
	}
	if _, known := routeKinds[c.Classic.Routes]; !known {
		return errdefs.Invalid("classic.routes", "%q is none of auto, shared and local", c.Classic.Routes)
	}
	if c.Classic.ClusterName == "" {
		return nil
	}
	return identity.CheckName("classic.clusterName", c.Classic.ClusterName)
}

// checkExternalListen demands a port that tells external clients from the others, also on their VIP channels.
func (c *Config) checkExternalListen() error {
	if err := identity.CheckAddress("externalListen", c.ExternalListen); err != nil {
		return err
	}
	port := func(addr string) int {
		number, _ := strconv.Atoi(addr[strings.LastIndex(addr, ":")+1:]) // CheckAddress reports a wrong port.
		return number
	}
	if slices.Contains([]int{-vipDistance, 0, vipDistance}, port(c.ExternalListen)-port(c.Listen)) {
		return errdefs.Invalid("externalListen", "its port is the port of listen, or two away from it").
			WithRemedy("choose another port, such as 18081")
	}
	return nil
}

func (c *Config) checkEntry(key, entry string) error {
	broker, addr := splitEntry(entry)
	if broker != "" && !slices.ContainsFunc(c.brokers, func(a route.Addresses) bool { return a.Name == broker }) {
		return errdefs.Invalid(key, "%q is no broker group of storages", broker)
	}
	return identity.CheckAddress(key, addr)
}

// classicFront is the server of classic clients, with its further ports.
type classicFront struct {
	*classic.Server
	ports []classicPort
	vip   *vipPorts
	// clusterName returns the name that the clients see.
	clusterName func() string
}

type classicPort struct {
	net.Listener
	classic.Port
}

// allPorts returns the ports that serve both protocols, followed by the ports of classic.listen.
func allPorts(main []net.Listener, further []classicPort) (all []classicPort) {
	for _, ln := range main {
		all = append(all, classicPort{Listener: ln})
	}
	return append(all, further...)
}

func newClassicFront(
	c *Config, env *service.Env, shared *core.Core, main []net.Listener, announcer *peers.Announcer,
) (*classicFront, error) {
	o := classic.Options{
		Network:           env.Machine.Network,
		AllowAdminChanges: c.Classic.AllowAdmin, MaxBody: int(c.MaxMessageSize),
		ProxyView: announcer.View, IsIsolatedFromPeers: announcer.IsIsolatedFromPeers,
		Advertise: map[string]string{}, PortByBroker: map[string]uint16{}, MaxPullMessages: c.Classic.MaxPullMessages,
		AutoCreateTopics: c.AutoCreateTopicEnable, DefaultQueueCount: c.DefaultTopicQueueNums,
		MaxMemory: memorySizes(c, env).ClassicRequests,
		Log:       env.Logger, Meter: env.MeterProvider.Meter(scope + "classic"), Tracer: tracer(c, env, "classic"),
		ClientSendTimeout: c.Classic.SendMsgTimeout, MaxPullBytes: int32(c.Classic.MaxPullBytes),
	}
	for _, entry := range c.Classic.Advertise {
		broker, addr := splitEntry(entry)
		o.Advertise[broker] = addr
	}
	if c.ExternalListen != "" {
		o.PortsWithoutAdvertise = []int{portOf(main[0]), portOf(main[0]) - vipDistance}
	}
	front := &classicFront{clusterName: shared.ClusterName}
	for i, entry := range c.Classic.Listen {
		broker, addr := splitEntry(entry)
		ln, err := env.Listen(fmt.Sprintf("classic.listen[%d]", i), addr)
		if err != nil {
			return nil, err
		}
		if a, ok := ln.Addr().(*net.TCPAddr); ok && broker != "" {
			o.PortByBroker[broker] = cmp.Or(o.PortByBroker[broker], a.AddrPort().Port())
		}
		front.ports = append(front.ports, classicPort{ln, classic.Port{BrokerName: broker}})
	}
	front.vip = newVIPPorts(c, env, main, front.ports)
	o.OnVIPRouteQuery = front.vip.open
	var err error
	if front.Server, err = classic.New(o, shared); err != nil {
		return nil, err
	}
	return front, nil
}

// actors stop in reverse: the ports close first.
func (f *classicFront) actors(server *grpcx.Server) []service.Actor {
	actors := []service.Actor{{Name: "classic", Run: f.Run}}
	for _, port := range f.ports {
		actors = append(actors, service.Actor{Name: "classic " + port.Addr().String(), Run: func(ctx context.Context) error {
			f.ServeListener(ctx, port, port.Port, server.Secure)
			return nil
		}})
	}
	return append(actors, service.Actor{Name: "classic VIP ports", Run: func(ctx context.Context) error {
		f.vip.run(ctx, func(port classicPort) { f.ServeListener(ctx, port, port.Port, server.Secure) })
		return nil
	}})
}
