package core

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Described returns a message of a topic as rights see it.
func Described(topic string, m *client.Message) rights.Message {
	return rights.MessageOf(topic, func(name string) string { return m.GetProperties()[name] })
}

// CheckCopies checks the right to put messages if they are retries or dead letters.
func (c *Core) CheckCopies(ctx context.Context, who access.Caller, all ...*client.Message) error {
	if !rights.IsCopy(all[0].GetTopic()) || who.Unrestricted() {
		return nil
	}
	sharing := func(group, topic string) rights.Sharing {
		if _, err := c.Topic(ctx, topic); errors.Is(err, route.ErrNoTopic) || !c.HasGroup(ctx, group, topic) {
			return rights.NotSharing
		}
		if _, err := c.Topic(ctx, rocketmq.RetryPrefix+group); err == nil { // it has had classic members
			return rights.MaybeSharing
		}
		return rights.IsSharing
	}
	for _, m := range all {
		if err := who.CheckPut(Described(m.GetTopic(), m), sharing); err != nil {
			return err
		}
	}
	return nil
}
