package app

import (
	"net"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// followAccounts follows the config sync nodes of all broker groups. A proxy has no folder, and saves no copy.
func followAccounts(c *Config, env *service.Env, guard *authz.Guard, self *peers.Announcer) *follow.Follower {
	o := follow.Options{
		Guard: guard, Service: "proxy", Address: follow.Name(self.Listen), Section: c.Rights,
		OnlyListed: true, TLS: c.BrokerTLS.tls(), Network: env.Machine.Network, Log: env.Logger,
	}
	name := o.Address
	o.CurrentAddress = func() string {
		if _, port, _ := net.SplitHostPort(name); self.ReportedHost() != self.Host {
			return net.JoinHostPort(self.ReportedHost(), port)
		}
		return name
	}
	for _, b := range c.brokers {
		o.Known = append(o.Known, b.ConfigSyncs...)
	}
	return follow.Open(o)
}
