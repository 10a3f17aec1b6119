package app

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

func (c *Config) checkRights() error { return c.Rights.Validate(c.FS, authz.Encrypts(c.TLS), c.Listen) }

func (a *app) openGuard() (err error) {
	a.rights, err = authz.Open(authz.Options{
		Section: a.cfg.Rights, Service: "ledger", Ledger: a.cfg.Group, Log: a.env.Logger, Meters: a.env.MeterProvider,
		FS: a.env.Machine.FS,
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
