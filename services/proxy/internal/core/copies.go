package core

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Described returns a message of a topic as rights see it.
func Described(topic string, m *client.Message) rights.Message {
	return rights.MessageOf(topic, func(name string) string { return m.GetProperties()[name] })
}

// CheckCopies checks the right to put messages if they are retries or dead letters.
func (c *Core) CheckCopies(ctx context.Context, who access.Caller, all ...produce.Message) error {
	if !rights.IsCopy(all[0].Topic) || who.Unrestricted() {
		return nil
	}
	for _, m := range all {
		copied := rights.MessageOf(m.Topic, m.Property)
		if err := who.CheckPut(copied, c.sharing(ctx, copied.Origins[0] != "")); err != nil {
			return err
		}
	}
	return nil
}

// CheckRetry checks who else would get the retry that the proxy makes for a classic group.
func (c *Core) CheckRetry(ctx context.Context, who access.Caller, group string) error {
	if who.Unrestricted() {
		return nil
	}
	return who.CheckPut(rights.Message{Topic: rocketmq.RetryPrefix + group}, c.sharing(ctx, true))
}

// sharing returns what is known of groups for the put of a copy. No classic consumer puts one without an origin, and
// any group that shares would take it for its own.
func (c *Core) sharing(ctx context.Context, hasOrigin bool) func(group, topic string) rights.Sharing {
	return func(group, topic string) rights.Sharing {
		if _, err := c.Topic(ctx, topic); errors.Is(err, route.ErrNoTopic) || !c.MayKnowGroup(ctx, group, topic) {
			return rights.NotSharing
		}
		if _, err := c.Topic(ctx, rocketmq.RetryPrefix+group); err == nil && hasOrigin { // it has had classic members
			return rights.MaybeSharing
		}
		return rights.IsSharing
	}
}
