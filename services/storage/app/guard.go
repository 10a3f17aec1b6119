package app

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// checkRights also closes the raw port: RocketMQ's slaves have no identity there but their address.
func (c *Config) checkRights() error {
	if err := c.Rights.Validate(c.FS, authz.Encrypts(c.TLS), c.Listen); err != nil {
		return err
	}
	if c.HA.LegacySlaves && len(c.HA.LegacyPeers) == 0 {
		return errdefs.Invalid("ha.legacyPeers", "is empty, so ha.legacySlaves lets no slave read the log").
			WithRemedy("list the IP addresses of RocketMQ's slaves, or set ha.legacySlaves to false")
	}
	if c.WitnessOnly() {
		return c.Rights.CheckCallers(c.Listen)
	}
	peers := slices.Concat(c.HA.Peers, c.HA.Standby, []string{c.HA.Witness, c.ConfigSync.Address})
	if !c.Master.Legacy {
		peers = append(peers, c.Master.Address)
	}
	return c.Rights.CheckPeers(c.Advertise, peers...)
}

func (a *app) openGuard() (err error) {
	a.rights, err = authz.Open(authz.Options{
		Section: a.cfg.Rights, Service: "storage", Cluster: a.cfg.BrokerClusterName,
		Log: a.env.Logger, Meters: a.env.MeterProvider, FS: a.env.Machine.FS, Interfaces: a.env.Machine.Addresses,
	})
	if err == nil {
		a.env.Defer("guard", func(error) error { return a.rights.Close() })
	}
	return err
}
