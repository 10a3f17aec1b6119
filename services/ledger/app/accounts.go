package app

import (
	"cmp"
	"path/filepath"

	"github.com/tandemlog/tandem/services/internal/rights/follow"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// followAccounts installs the saved accounts, so it comes before the server runs.
func (a *app) followAccounts() *follow.Follower {
	c := a.cfg
	// Machines may have equal host names, but members have different addresses.
	address := follow.Name(cmp.Or(c.members[raft.NodeID(c.SelfID)], c.Listen))
	return follow.Open(follow.Options{
		Guard: a.rights, Service: "ledger", Group: c.Group, Address: address, Section: c.Rights,
		TLS: c.TLS.TLS(), FS: a.fs, Copy: filepath.Join(c.StorePath, meta.Dir, follow.CopyName), Log: a.env.Logger,
		Network: a.env.Machine.Network,
	})
}
