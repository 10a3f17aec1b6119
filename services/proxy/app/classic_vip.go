package app

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/classic"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

const (
	// vipDistance is how far below the port of a route a Java client with the VIP channel connects.
	vipDistance = peers.VIPDistance
	// defaultPort is the port of the default `listen`.
	defaultPort = 8081
)

// vipPorts opens the ports two below the proxy's. No configuration names them, and another process may be about
// to use one. So, except below the default port, they stay closed until a client would connect there anyway.
type vipPorts struct {
	log     *slog.Logger
	network *network.Network
	missing []vipPort
	opened  chan classicPort // has room for all that are missing
	once    sync.Once
	atStart bool
	all     atomic.Pointer[[]classicPort] // see listening
}

type vipPort struct {
	address string
	broker  string
}

// newVIPPorts finds the VIP ports that the configuration lacks, and marks those among the further ports.
func newVIPPorts(c *Config, env *service.Env, main []net.Listener, further []classicPort) *vipPorts {
	all := allPorts(main, further)
	for i, port := range further {
		further[i].VIP = slices.ContainsFunc(all, port.isBelow)
	}
	v := &vipPorts{log: env.Logger, network: env.Machine.Network, atStart: portOf(main[0]) == defaultPort}
	for i, port := range all {
		at, err := netip.ParseAddrPort(port.Addr().String())
		isVIP := i >= len(main) && further[i-len(main)].VIP
		hasVIP := slices.ContainsFunc(all, func(other classicPort) bool { return other.isBelow(port) })
		if err != nil || !c.Classic.VIPChannel || isVIP || hasVIP || at.Port() <= vipDistance {
			continue
		}
		below := netip.AddrPortFrom(at.Addr(), at.Port()-vipDistance).String()
		if identity.Is(below, c.nodeAddresses()) == "" { // that node may only be down
			v.missing = append(v.missing, vipPort{below, port.BrokerName})
		}
	}
	v.opened = make(chan classicPort, len(v.missing))
	return v
}

// isBelow reports whether p can serve as the VIP port of another.
func (p classicPort) isBelow(other classicPort) bool {
	return portOf(p) == portOf(other)-vipDistance && (p.BrokerName == "" || p.BrokerName == other.BrokerName)
}

func portOf(ln net.Listener) int {
	at, _ := netip.ParseAddrPort(ln.Addr().String()) // 0 for a listener without IP
	return int(at.Port())
}

func (c *Config) nodeAddresses() (all []identity.Own) {
	for _, b := range c.brokers {
		for _, addr := range slices.Concat(b.Storages, b.ConfigSyncs) {
			all = append(all, identity.Own{Key: b.Name, Address: addr})
		}
	}
	return all
}

// open listens on the missing ports. Each is tried once: a port that is taken belongs to another process, also while
// that one restarts.
func (v *vipPorts) open() {
	v.once.Do(func() {
		for _, port := range v.missing {
			ln, err := v.network.Listen(port.address)
			if err != nil {
				v.log.Warn("Java clients up to 4.5.0 cannot send: the port two below the proxy's cannot be opened",
					slog.Any("error", err), slog.String("remedy",
						"free it and restart, or turn off vipChannelEnabled of those clients and classic.vipChannel"))
				continue
			}
			opened := classicPort{ln, classic.Port{BrokerName: port.broker, VIP: true}}
			v.all.Store(new(append(slices.Clip(v.listening()), opened)))
			v.opened <- opened
			if !v.atStart {
				v.log.Info("a port is opened for Java clients up to 4.5.0", slog.String("address", port.address),
					slog.String("remedy", "add it to classic.listen, so that it is open right after a restart"))
			}
		}
	})
}

// listening returns the ports that open has opened.
func (v *vipPorts) listening() []classicPort {
	if all := v.all.Load(); all != nil {
		return *all
	}
	return nil
}

// run has the ports served as they are opened. serve closes its port when ctx ends.
func (v *vipPorts) run(ctx context.Context, serve func(classicPort)) {
	var served sync.WaitGroup
	defer served.Wait()
	if v.atStart {
		v.open()
	}
	for {
		select {
		case port := <-v.opened:
			served.Go(func() { serve(port) })
		case <-ctx.Done():
			v.once.Do(func() {}) // waits for open, and keeps it from coming later
			for len(v.opened) > 0 {
				_ = (<-v.opened).Close() // no client has been served there
			}
			return
		}
	}
}
