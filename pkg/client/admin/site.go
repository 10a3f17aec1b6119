package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	codeStandbyMissing   = "STANDBY_MISSING"
	codeStandbyNotListed = "STANDBY_NOT_LISTED"
)

// ChangeSite moves the master between a broker group's nodes and its standby, or ends a fence, as
// client.Admin.ChangeSite does.
func (c *Cluster) ChangeSite(ctx context.Context, r RoleRequest, action storagev1.SiteAction) (*RoleChange, error) {
	if action < storagev1.SiteAction_SITE_ACTION_SWITCH || action > storagev1.SiteAction_SITE_ACTION_UNFENCE {
		return nil, errdefs.Invalid("action", "%v is no action", action)
	}
	return c.changeRole(ctx, r, func(ctx context.Context, node *client.Admin, change *RoleChange) (err error) {
		change.Warnings = diagnosis.SiteWarnings(change.Before, action)
		if !r.DryRun {
			change.SiteChanged, err = node.ChangeSite(ctx, action, r.Depose)
		}
		return err
	})
}

// brokerOfRemote returns the broker group whose storages have an address at their other site, or nil. The layout has
// that site only while it serves.
func (c *Cluster) brokerOfRemote(ctx context.Context, address string) *Broker {
	brokers := c.Brokers()
	storages := make([][]diagnosis.Storage, len(brokers))
	var all sync.WaitGroup
	for i, b := range brokers {
		storages[i] = askAll(ctx, c, &all, "storage", b.Storages, c.storageStatus)
	}
	all.Wait()
	for i, b := range brokers {
		for _, v := range storages[i] {
			for _, remote := range v.Status.GetSite().GetOtherSite() {
				if remote.GetAddress() == address {
					return b
				}
			}
		}
	}
	return nil
}

// examineMasters adds that several storages of a broker group take sends.
func (s *Status) examineMasters(b *BrokerStatus, storages []diagnosis.Storage) {
	if masters := diagnosis.RivalMasters(storages); len(masters) > 0 {
		s.fault(diagnosis.ReasonTwoMasters, b.Name, "",
			joinAnd(masters)+" each take sends, so their logs drift apart: "+diagnosis.ReasonTwoMasters,
			"let them reach each other, so that the older master stops; or stop the one whose messages you can do without")
	}
}

// isStandby reports whether the node with an id is the broker group's standby, which confirms nothing.
func (b *BrokerStatus) isStandby(nodeID int64) bool {
	return slices.ContainsFunc(b.Storages, func(v StorageStatus) bool {
		return v.Status.GetSite().GetStandby() && v.Status.GetNodeId() == nodeID
	})
}

// standbys returns the storages that the broker group's nodes list as their standby.
func (b *BrokerStatus) standbys() (addresses []string) {
	for _, v := range b.Storages {
		site := v.Status.GetSite()
		for _, remote := range site.GetOtherSite() {
			if !site.GetStandby() && remote.GetReason() != codeStandbyNotListed {
				addresses = appendNew(addresses, remote.GetAddress())
			}
		}
	}
	return addresses
}

// missesOnlyDownNodes reports whether each node that a serving standby misses is reported as down anyway.
func (b *BrokerStatus) missesOnlyDownNodes(site *storagev1.SiteStatus) bool {
	down := map[string]bool{}
	for _, v := range b.Storages {
		down[v.Addr] = v.Err != nil
	}
	return site.GetStandby() && !slices.ContainsFunc(site.GetOtherSite(), func(r *storagev1.RemoteNode) bool {
		return r.GetReason() == codeStandbyMissing && !down[r.GetAddress()]
	})
}

// passiveRemedy says how a group gets a master if only storages respond whose site must not serve; otherwise it is
// empty. The usual advice to promote one of them would make a second master.
func (b *BrokerStatus) passiveRemedy() (remedy string) {
	for _, v := range b.Storages {
		switch site := v.Status.GetSite(); {
		case v.Err != nil:
		case v.Addr == b.Master || !site.GetPassive() && !site.GetUndeclared():
			return ""
		default:
			remedy = cmp.Or(remedy, v.Status.GetUpstream().GetRemedy(), "run `tandemctl status` at the other site")
		}
	}
	return remedy
}

// siteRemedy replaces the advice to start or to promote nodes where that could make a second master.
func (c *cause) siteRemedy() string {
	for _, b := range c.brokers {
		if remedy := b.passiveRemedy(); remedy != "" {
			return "No node of the serving site answers here: " + remedy + "."
		}
		// A planned switch has fenced so many nodes that the others cannot elect a master.
		if site := b.master().GetSite(); !site.GetSwitched() && slices.ContainsFunc(site.GetReplaced(), c.hasDown) {
			return "The standby " + b.Master + " has taken over from these nodes. " +
				"Leave them stopped until it can reach their machines, or they may elect a second master."
		}
	}
	return ""
}
