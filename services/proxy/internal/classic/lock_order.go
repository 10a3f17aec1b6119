package classic

import (
	"context"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A client does not wait for the answer to an unlock, and may lock the same queue again at once. The unlock first waits
// for the client's commits. If the lock overtook it, the client would work on a queue that another member can take.

// pendingUnlock is an unlock that is under way.
type pendingUnlock struct {
	group, broker string // may be read when decoded has fired.
	decoded       *syncx.Event
	ended         chan struct{}
}

// lockOrder ties a lock or an unlock to the earlier unlocks of its connection.
type lockOrder struct {
	earlierUnlocks []*pendingUnlock
	unlock         *pendingUnlock // is nil for a lock.
}

// orderLocks is called by the connection's reader for each lock and unlock.
func (c *conn) orderLocks(r *Request) {
	for len(c.unlocks) > 0 && syncx.IsClosed(c.unlocks[0].ended) {
		c.unlocks = c.unlocks[1:]
	}
	r.locks = &lockOrder{earlierUnlocks: c.unlocks}
	if r.Code == unlockQueues {
		u := &pendingUnlock{decoded: syncx.NewEvent(), ended: make(chan struct{})}
		r.locks.unlock, c.unlocks = u, append(c.unlocks, u)
	}
}

// await lets a lock wait for the earlier unlocks of its consumer group in its broker group. An unlock does not wait.
func (o *lockOrder) await(ctx context.Context, group, broker string) error {
	if o.unlock != nil {
		o.unlock.group, o.unlock.broker = group, broker
		o.unlock.decoded.Fire()
		return nil
	}
	for _, u := range o.earlierUnlocks {
		<-u.decoded.Done() // An unlock waits for nothing before that.
		if u.group != group || u.broker != broker {
			continue
		}
		select {
		case <-u.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// end is called when the request is answered. The order is nil for other requests.
func (o *lockOrder) end() {
	if o != nil && o.unlock != nil {
		o.unlock.decoded.Fire()
		close(o.unlock.ended)
	}
}
