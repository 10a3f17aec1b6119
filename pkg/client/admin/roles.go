package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

// RoleChangeTime is how long Promote and Demote may take if their context has no deadline.
const RoleChangeTime = 30 * time.Second

// ErrNoSuchNode says that the layout has no such storage.
var ErrNoSuchNode = errdefs.New(errdefs.InvalidArgument, "NO_SUCH_NODE", "the cluster has no such storage").
	WithRemedy("name a storage as the cluster's status lists it")

// RoleRequest names the storage whose role is to change.
type RoleRequest struct {
	// Address is its address in the layout, or at the other site of a storage there. No other address is dialled.
	Address string
	// NodeID is its brokerId in the only broker group of Brokers. It counts if Address is empty.
	NodeID *int64
	// DryRun changes nothing.
	DryRun bool
	// Depose lets a site take over by force although it reaches a master of the other site that takes sends.
	Depose bool
}

// RoleChange is the outcome of Promote or Demote.
type RoleChange struct {
	Broker, Address string
	// Before is what the storage reported before the change, and Warnings follow from that.
	Before   *client.NodeStatus
	Warnings []diagnosis.Warning
	// Promoted or Demoted is the storage's answer. Both are nil after a dry run.
	Promoted *client.Promoted
	Demoted  *client.Demoted
	// SiteChanged is the storage's answer to ChangeSite.
	SiteChanged *client.SiteChanged
}

// Promote makes a storage the master of its broker group, as client.Admin.Promote does.
func (c *Cluster) Promote(ctx context.Context, r RoleRequest, force bool) (*RoleChange, error) {
	return c.changeRole(ctx, r, func(ctx context.Context, node *client.Admin, change *RoleChange) (err error) {
		change.Warnings = diagnosis.PromotionWarnings(change.Before, force)
		switch {
		case r.DryRun:
		case force && r.Depose:
			change.Promoted, err = node.Depose(ctx)
		default:
			change.Promoted, err = node.Promote(ctx, force)
		}
		return err
	})
}

// Demote makes a storage a slave, as client.Admin.Demote does.
func (c *Cluster) Demote(ctx context.Context, r RoleRequest) (*RoleChange, error) {
	return c.changeRole(ctx, r, func(ctx context.Context, node *client.Admin, change *RoleChange) (err error) {
		change.Warnings = diagnosis.DemotionWarnings(change.Before)
		if !r.DryRun {
			change.Demoted, err = node.Demote(ctx)
		}
		return err
	})
}

func (c *Cluster) changeRole(
	ctx context.Context, r RoleRequest, apply func(context.Context, *client.Admin, *RoleChange) error,
) (*RoleChange, error) {
	b, address, err := c.findStorage(ctx, r)
	if err != nil {
		return nil, err
	}
	storages, err := b.Storage()
	if err != nil {
		return nil, err
	}
	node, err := storages.Admin(address)
	if err != nil {
		return nil, err
	}
	before, err := node.Status(ctx)
	if err != nil {
		return nil, err
	}
	// The storage demands the right on its own cluster, whose name may differ from the server's.
	if err := c.caller.Check(rights.Update, rights.Cluster(before.GetCluster())); err != nil {
		return nil, err
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(RoleChangeTime, c.o.Timeout))
		defer cancel()
	}
	shown := []diagnosis.Storage{{Status: before}}
	c.hideNames(shown, nil)
	change := &RoleChange{Broker: b.Name, Address: address, Before: shown[0].Status}
	if err := apply(ctx, node, change); err != nil {
		return nil, err
	}
	return change, nil
}

// findStorage returns the broker group and the address of the storage that a request names.
func (c *Cluster) findStorage(ctx context.Context, r RoleRequest) (*Broker, string, error) {
	switch mixed := c.Layout().mixed; {
	case mixed != nil:
		return nil, "", mixed
	case r.Address == "" && r.NodeID == nil:
		return nil, "", errdefs.Invalid("address", "is empty").WithRemedy("name a storage by its address or its node id")
	case r.Address == "" && *r.NodeID < 0:
		return nil, "", ErrNoSuchNode.WithField("node_id").WithMsg("%d is negative", *r.NodeID)
	case r.Address == "":
		return c.findStorageByID(ctx, *r.NodeID)
	}
	for _, b := range c.Brokers() {
		if slices.Contains(b.Storages, r.Address) {
			return b, r.Address, nil
		}
	}
	if b := c.brokerOfRemote(ctx, r.Address); b != nil {
		return b, r.Address, nil
	}
	return nil, "", ErrNoSuchNode.WithField("address").
		WithMsg("%s has no storage at %.300q", cmp.Or(c.o.Broker, "the cluster"), r.Address)
}

func (c *Cluster) findStorageByID(ctx context.Context, id int64) (*Broker, string, error) {
	b, err := c.Broker("")
	if err != nil {
		return nil, "", errdefs.As(err).WithField("broker")
	}
	var all sync.WaitGroup
	storages := askAll(ctx, c, &all, "storage", b.Storages, c.storageStatus)
	all.Wait()
	var found []string
	var silence error
	for _, s := range storages {
		silence = cmp.Or(silence, s.Err)
		if s.Err == nil && s.Status.GetNodeId() == id {
			found = append(found, s.Addr)
		}
	}
	switch {
	case len(found) == 1:
		return b, found[0], nil
	case len(found) > 1:
		return nil, "", errdefs.Invalid("node_id", "%s have the same id", joinAnd(found)).
			WithRemedy("name the storage by its address")
	case silence != nil: // The silent storage may be the one that is meant.
		return nil, "", silence
	}
	return nil, "", ErrNoSuchNode.WithField("node_id").WithMsg("%s has no storage with the id %d", b.Name, id)
}
