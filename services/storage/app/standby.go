package app

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/epochs/standby"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

func (c *Config) siteKeys() standby.Settings {
	return standby.Settings{
		ConfigKeyPrefix: "ha.", OwnAddress: cmp.Or(c.Advertise, c.Listen), Peers: c.HA.Peers, Standby: c.HA.Standby,
		RunsDrill: c.HA.Drill,
	}
}

// checkStandby comes first among the checks. It replaces the keys that are meant for the nodes if this is the standby.
func (c *Config) checkStandby() error {
	keys := c.siteKeys()
	if err := keys.Check(); err != nil || !keys.IsStandby() {
		return err
	}
	if c.Master.Address != "" {
		return errdefs.Invalid("master.address", "a standby finds the master among ha.peers").WithRemedy("leave it out")
	}
	c.BrokerID, c.BrokerRole = cmp.Or(c.BrokerID, standby.NodeID), slave
	c.HA.MasterRole, c.HA.Failover, c.HA.Witness = asyncMaster, false, ""
	return nil
}

// ownSite returns the nodes that confirm and vote together with this one, itself included. A standby has none.
func (c *Config) ownSite() []string {
	if c.siteKeys().IsStandby() {
		return nil
	}
	return c.HA.Peers
}

func (a *app) sites() mastership.SiteOptions {
	keys := a.cfg.siteKeys()
	return mastership.SiteOptions{
		Remotes: keys.OtherSiteAddrs(), IsStandby: keys.IsStandby(), Drill: keys.RunsDrill,
		HasArchive: a.cfg.Archive.URL != "", ConfigSyncProblem: func() string { return a.configLink.Health().Reason },
	}
}

// shownPeers returns the nodes to which discovery leads. The other site is among them only while it has the
// generation, so that no command waits for a standby that it does not need.
func (a *app) shownPeers(st mastership.State) []string {
	if st.Site().Elsewhere && !a.cfg.HA.Drill {
		return slices.Concat(a.cfg.HA.Peers, a.cfg.HA.Standby)
	}
	return a.cfg.ownSite()
}

// drillBits turn the id of a log into the id of its drill. They spare the mark of epochs.IDWithSharedRoutesTag.
const drillBits = 0xd1 << 56

// shownLogID returns the id by which clients and config sync nodes tell this log from others. The epoch history of a
// drill keeps the original id, under which the archive has the older messages.
func (a *app) shownLogID(st mastership.State) uint64 {
	if a.cfg.HA.Drill {
		return st.Lineage.Epochs.First().ID ^ drillBits
	}
	return st.Lineage.Epochs.LogID(a.log.End())
}

// siteStatus is nil on a node that knows of no standby.
func (a *app) siteStatus(st mastership.State) *storagev1.SiteStatus {
	site, history := st.Site(), st.Lineage.Epochs
	replaced := slices.DeleteFunc(slices.Clone(site.Replaced), func(address string) bool {
		return !site.Unlisted && slices.Contains(a.cfg.ownSite(), address) // It has been added as a node since.
	})
	if len(a.cfg.HA.Standby)+len(replaced) == 0 && !site.Elsewhere && !site.Unlisted {
		return nil
	}
	out := &storagev1.SiteStatus{
		Standby: site.Standby || site.Unlisted, Undeclared: site.Unlisted, Drill: site.Drill, Replaced: replaced,
		Generation: max(site.Generation, epochs.GenerationOf(history.Last().Epoch)),
		Passive:    site.Elsewhere, Fenced: site.FencesLog(history),
		Copies: site.FollowsOtherSite(history, site.Standby),
	}
	if s := st.HowEpochBegan; st.Writable && s != nil {
		out.Switched = site.Joined && s.Lossless && !s.SameNode &&
			epochs.GenerationOf(s.PreviousEpoch) == site.Generation-1
	}
	if (site.Elsewhere || out.GetStandby()) && !st.Role.IsMaster() && !site.CurrentAt.IsZero() {
		out.CopyAge = durationpb.New(max(0, time.Since(site.CurrentAt)))
	}
	for _, r := range a.role.Sites().RemoteStatuses() {
		out.OtherSite = append(out.OtherSite, &storagev1.RemoteNode{
			Address: r.Address, Responds: r.Responds, Master: r.Master, LagBytes: r.LagBytes, Lag: durationpb.New(r.Lag),
			Reason: r.Reason, Remedy: r.Remedy,
		})
	}
	return out
}
