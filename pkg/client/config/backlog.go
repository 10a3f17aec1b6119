package config

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// DeleteTopicWithBacklog removes a topic, and moves all consumer groups past its messages and their retries. So a
// topic that is created again is empty for them. A node of 0.6.0 or older moves only the groups that the caller may
// reset.
func (c *Client) DeleteTopicWithBacklog(ctx context.Context, name string, cond Condition) error {
	resp, err := c.Topics().once.DeleteTopic(ctx, &configsyncv1.DeleteTopicRequest{
		Name: name, IfEtag: cond.Etag, IfTableVersion: cond.Version, DropBacklog: true,
	})
	switch {
	case isConfirmedByRepeat(err, reasonMissing), resp.GetBacklogDropped():
		return nil
	case err != nil:
		return err
	}
	return c.Offsets().resetAllToEnd(ctx, name)
}

// parallelResets bounds the resets of resetAllToEnd. Each waits for the slaves, for 2 s at most.
const parallelResets = 64

// resetAllToEnd drops the backlog of a topic at a node that does not do so by itself.
func (o *Offsets) resetAllToEnd(ctx context.Context, topic string) error {
	groups := map[string]bool{}
	err := o.Lag(ctx, "", topic, func(lag *Lag) error {
		if lag.GetTopic() == topic && lag.GetMaxOffset() >= 0 { // A node without a storage knows no end.
			groups[lag.GetGroup()] = true
		}
		return nil
	})
	var resets errgroup.Group
	resets.SetLimit(parallelResets)
	for group := range groups {
		retries := rocketmq.RetryPrefix + group
		for _, stored := range []string{topic, retries + "_" + topic, retries + "+" + topic} {
			resets.Go(func() error {
				to := &configsyncv1.ResetRequest_Latest{Latest: true}
				_, err := o.Reset(ctx, &ResetRequest{Group: group, Topic: stored, To: to})
				switch errdefs.ClassOf(err) {
				case errdefs.NotFound, errdefs.InvalidArgument, errdefs.PermissionDenied: // Most retry topics do not exist.
					return nil
				default:
					return err
				}
			})
		}
	}
	return cmp.Or(err, resets.Wait())
}
