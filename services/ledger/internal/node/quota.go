package node

import (
	"time"

	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// burstsPerSecond sets the burst of the rate limit to the bytes of a tenth of a second. A leader that was busy with its
// disk can then make up for the lost time.
const burstsPerSecond = 10

// PushQuota returns a function for push.Limits.NewQuota that limits each follower to the given rate. For the rate 0 it
// returns nil, which means no limit.
func PushQuota(bytesPerSecond int64) func() push.Quota {
	if bytesPerSecond <= 0 {
		return nil
	}
	burst := int(max(bytesPerSecond/burstsPerSecond, 1))
	return func() push.Quota { return pushQuota{rate.NewLimiter(rate.Limit(bytesPerSecond), burst), burst} }
}

// pushQuota is a token bucket on the core's clock. A push may overdraw the bucket, and the next push then waits until
// the balance is no longer negative.
type pushQuota struct {
	limiter *rate.Limiter
	burst   int
}

func (q pushQuota) Allowance(now raft.Ticks) int64 {
	if q.limiter.TokensAt(time.UnixMilli(int64(now))) < 0 {
		return 0
	}
	return int64(q.burst)
}

func (q pushQuota) Spend(now raft.Ticks, bytes int64) {
	at := time.UnixMilli(int64(now))
	q.limiter.SetBurstAt(at, max(q.burst, int(bytes))) // A limiter refuses to reserve more than its burst.
	q.limiter.ReserveN(at, int(bytes))
	q.limiter.SetBurstAt(at, q.burst)
}
