package app

import (
	"path/filepath"

	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// followAccounts installs the saved accounts, so it comes before the server runs.
func (a *app) followAccounts() *follow.Follower {
	c := a.cfg
	o := follow.Options{
		Guard: a.rights, Service: "storage", Group: c.BrokerName, Address: follow.Name(c.Advertise), Section: c.Rights,
		FS: a.fs, Copy: filepath.Join(c.StorePathRootDir, "tandem", follow.CopyName), Log: a.env.Logger,
		Network: a.env.Machine.Network, TLS: c.TLS.TLS(),
	}
	if c.ConfigSync.Address != "" {
		o.Known = []string{c.ConfigSync.Address}
	}
	return follow.Open(o)
}
