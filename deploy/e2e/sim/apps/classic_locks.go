package apps

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	lockTimeout = time.Second
	// lockTrust is how long after its last renewal a client relies on a lock.
	lockTrust = 30 * time.Second
	// lockRetry is after how long the Java client asks again for a lock. It really waits 0.5 s, which takes much CPU.
	lockRetry = 2 * time.Second
	// listenerPatience is how long a rebalance waits for an orderly listener.
	listenerPatience = 500 * time.Millisecond
)

var errNotLocked = errors.New("it has not got the lock")

func (h *heldQueue) locked() bool { return time.Now().UnixNano() < h.trustedUntil.Load() }

func (c *classicConsumer) lockRequest(code int32, held ...*heldQueue) request {
	var queues []queue
	for _, h := range held {
		queues = append(queues, h.queue)
	}
	body := encode(object{"clientId": c.name, "consumerGroup": c.groupName, "mqSet": queues})
	return request{code: code, body: body, timeout: lockTimeout, oneWay: code == unlockQueues}
}

// lock takes or renews the locks of some queues of a broker group. After a failure the Java client goes on trusting
// its locks, and the Go client does not.
func (c *classicConsumer) lock(ctx context.Context, broker string, held ...*heldQueue) {
	var granted struct{ LockOKMQSet []queue }
	p, err := c.call(ctx, broker, c.lockRequest(lockQueues, held...))
	if err = p.decode(err, &granted); err != nil {
		if c.logf("cannot lock its queues in %s: %v", broker, err); c.family == javaClient {
			return
		}
	}
	for _, h := range held {
		if slices.Contains(granted.LockOKMQSet, h.queue) {
			h.trustedUntil.Store(time.Now().Add(lockTrust).UnixNano())
		} else if h.trustedUntil.Swap(0) != 0 {
			c.logf("has lost the lock of %v", h.queue)
		}
	}
}

func (c *classicConsumer) renewLocks(ctx context.Context) {
	byBroker := map[string][]*heldQueue{}
	for _, h := range c.heldQueues() {
		byBroker[h.Broker] = append(byBroker[h.Broker], h)
	}
	for broker, held := range byBroker {
		c.lock(ctx, broker, held...)
	}
}

// unlock is left out by the Go client. The next member then waits until the lock has expired.
func (c *classicConsumer) unlock(ctx context.Context, h *heldQueue) {
	if c.family == goClient {
		c.away(lockLifetime + rebalanceInterval)
	} else if _, err := c.call(ctx, h.Broker, c.lockRequest(unlockQueues, h)); err != nil {
		c.logf("cannot unlock %v: %v", h.queue, err)
	}
}

// consumeInOrder calls the listener with each message until it succeeds, but only while it trusts its lock.
func (c *classicConsumer) consumeInOrder(ctx context.Context, h *heldQueue, messages []pulled) {
	for len(messages) > 0 && ctx.Err() == nil && !h.dropped.Load() {
		if !h.locked() {
			if c.lock(ctx, h.Broker, h); !h.locked() {
				backoff.Sleep(ctx, errorPause)
			}
			continue
		}
		h.working.Store(true)
		succeeded := !h.dropped.Load() && messages[0].listen(ctx)
		h.working.Store(false)
		if !succeeded {
			backoff.Sleep(ctx, time.Second)
			continue
		}
		h.advance(messages[0].QueueOffset + 1)
		messages = messages[1:]
	}
}
