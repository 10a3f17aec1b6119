package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// differingTables compares the tables of each group's config sync nodes. The status does not: it goes by each node's
// own word that it is in sync.
func (r *run) differingTables(ctx context.Context) (all []judge.Finding) {
	for _, b := range r.cluster.Status(ctx).Brokers {
		b.ConfigSyncs = slices.DeleteFunc(b.ConfigSyncs, func(n diagnosis.ConfigSync) bool {
			return r.lost != nil && n.Addr == r.lost.Address(world.ConfigSyncPort)
		})
		all = append(all, compareTables(b)...)
	}
	return all
}

func compareTables(b admin.BrokerStatus) []judge.Finding {
	var copies []string
	for _, n := range b.ConfigSyncs {
		if n.Err != nil {
			return []judge.Finding{judge.Findingf(judge.CallFails, "ask %s for its tables: %v", n.Addr, n.Err)}
		}
		var sums []string
		for _, k := range n.Status.GetKinds() {
			sums = append(sums, fmt.Sprintf("%v %x", k.GetKind(), k.GetVersion().GetSum()))
		}
		copies = append(copies, fmt.Sprint(sums))
	}
	if slices.Min(copies) == slices.Max(copies) {
		return nil
	}
	return []judge.Finding{judge.Findingf(judge.TablesDiffer, "the nodes of %s have %v", b.Name, copies)}
}
