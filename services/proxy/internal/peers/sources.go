package peers

import (
	"context"
	"math/rand/v2"
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// sourceCount is the number of config sync nodes that are asked for reports while all of them know the same proxies.
// It covers the nodes that fail during a round.
const sourceCount = 3

// chooseSources returns the nodes from which a round fetches the other proxies' reports.
func (a *Announcer) chooseSources() []*registry {
	if !a.needsPeerReports() {
		return nil
	}
	members := a.memberRegistries()
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return sourcesAmong(members)
}

func (a *Announcer) memberRegistries() []*registry {
	return slices.DeleteFunc(slices.Clone(a.registries), func(r *registry) bool { return !r.isMember() })
}

// sourcesAmong returns the first nodes that respond, and each further node that may hear from other proxies than those
// nodes do. That happens in a partition, and if the proxies list different broker groups.
func sourcesAmong(nodes []*registry) (sources []*registry) {
	covered := map[uint64]bool{}
	for _, r := range respondingFirst(nodes) {
		state := r.state()
		reporters := state.lastAnswer.GetReportersDigest()
		if len(sources) < sourceCount || state.responds() && (state.isOfOlderRelease() || !covered[reporters]) {
			sources, covered[reporters] = append(sources, r), true
		}
	}
	return sources
}

func respondingFirst(nodes []*registry) []*registry {
	var responding, others []*registry
	for _, r := range nodes {
		if r.state().responds() {
			responding = append(responding, r)
		} else {
			others = append(others, r)
		}
	}
	return append(responding, others...)
}

// reportsFromAnyNode returns the proxies' reports from the first config sync node that answers. It tries only a few, so
// that an isolated proxy of a large cluster decides as soon as one of a small cluster.
func (a *Announcer) reportsFromAnyNode(ctx context.Context) ([]*clusterv1.Proxy, bool) {
	nodes := respondingFirst(a.memberRegistries())
	for _, r := range nodes[:min(len(nodes), sourceCount)] {
		if reports, err := r.fetch(ctx, route.ShortTimeout); err == nil {
			return withAges(reports), true
		}
	}
	return nil, false
}
