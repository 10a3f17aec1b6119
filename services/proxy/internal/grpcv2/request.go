package grpcv2

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/filter"
)

const (
	maxBatch   = 32
	maxPolling = 20 * time.Second
	maxTags    = 16 << 10 // bytes of a tag expression
	// renewedFor is how long a push consumer keeps its messages after its last call; it sends a heartbeat every 10 s.
	renewedFor = 30 * time.Second
)

// requestOf checks a receive and translates it for the coordinator.
func (s *Server) requestOf(ctx context.Context, req *v2.ReceiveMessageRequest) (coordinator.Request, error) {
	sub, err := subscriptionOf(req.GetGroup(), req.GetMessageQueue().GetTopic())
	r := coordinator.Request{
		Group: sub.group, Topic: sub.topic, ClientID: clientID(ctx), AttemptID: req.GetAttemptId(),
		MaxMessages: min(req.GetBatchSize(), maxBatch), Renew: req.GetAutoRenew(), Invisible: renewedFor, Wait: maxPolling,
	}
	if d := req.GetLongPollingTimeout(); d != nil {
		r.Wait = min(r.Wait, d.AsDuration())
	}
	switch {
	case err != nil:
	case r.MaxMessages < 0:
		err = refuse(v2.Code_BAD_REQUEST, "the batch size is %d; use 1 to %d", r.MaxMessages, maxBatch)
	case r.Wait < 0:
		err = refuse(v2.Code_ILLEGAL_POLLING_TIME, "the polling time is %v; use 0s to %v", r.Wait, maxPolling)
	case !r.Renew:
		r.Invisible = req.GetInvisibleDuration().AsDuration()
		err = checkInvisible(req.GetInvisibleDuration(), s.o.MinInvisible)
	}
	if err == nil {
		err = setFilter(&r, req.GetFilterExpression())
	}
	return r, err
}

// describe returns a filter as operators see it.
func describe(f *v2.FilterExpression) string {
	return fmt.Sprintf("%.256s", cmp.Or(strings.TrimSpace(f.GetExpression()), "*"))
}

func setFilter(r *coordinator.Request, f *v2.FilterExpression) error {
	const code = v2.Code_ILLEGAL_FILTER_EXPRESSION
	r.Filter = describe(f)
	switch f.GetType() {
	case v2.FilterType_SQL:
		selector, err := filter.Parse(f.GetExpression())
		if err != nil {
			return refuse(code, "%v; correct the expression of the subscription", err)
		}
		r.Match = func(m *client.StoredMessage) bool {
			return selector.Match(m.GetMessage().GetTag(), m.GetMessage().GetProperties())
		}
	case v2.FilterType_TAG, v2.FilterType_FILTER_TYPE_UNSPECIFIED:
		r.Tags = strings.TrimSpace(f.GetExpression())
		// No tag has a single |: such a filter would finish all messages of the group unseen.
		rest := strings.TrimSpace(strings.ReplaceAll(r.Tags, "||", ""))
		if r.Tags != "" && rest == "" || strings.Contains(rest, "|") || len(r.Tags) > maxTags {
			return refuse(code, "%.64q is no tag filter; write * or tags joined by ||, %d bytes at most", r.Tags, maxTags)
		}
	default:
		return refuse(code, "the filter has the type %v; use TAG or SQL", f.GetType())
	}
	return nil
}
