package app

import (
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/grpcx/authz/follow"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// followAccounts installs the saved accounts, so it comes before the server runs.
func (a *app) followAccounts() *follow.Follower {
	c := a.cfg
	return follow.Open(follow.Options{
		Guard: a.rights, Service: "ledger", Group: c.Group, Address: follow.Name(c.Listen), Section: c.Rights,
		TLS: c.TLS.TLS(), FS: a.fs, Copy: filepath.Join(c.StorePath, meta.Dir, follow.CopyName), Log: a.env.Logger,
		Network: a.env.Machine.Network,
	})
}
