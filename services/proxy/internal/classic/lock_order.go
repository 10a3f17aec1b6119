package classic

import (
	"context"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A client does not wait for the answer to an unlock, and may lock the same queue again at once. The unlock first waits
// for the client's commits. If the lock overtook it, the client would work on a queue that another member can take.

// unlocking is an unlock that is under way.
type unlocking struct {
	group, broker string // may be read when decoded has fired.
	decoded       *syncx.Event
	ended         chan struct{}
}

// lockOrder ties a lock or an unlock to the earlier unlocks of its connection.
type lockOrder struct {
	earlier []*unlocking
	own     *unlocking // is nil for a lock.
}

// orderLocks is called by the connection's reader for each lock and unlock.
func (c *conn) orderLocks(r *Request) {
	for len(c.unlocks) > 0 && syncx.IsClosed(c.unlocks[0].ended) {
		c.unlocks = c.unlocks[1:]
	}
	r.locks = &lockOrder{earlier: c.unlocks}
	if r.Code == unlockQueues {
		u := &unlocking{decoded: syncx.NewEvent(), ended: make(chan struct{})}
		r.locks.own, c.unlocks = u, append(c.unlocks, u)
	}
}

// await lets a lock wait for the earlier unlocks of its consumer group in its broker group. An unlock does not wait.
func (o *lockOrder) await(ctx context.Context, group, broker string) error {
	if o.own != nil {
		o.own.group, o.own.broker = group, broker
		o.own.decoded.Fire()
		return nil
	}
	for _, u := range o.earlier {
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
	if o != nil && o.own != nil {
		o.own.decoded.Fire()
		close(o.own.ended)
	}
}
