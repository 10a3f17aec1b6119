package admin

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrWithoutMaster says that a call was not made, because a status shows that no node could serve it.
var ErrWithoutMaster = errdefs.New(errdefs.Unavailable, "WITHOUT_MASTER", "the broker group has no master")

// leavesOpen reports whether a node that has not given its status may serve all the same.
func leavesOpen(err error) bool { return err != nil && callFailureOf(err) != portClosed }

// CheckMaster returns ErrWithoutMaster if the status shows that no storage accepts writes. Silence alone does not show
// that, because a busy node can be slow to give its status.
func (b *BrokerStatus) CheckMaster() error {
	silent := slices.ContainsFunc(b.Storages, func(v StorageStatus) bool { return leavesOpen(v.Err) })
	answered := slices.ContainsFunc(b.Storages, func(v StorageStatus) bool { return v.Err == nil })
	if b.Master != "" || len(b.Storages) == 0 || silent && !answered || b.masterMayBeHidden(false) {
		return nil
	}
	return ErrWithoutMaster.WithRemedy("%s", b.masterRemedy())
}

// CheckLeader is CheckMaster for the config sync node that takes changes.
func (b *BrokerStatus) CheckLeader() error {
	if b.Leader != "" || len(b.ConfigSyncs) == 0 {
		return nil
	}
	if b.Master == "" {
		return b.CheckMaster()
	}
	if slices.ContainsFunc(b.ConfigSyncs, func(n diagnosis.ConfigSync) bool { return leavesOpen(n.Err) }) {
		return nil
	}
	return ErrWithoutMaster.WithMsg("no config sync node of the broker group leads").
		WithRemedy("start the master's config sync node; if it runs, try again in a few seconds")
}

// CheckCoordinator is CheckLeader for questions about consumer groups, which a slave that stands in answers too.
func (b *BrokerStatus) CheckCoordinator() error {
	if slices.ContainsFunc(b.ConfigSyncs, func(n diagnosis.ConfigSync) bool { return n.Status.GetStandIn() != nil }) {
		return nil
	}
	return b.CheckLeader()
}

// Skipping returns a view of the cluster for a caller that watches the status, and does not want to wait for a master.
// While why returns an error for a broker group, the view's calls fail there at once with that error. They still act on
// the other broker groups. The view shares the connections, and is not closed.
func (c *Cluster) Skipping(why func(broker string) error) *Cluster {
	view := *c
	view.isView, view.skip = true, why
	return &view
}

// withSkipped replaces the broker groups that are skipped at present.
func (c *Cluster) withSkipped(all []*Broker) []*Broker {
	if c.skip == nil {
		return all
	}
	for i, b := range all {
		if err := c.skip(b.Name); err != nil {
			all[i] = &Broker{Nodes: b.Nodes, o: b.o, refusal: err}
		}
	}
	return all
}
