package main

import (
	"context"
	"net"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
)

// classicAddress is an address that passes the connections of classic clients to the proxies in turn.
type classicAddress struct {
	net.Listener
	prefix string   // NAME/ where it is that of one broker group
	ports  []string // of each proxy
}

// balanceClassic puts the proxies behind one address. With several broker groups, each has one more.
func (s *site) balanceClassic(ctx context.Context, layout string, groups []string) error {
	if layout != two && layout != brokers {
		return nil
	}
	prefixes := []string{""}
	for _, name := range groups {
		if len(groups) > 1 {
			prefixes = append(prefixes, name+"/")
		}
	}
	for _, prefix := range prefixes {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		a, turn := &classicAddress{Listener: ln, prefix: prefix}, 0
		for _, n := range s.proxies {
			if a.ports = append(a.ports, n.ProxyAddr); prefix != "" {
				a.ports[len(a.ports)-1] = s.groups[0].Addr()
			}
		}
		s.classic = append(s.classic, a)
		go balanceConnections(ctx, ln, func() string { turn++; return a.ports[turn%len(a.ports)] })
	}
	return nil
}

// classicSettings returns those of the i-th proxy.
func (s *site) classicSettings(i int) []string {
	settings := []string{"classic.allowAdmin=true"}
	var listen, advertise []string
	for _, a := range s.classic {
		if advertise = append(advertise, a.prefix+a.Addr().String()); a.prefix != "" {
			listen = append(listen, a.prefix+a.ports[i])
		}
	}
	for key, values := range map[string][]string{"classic.listen=": listen, "classic.advertise=": advertise} {
		if len(values) > 0 {
			settings = append(settings, key+strings.Join(values, ","))
		}
	}
	return settings
}

// address is what a client is configured with.
func (s *site) address(c *clients.Client) string {
	if clients.IsClassic(c.Name) && len(s.classic) > 0 {
		return s.classic[0].Addr().String()
	}
	return s.endpoint
}
