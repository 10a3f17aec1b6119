package simtest

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// quotaPerTick limits the replication to a follower that is far behind, in bytes for each tick.
const quotaPerTick = 100

// quota is a push.Quota without bursts: unused allowance does not accumulate.
type quota struct{ paidAt raft.Ticks }

func (q *quota) Allowance(now raft.Ticks) int64 {
	if now < q.paidAt {
		return 0
	}
	return quotaPerTick * tickEvery
}

func (q *quota) Spend(now raft.Ticks, bytes int64) { q.paidAt = now + raft.Ticks(bytes/quotaPerTick) }
