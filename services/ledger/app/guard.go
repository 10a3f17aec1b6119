package app

import (
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

func (c *Config) checkRights() error {
	if err := c.Rights.Validate(c.FS, authz.Encrypts(c.TLS), c.Listen); err != nil {
		return err
	}
	return c.Rights.CheckPeers(c.members[raft.NodeID(c.SelfID)], slices.Sorted(maps.Values(c.members))...)
}

func (a *app) openGuard() (err error) {
	a.rights, err = authz.Open(authz.Options{
		Section: a.cfg.Rights, Service: "ledger", Ledger: a.cfg.Group, Log: a.env.Logger, Meters: a.env.MeterProvider,
		FS: a.env.Machine.FS, Interfaces: a.env.Machine.Addresses,
	})
	if err == nil {
		a.env.Defer("guard", func(error) error { return a.rights.Close() })
	}
	return err
}

// commandDialer calls the other members as a node, for a command that runs no service.
func (c *Config) commandDialer() (*grpcx.Dialer, error) {
	o := grpcx.ClientOptions{TLS: c.TLS.TLS()}
	if c.Rights.KeyFile != "" {
		keys, err := authz.ReadKeys(c.Rights.KeyFile)
		if err != nil {
			return nil, err
		}
		o.Credentials = authz.Node(keys)
	}
	return grpcx.NewDialer(o)
}
