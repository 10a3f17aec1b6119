package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// witnessCalls is longer than the time between two calls of a pair to its witness, for every ha.failoverTimeout.
const witnessCalls = 45 * time.Second

// pairsOfWitness returns the names of the pairs whose witness is a node of the broker group.
func (c *Cluster) pairsOfWitness(ctx context.Context, r *retiring) []string {
	var addresses []string
	for _, b := range r.all {
		addresses = append(addresses, b.Storages...)
	}
	var all sync.WaitGroup
	storages := askAll(ctx, c, &all, "storage", addresses, c.storageStatus)
	all.Wait()
	return witnessedAt(r.broker.Storages, storages, time.Now())
}

// witnessedAt returns the names of the pairs that use one of the addresses as their witness. It goes by both sides: a
// witness may be down, and a pair may know it by another address. A record stays after its pair has gone elsewhere.
func witnessedAt(addresses []string, storages []diagnosis.Storage, now time.Time) (pairs []string) {
	for _, s := range storages {
		if slices.Contains(addresses, s.Status.GetFailover().GetWitness().GetAddress()) {
			pairs = append(pairs, s.Status.GetBrokerName())
		}
		for _, p := range s.Status.GetWitnessedPairs() {
			if slices.Contains(addresses, s.Addr) && now.Sub(p.GetLastCall().AsTime()) < witnessCalls {
				pairs = append(pairs, p.GetBrokerName())
			}
		}
	}
	slices.Sort(pairs)
	return slices.Compact(pairs)
}
