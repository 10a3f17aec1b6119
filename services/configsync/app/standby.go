package app

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/internal/epochs/standby"
)

var errFolderOfDrill = errdefs.New(errdefs.FailedPrecondition, "STANDBY_IN_DRILL",
	"a drill has used this folder, so it is no copy of the broker group any more").
	WithRemedy("if the storage has refused the drill or has never run it, remove only this file. Otherwise empty " +
		"the data directories of the standby's config sync node and of its storage")

func (c *Config) siteKeys() standby.Settings {
	return standby.Settings{
		OwnAddress: cmp.Or(c.Advertise, c.Listen), Peers: c.Peers, Standby: c.Standby, RunsDrill: c.Drill,
	}
}

// checkStandby comes first among the checks, as it gives the standby its id.
func (c *Config) checkStandby() error {
	keys := c.siteKeys()
	if len(c.Standby) > 0 && c.Storage.Address == "" {
		return errdefs.Invalid("standby", "needs storage.address, as the storage knows which site serves")
	}
	if keys.IsStandby() {
		c.BrokerID = cmp.Or(c.BrokerID, standby.NodeID)
	}
	if c.Drill { // RocketMQ's name servers would send the live clients here.
		c.Remoting.NameServers = nil
	}
	return keys.Check()
}

// ownSite returns the nodes of this node's site, itself included. A standby has none.
func (c *Config) ownSite() []string {
	if c.siteKeys().IsStandby() {
		return nil
	}
	return c.Peers
}

// markDrill keeps the tables of a drill from ever passing for a copy of the live ones.
func (a *app) markDrill() error {
	mark := filepath.Join(a.cfg.StorePathRootDir, configDir, disk.OwnDir, "drill")
	switch _, err := a.fs.Stat(mark); {
	case err == nil && !a.cfg.Drill:
		return errFolderOfDrill.With("file", mark)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case a.cfg.Drill:
		return durable.WriteFile(a.fs, mark, nil)
	}
	return nil
}

// upstreamSite returns the nodes of the other site while the storage copies that site.
func (a *app) upstreamSite() []string {
	if a.source.Role().SiteStatus.GetCopies() {
		return a.cfg.siteKeys().OtherSiteAddrs()
	}
	return nil
}

// previousSite returns the nodes of the other site if that has handed over to this master. They have the last changes.
func (a *app) previousSite() []string {
	if a.source.Role().SiteStatus.GetSwitched() {
		return a.cfg.siteKeys().OtherSiteAddrs()
	}
	return nil
}

// shownPeers returns the nodes to which discovery leads, by the same rule as the storage.
func (a *app) shownPeers() []string {
	if a.source.Role().SiteStatus.GetPassive() && !a.cfg.Drill {
		return slices.Concat(a.cfg.Peers, a.cfg.Standby)
	}
	return a.cfg.ownSite()
}
