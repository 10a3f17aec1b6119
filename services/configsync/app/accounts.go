package app

import (
	"path/filepath"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz/follow"
	"github.com/tandemlog/tandem/services/configsync/internal/accounts"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
)

func (a *app) openAccounts() error {
	c := a.cfg
	a.accounts = accounts.Open(accounts.Options{
		Follow: follow.Options{
			Guard: a.rights, Service: "configsync", Group: c.BrokerName, Address: c.Advertise, Section: c.Rights,
			TLS: c.TLS.TLS(), FS: a.fs, Copy: filepath.Join(c.StorePathRootDir, configDir, disk.OwnDir, follow.CopyName),
			Network: a.env.Machine.Network, Log: a.env.Logger,
		},
		Peers: c.otherPeers(), Role: a.role, Replica: a.replica, Dial: a.conns.Get, LogID: a.logID,
		Group:        slices.Concat(c.Peers, c.Standby),
		UpstreamSite: a.upstreamSite, PreviousSite: a.previousSite, Drill: c.Drill,
	})
	configsyncv1.RegisterRightsServiceServer(a.server, a.accounts)
	return nil
}
