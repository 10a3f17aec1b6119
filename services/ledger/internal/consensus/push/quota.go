package push

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Quota limits the rate of the pushes to one follower, like DLedger's peerPushQuota. The caller supplies the time.
type Quota interface {
	// Allowance returns how many bytes the next push should have at most, or 0 if that push has to wait.
	Allowance(now raft.Ticks) int64
	// Spend charges a push to the quota. An entry cannot be split, so a push may exceed the allowance. The next push
	// then waits longer.
	Spend(now raft.Ticks, bytes int64)
}

// quotaInForce returns the quota that limits the next push. It returns nil if there is no quota, if the follower is
// Needed, or if it lags by at most ThrottlePoint bytes. Only committed entries count as lag, because a burst of
// proposals briefly puts every follower behind.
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
