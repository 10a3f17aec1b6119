package sim

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

// missingEvents compares the epochs of each master with the saved events. Several faults together may destroy an event
// before a disk or a peer has it, so only an ordinary day must have the events of earlier epochs.
func (r *run) missingEvents(ctx context.Context) (all []judge.Finding) {
	changes, _, err := r.cluster.Events(ctx, admin.EventQuery{Kinds: []storagev1.EventKind{
		storagev1.EventKind_EVENT_KIND_ELECTION, storagev1.EventKind_EVENT_KIND_HANDOVER,
		storagev1.EventKind_EVENT_KIND_PROMOTION, storagev1.EventKind_EVENT_KIND_SITE_SWITCH,
		storagev1.EventKind_EVENT_KIND_START,
	}})
	if err != nil {
		return []judge.Finding{judge.Findingf(judge.CallFails, "list the events: %v", err)}
	}
	for _, g := range r.cluster.Status(ctx).Brokers {
		for _, n := range g.Storages {
			if n.Addr == g.Master {
				all = append(all, epochsWithoutEvent(g.Name, n.Status, changes, r.Ordinary)...)
			}
		}
	}
	return all
}

// epochsWithoutEvent looks at a node's last epoch and, with earlier, at each epoch that has messages.
func epochsWithoutEvent(
	group string, node *client.NodeStatus, changes []*admin.Event, earlier bool,
) (all []judge.Finding) {
	epochs := node.GetEpochs()
	for i, e := range epochs {
		counts := i == len(epochs)-1 || earlier && e.GetStartOffset() < epochs[i+1].GetStartOffset()
		if counts && !slices.ContainsFunc(changes, func(c *admin.Event) bool { return c.GetEpochId() == e.GetId() }) {
			all = append(all, judge.Findingf(judge.EventMissing, "the epoch %d of %s has no event", e.GetEpoch(), group))
		}
	}
	return all
}
