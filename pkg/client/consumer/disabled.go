package consumer

import (
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrGroupDisabled is what OnRetry receives, again and again, while the group may not consume.
var ErrGroupDisabled = errdefs.New(errdefs.FailedPrecondition, "GROUP_DISABLED", "consumption is disabled for the group").
	WithRemedy("enable it: tandemctl group update GROUP --consume-enable")

// mayConsume asks whether the group may consume. Offsets that cannot tell do not forbid it.
func (c *Consumer) mayConsume(ctx context.Context) (bool, error) {
	groups, ok := c.offsets.(interface {
		MayConsume(ctx context.Context, group string) (bool, error)
	})
	if !ok {
		return true, nil
	}
	return groups.MayConsume(ctx, c.o.Group)
}

// permit stops all queues where they are, or lets them go on. c.mu is not held.
func (c *Consumer) permit(may bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case may && c.disabled != nil:
		close(c.disabled)
		c.disabled = nil
	case !may && c.disabled == nil:
		c.disabled = make(chan struct{})
		for _, q := range c.queues {
			if q.cancel != nil {
				q.cancel()
			}
		}
	}
}
