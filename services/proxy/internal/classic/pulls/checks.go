package pulls

import (
	"cmp"
	"context"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/groups"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// A cursor caches what its pulls have looked up in the tables and in the consumer group. With many consumers these
// lookups miss the processor's cache, and they take locks that all pulls share.

// isPermittedByCache reports whether the cached topic and group settings allow a pull. The cursor caches the result.
func (p *pull) isPermittedByCache() bool {
	c := p.cursor
	if c == nil || p.group == wire.ToolsGroup {
		return false
	}
	c.mu.Lock()
	permit := c.readPermit
	c.mu.Unlock()
	if p.broker.IsPermitValid(permit, p.stepStartedAt) {
		return true
	}
	permit, group := p.broker.ReadPermitFromCache(p.group, p.topic, p.id)
	if group == nil || p.checkGroupSettings(group) != nil {
		return false
	}
	if !slices.Contains(group.GetForbiddenTopics(), p.topic) { // else it depends on the kind of pull
		c.mu.Lock()
		defer c.mu.Unlock()
		c.readPermit = permit
	}
	return true
}

// retryChecksAfterOutage turns the failure of a new pull's checks into errMustWait, after a pause, if the tables have
// not answered and the pull may be held for another try.
func (p *pull) retryChecksAfterOutage(err error) error {
	s, left := p.conn.service, p.longPollTime-time.Since(p.request.StartedAt)
	if !requests.IsOutage(err) || left < requests.Timeout || p.interruptionError() != nil || s.shortensLongPolls.Load() {
		return err
	}
	p.conn.LogFailure(p.request.Type.Name, err)
	backoff.Sleep(context.Background(), outagePause)
	return errMustWait
}

// checkForbiddenTopic refuses a pull of a topic that the group may not read. As in RocketMQ, that holds only for a pull
// without a subscription of its own, as a push consumer sends it.
func checkForbiddenTopic(group *config.Group, p *pull) error {
	if _, forbidden := slices.BinarySearch(group.GetForbiddenTopics(), p.topic); !forbidden || p.subscription != nil {
		return nil
	}
	return wire.Refuse(wire.NoPermission, "the group %[1]s is forbidden to read the topic %[2]s; "+
		"see `tandemctl group get %[1]s`, and `tandemctl group update %[1]s --forbidden-topics`", p.group, p.topic)
}

// recheckReadPermission gives a pull that has waited the checks of a new one. If the tables do not answer, it goes on.
func (s *Service) recheckReadPermission(p *pull) error {
	if p.isPermittedByCache() {
		return nil
	}
	if p.mustNotBlock {
		return errMustWait
	}
	if err := s.checkPullAllowed(s.pullContext(), p); !requests.IsOutage(err) {
		return err
	}
	return nil
}

// memberState returns the state of the pull's client in its group, from the cursor's cache if that is valid.
func (p *pull) memberState(consumes bool) (groups.MemberState, error) {
	var cache *groups.StateCache
	if p.cursor != nil {
		cache = &p.cursor.memberCache
	}
	return p.conn.groups.CachedMemberState(cache, p.request, p.group, p.topic, consumes)
}

// effectiveFilter returns the subscription of a pull, or nil while it must wait for the client's heartbeat.
func (p *pull) effectiveFilter(st groups.MemberState) *wire.Subscription {
	if p.subscription != nil {
		return p.subscription
	}
	return p.conn.groups.EffectiveFilter(groups.FilterQuery{
		Group: p.group, Topic: p.topic, SubVersion: p.subVersion, WantsSQL: p.wantsSQL,
		FromGoClient: p.request.FromGoClient(),
	}, st)
}

// Right is the right for a pull.
var Right = requests.Right{
	Doc:   "Sub on the group and on the topic; for TOOLS_CONSUMER, Sub or Get on the topic",
	Check: func(r *requests.Request) error { return authorizePull(r, r.Field("consumerGroup"), r.Field("topic")) },
}

func authorizePull(r *requests.Request, group, topic string) error {
	if group == wire.ToolsGroup {
		return r.AuthorizeTopic(requests.SubOrGet, topic)
	}
	return r.AuthorizeGroupAndTopic(rights.Sub, group, topic)
}

// stillAuthorized checks the right again after a wait. A parsed pull no longer has its header.
func (p *pull) stillAuthorized() error {
	return p.request.StillAuthorized(func(r *requests.Request) error { return authorizePull(r, p.group, p.topic) })
}

// authorizePulledMessages checks the messages of a read. A rule on Topic:* or Group:* covers the topics of dropped
// transactions, retries and dead letters, and must not show the messages of a topic that another rule denies.
func (p *pull) authorizePulledMessages(resp *storagev1.GetResponse) (denial error) {
	r, topic := p.request, p.topic
	dropped, anyOf := topic == rocketmq.TopicTransactionCheckMax, rights.Sub
	if p.group == wire.ToolsGroup {
		anyOf = requests.SubOrGet
	}
	if !dropped && anyOf == rights.Sub && !rights.IsCopy(topic) || r.Caller.Unrestricted() {
		return nil
	}
	err := wire.EachRecord(resp, func(_ []byte, v *record.View) {
		property := func(name string) string {
			value, _ := v.Property(name)
			return string(value)
		}
		if dropped {
			topic = property("REAL_TOPIC")
		}
		if denial == nil {
			denial = r.AuthorizeMessage(anyOf, rights.MessageOf(topic, property), v.PhysicalOffset)
		}
	})
	return cmp.Or(err, denial)
}
