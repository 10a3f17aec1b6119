package app

import (
	"net"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/grpcx/authz/follow"
	"github.com/tandemlog/tandem/pkg/service"
)

// followAccounts follows the config sync nodes of all broker groups. A proxy has no folder, and saves no copy.
func followAccounts(c *Config, env *service.Env, guard *authz.Guard, ln net.Listener) *follow.Follower {
	o := follow.Options{
		Guard: guard, Service: "proxy", Address: follow.Name(ln.Addr().String()), Section: c.Rights,
		OnlyListed: true, TLS: c.BrokerTLS.tls(), Network: env.Machine.Network, Log: env.Logger,
	}
	for _, b := range c.brokers {
		o.Known = append(o.Known, b.ConfigSyncs...)
	}
	return follow.Open(o)
}
