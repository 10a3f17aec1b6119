package push

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Quota limits the rate of the pushes to one follower: DLedger's peerPushQuota. It reads no clock.
type Quota interface {
	// Allowance returns how many bytes the next push should have at most, or 0 if that push has to wait.
	Allowance(now raft.Ticks) int64
	// Spend counts a push. An entry cannot be split, so a push may exceed the allowance. The next one then waits longer.
	Spend(now raft.Ticks, bytes int64)
}

// quotaInForce returns the quota for the next push, or nil if the follower is needed or near. Only committed entries
// count for the distance, as a burst of proposals puts every follower behind.
func (d *Dispatcher) quotaInForce(v *View) Quota {
	last := min(v.Committed, v.Written)
	if v.Limits.NewQuota == nil || d.Needed || d.Next > last || v.Store.Distance(d.Next, last) <= v.Limits.ThrottlePoint {
		return nil
	}
	if d.quota == nil {
		d.quota = v.Limits.NewQuota()
	}
	return d.quota
}
