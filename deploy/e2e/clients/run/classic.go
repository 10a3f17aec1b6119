package run

import (
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// vip is how far below the port of a route the Java client 4.4 sends.
const vip = 2

// classicAddress is where classic clients connect, at port and at port-vip.
type classicAddress struct {
	port    int
	prefix  string   // NAME/ where it is that of one broker group
	targets []string // an address of each proxy; none: the only proxy listens at the port itself
}

// placeClassic gives classic clients their address, behind which two proxies take the connections in turn. With
// several broker groups, each has one more.
func (s *site) placeClassic(layout string, groups []string) {
	prefixes := []string{""}
	for _, name := range groups {
		if len(groups) > 1 {
			prefixes = append(prefixes, name+"/")
		}
	}
	for _, prefix := range prefixes {
		first := must.Get(s.ports.Take(vip + 1))
		a := classicAddress{port: first + vip, prefix: prefix}
		if layout != one {
			s.balanceClassic(&a)
		}
		s.classic = append(s.classic, a)
	}
}

func (s *site) balanceClassic(a *classicAddress) {
	for _, n := range s.proxies {
		target := n.ProxyAddr
		if a.prefix != "" {
			target = s.groups[0].Addr()
		}
		a.targets = append(a.targets, target)
	}
	for _, port := range []int{a.port, a.port - vip} {
		link := must.Get(faults.NewLink(port, a.targets...))
		s.links = append(s.links, link)
		go link.Run()
	}
}

// classicSettings returns those of the i-th proxy.
func (s *site) classicSettings(i int) []string {
	settings := []string{fmt.Sprint("classic.allowAdmin=", !s.rights)}
	var listen, advertise []string
	for _, a := range s.classic {
		if a.targets == nil {
			listen = append(listen, spawn.Loopback(a.port), spawn.Loopback(a.port-vip))
			continue
		}
		advertise = append(advertise, a.prefix+spawn.Loopback(a.port))
		if a.prefix != "" {
			listen = append(listen, a.prefix+a.targets[i])
		}
	}
	for key, values := range map[string][]string{"classic.listen=": listen, "classic.advertise=": advertise} {
		if len(values) > 0 {
			settings = append(settings, key+strings.Join(values, ","))
		}
	}
	return settings
}

// address is what a client is configured with. At a single proxy, all that can do so use its gRPC port.
func (s *site) address(c *clients.Client) string {
	// The listeners of the v5 starter always speak TLS, which only a balancer of connections passes on.
	byConnection := clients.IsClassic(c.Name) || c.Name == clients.SpringBootV5
	if a := s.classic[0]; byConnection && (a.targets != nil || c.Name == clients.ClassicVIP) {
		return spawn.Loopback(a.port)
	}
	return s.endpoint
}
