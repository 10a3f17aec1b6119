package app

import (
	"cmp"
	"log/slog"
	"net"
	"slices"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
)

// checkRights needs the broker groups. Signatures come to the proxy's ports, and its node token goes to theirs.
func (c *Config) checkRights() (err error) {
	if c.balancers, err = rights.ParseSources(c.TrustedBalancers...); err != nil {
		return errdefs.As(err).WithField("trustedBalancers")
	}
	ports, nodes := []string{c.Listen, c.ExternalListen}, []string(nil)
	for _, entry := range c.Classic.Listen {
		_, addr := splitEntry(entry)
		ports = append(ports, addr)
	}
	for _, b := range c.brokers {
		nodes = slices.Concat(nodes, b.Storages, b.ConfigSyncs)
	}
	return cmp.Or(namingTLS(c.Rights.Validate(c.FS, c.TLS.CertFile != "", ports...), "tls.certFile and tls.keyFile"),
		namingTLS(c.Rights.Validate(c.FS, c.BrokerTLS.tls().Enabled(), nodes...), "brokerTls"),
		c.Rights.CheckPeers(cmp.Or(c.ownNode, c.Listen), nodes...))
}

// NoteOwnNode tells Validate the address of the node in the proxy's process, which it calls without a cluster key too.
func (c *Config) NoteOwnNode(addr string) { c.ownNode = addr }

// namingTLS says which of the proxy's two sections for TLS a refusal of plain text is about.
func namingTLS(err error, keys string) error {
	if e := errdefs.As(err); e != nil && e.Field == "rights.allowPlainText" {
		return e.WithRemedy("set the proxy's %s, or set this key to true for a network that you trust", keys)
	}
	return err
}

func openGate(c *Config, env *service.Env) (*access.Gate, error) {
	gate := &access.Gate{TrustedBalancers: c.balancers}
	guard, err := authz.Open(authz.Options{
		Section: c.Rights, Service: "proxy", Cluster: c.Classic.ClusterName, Log: env.Logger, Meters: env.MeterProvider,
		SelfChecked: []string{v2.MessagingService_ServiceDesc.ServiceName}, FS: env.Machine.FS,
		Interfaces: env.Machine.Addresses, OpenAdminAPI: c.AdminAPI == adminOn,
		Source: gate.ClientAddr, NodeClusters: func() []string { return gate.NodeClusterNames() },
	})
	if err != nil {
		return nil, err
	}
	env.Defer("guard", func(error) error { return guard.Close() })
	gate.Guard = guard
	return gate, nil
}

// warnIfOpen logs one line if rights are off and one of the ports can be reached from other machines.
func warnIfOpen(c *Config, env *service.Env, main []net.Listener, others []classicPort) {
	if c.Rights.Mode != authz.Off || c.TLS.RequireClientCert {
		return
	}
	for _, ln := range allPorts(main, others) {
		if a, ok := ln.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
			env.Logger.Warn("access keys are not checked: every client that reaches the port may send and receive",
				slog.String("listen", a.String()), slog.Bool("may_administer", c.Classic.AllowAdmin),
				slog.String("remedy", "set rights.mode"))
			return
		}
	}
}
