package grpcv2

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

const (
	maxBatch   = 32
	maxPolling = 20 * time.Second
	// defaultRequestTimeout is that of RocketMQ's clients.
	defaultRequestTimeout = 3 * time.Second
	// maxStorageTags is the longest tag expression that a storage takes, bytes.
	maxStorageTags = 4096
)

// requestOf checks a receive and translates it for the coordinator.
func (s *Server) requestOf(ctx context.Context, req *v2.ReceiveMessageRequest) (coordinator.Request, error) {
	sub, err := subscriptionOf(req.GetGroup(), req.GetMessageQueue().GetTopic())
	r := coordinator.Request{
		Group: sub.group, Topic: sub.topic, ClientID: clientID(ctx), AttemptID: req.GetAttemptId(),
		MaxMessages: min(req.GetBatchSize(), maxBatch), Wait: min(max(s.pollingTime(ctx, req), 0), maxPolling),
		Renew: req.GetAutoRenew(), Invisible: renewedFor(languageOf(ctx, nil)),
	}
	switch {
	case err != nil:
	case r.MaxMessages < 0:
		err = refuse(v2.Code_BAD_REQUEST, "the batch size is %d; use 1 to %d", r.MaxMessages, maxBatch)
	case !r.Renew:
		r.Invisible = req.GetInvisibleDuration().AsDuration()
		err = checkInvisible(req.GetInvisibleDuration(), s.o.MinInvisible)
	}
	if err == nil {
		err = setFilter(&r, req.GetFilterExpression())
	}
	return r, err
}

// pollingTime returns how long a receive asks to wait. A client that does not say so has set its deadline to that time
// plus its request timeout; as RocketMQ does, the proxy leaves half of the timeout for the answer.
func (s *Server) pollingTime(ctx context.Context, req *v2.ReceiveMessageRequest) time.Duration {
	deadline, ok := ctx.Deadline()
	switch {
	case req.GetLongPollingTimeout() != nil:
		return req.GetLongPollingTimeout().AsDuration()
	case !ok:
		return maxPolling
	}
	timeout, left := defaultRequestTimeout, time.Until(deadline)
	v, _ := s.consumers.Load(clientID(ctx))
	if p, ok := v.(*session); ok {
		timeout = time.Duration(p.requestTimeout.Load())
	}
	return left - min(timeout, left)/2
}

// fitToGroup completes a request once its group is known. The C++ client ignores the batch size of its settings.
func (s *Server) fitToGroup(ctx context.Context, r *coordinator.Request, group *config.Group) {
	if most := pushBatch(languageOf(ctx, nil), group); r.Renew && most < maxBatch {
		r.MaxMessages = most
	}
	s.warnOfLostOrder(ctx, subscription{r.Group, r.Topic}, group)
}

// warnOfLostOrder logs once that a group (nil: the defaults) without order reads a FIFO topic.
func (s *Server) warnOfLostOrder(ctx context.Context, sub subscription, group *config.Group) {
	if group.GetConsumeMessageOrderly() {
		return
	}
	if t, _ := s.cluster.Topic(ctx, sub.topic); t.Type != v2.MessageType_FIFO.String() {
		return
	}
	if _, warned := s.unordered.LoadOrStore(sub, true); !warned {
		s.o.Log.WarnContext(ctx, "a group without order consumes a FIFO topic, so its members get message groups out of order",
			"group", sub.group, "topic", sub.topic,
			"remedy", fmt.Sprintf("run `tandemctl group update %s --orderly`, and restart its consumers", sub.group))
	}
}

// describe returns a filter as operators see it.
func describe(f *v2.FilterExpression) string {
	return fmt.Sprintf("%.256s", cmp.Or(strings.TrimSpace(f.GetExpression()), "*"))
}

func setFilter(r *coordinator.Request, f *v2.FilterExpression) error {
	r.Filter = describe(f)
	if f.GetType() != v2.FilterType_SQL {
		return setTags(r, f.GetExpression())
	}
	selector, err := filter.Parse(f.GetExpression())
	if err != nil {
		return refuse(v2.Code_ILLEGAL_FILTER_EXPRESSION, "%v; correct the expression of the subscription", err)
	}
	r.Match = func(m *client.StoredMessage) bool {
		return selector.Match(m.GetMessage().GetTag(), m.GetMessage().GetProperties())
	}
	return nil
}

// setTags leaves a tag filter to the storage, unless it is too long or has a tag that the storage would trim further
// than RocketMQ does.
func setTags(r *coordinator.Request, expression string) error {
	trim := func(s string) string { return strings.TrimFunc(s, func(c rune) bool { return c <= ' ' }) }
	if expression = trim(expression); expression == "" || expression == "*" {
		return nil
	}
	tags, here := map[string]bool{}, len(expression) > maxStorageTags
	for tag := range strings.SplitSeq(expression, "||") {
		if tag = trim(tag); tag != "" {
			tags[tag], here = true, here || tag != strings.TrimSpace(tag)
		}
	}
	switch {
	// No tag has a single |: such a filter would finish all messages of the group unseen.
	case len(tags) == 0 || strings.Contains(strings.ReplaceAll(expression, "||", ""), "|"):
		return refuse(v2.Code_ILLEGAL_FILTER_EXPRESSION, "%.64q is no tag filter; write * or tags joined by ||", expression)
	case here:
		r.Match = func(m *client.StoredMessage) bool { return tags[m.GetMessage().GetTag()] }
	default:
		r.Tags = expression
	}
	return nil
}
