package grpcv2

import (
	"cmp"
	"context"
	"maps"
	"math"
	"sync"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// A lite consumer receives with the ordinary call on the parent topic. Core knows it by its group. The proxy also knows
// it by the client type of its settings or heartbeats, so that it never gets the whole parent topic, whatever becomes
// of the group.

func isLite(t v2.ClientType) bool {
	return t == v2.ClientType_LITE_PUSH_CONSUMER || t == v2.ClientType_LITE_SIMPLE_CONSUMER
}

func isPush(t v2.ClientType) bool {
	return t == v2.ClientType_PUSH_CONSUMER || t == v2.ClientType_LITE_PUSH_CONSUMER
}

const (
	// liteCopyTime is how long a connection keeps the lite topics of a silent consumer, as its coordinators do.
	liteCopyTime = 3 * time.Minute
	// maxUntold bounds the notices that wait for a stream. They come again when the consumer repeats its lite topics.
	maxUntold = 10_000
)

// liteKey is the ownID of a client, and its group.
type liteKey struct{ client, group string }

// liteClients is what a proxy knows of the clients that have shown themselves as lite consumers.
type liteClients struct {
	known   core.Generations[liteKey, bool]
	refusal core.Generations[string, error] // of the last settings, by ownID
}

// liteCopy is the lite topics of a consumer as one connection has shown them. A consumer that connects anew may have
// changed them through another proxy, so it starts with an empty copy.
type liteCopy struct {
	member *core.LiteMember
	used   time.Time
}

// LiteMember returns the copy of the caller's lite topics.
func (s *Server) LiteMember(ctx context.Context, sub core.Subscription) *core.LiteMember {
	c, key, now := connectionOf(ctx), liteKey{ownID(ctx), sub.Group}, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.litePruned) > liteCopyTime/2 { // a balancer's connection outlives many clients
		maps.DeleteFunc(c.lite, func(_ liteKey, x liteCopy) bool { return now.Sub(x.used) > liteCopyTime })
		c.litePruned = now
	}
	m := c.lite[key].member
	if m == nil || m.Topic != sub.Topic {
		m = core.NewLiteMember(sub, clientID(ctx), func(lost []string) { s.tellOfLoss(key.client, lost) })
	}
	if c.lite == nil {
		c.lite = map[liteKey]liteCopy{}
	}
	if len(c.lite) < maxPushConsumers || c.lite[key].member != nil {
		c.lite[key] = liteCopy{m, now}
	}
	return m
}

// forgetLite drops the copy of a consumer that has left its group.
func (c *connection) forgetLite(key liteKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.lite, key)
}

// losses are the lite topics that a consumer has lost, and whose notices wait for its stream.
type losses struct {
	mu    sync.Mutex
	names []string
	ready syncx.Wakeup

	// Only the stream's own goroutine uses the following.
	watched core.Subscription
	cancel  context.CancelFunc // nil: there is no watch
	running sync.WaitGroup
}

// tellOfLoss passes notices to the stream of a consumer, if that is at this proxy.
func (s *Server) tellOfLoss(ownID string, names []string) {
	if p := s.consumer(ownID); p != nil {
		p.lost.add(names)
	}
}

// watchLosses has the stream of a lite consumer get its notices, also while the consumer makes no call.
func (s *Server) watchLosses(ctx context.Context, l *losses, sub core.Subscription) {
	if l.watched == sub {
		return
	}
	l.endWatch()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // It outlasts the answer to the settings.
	l.watched, l.cancel = sub, cancel
	l.running.Go(func() { s.core.WatchLiteLosses(ctx, sub, s, l.add) })
}

func (l *losses) endWatch() {
	if l.cancel != nil {
		l.cancel()
		l.running.Wait()
	}
}

func (l *losses) add(names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.names = append(l.names, names[:min(len(names), maxUntold-len(l.names))]...)
	l.ready.Send()
}

func (l *losses) send(stream v2.MessagingService_TelemetryServer) error {
	l.mu.Lock()
	names := l.names
	l.names = nil
	l.mu.Unlock()
	for _, name := range names {
		err := stream.Send(&v2.TelemetryCommand{Status: statusOK, Command: &v2.TelemetryCommand_NotifyUnsubscribeLiteCommand{
			NotifyUnsubscribeLiteCommand: &v2.NotifyUnsubscribeLiteCommand{LiteTopic: name},
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

// fillLite completes the settings of a lite consumer. It fails if the group is not bound to the consumer's topic.
func (s *Server) fillLite(ctx context.Context, p *session, sub *v2.Subscription, group *config.Group) (err error) {
	name := sub.GetGroup().GetName()
	s.lite.known.Put(liteKey{p.ID, name}, true)
	for _, e := range sub.GetSubscriptions() {
		if !p.denied { // else the group's settings are not for it to know
			err = cmp.Or(err, core.Subscription{Group: name, Topic: e.GetTopic().GetName()}.CheckLite(group))
		}
	}
	_ = s.lite.refusal.Put(ownID(ctx), err) // it returns the earlier refusal
	if all := sub.GetSubscriptions(); err == nil && !p.denied && len(all) > 0 {
		s.watchLosses(ctx, &p.lost, core.Subscription{Group: name, Topic: all[0].GetTopic().GetName()})
	}
	quota := int32(rocketmq.DefaultLiteQuota)
	if terms := rocketmq.LiteGroupOf(group.GetAttributes()); terms.Parent != "" {
		quota = terms.Quota
	}
	sub.LiteSubscriptionQuota, sub.MaxLiteTopicSize = &quota, new(int32(rocketmq.MaxLiteTopic))
	return err
}

// SyncLiteSubscription changes the lite topics that a consumer gets.
func (s *Server) SyncLiteSubscription(
	ctx context.Context, req *v2.SyncLiteSubscriptionRequest,
) (*v2.SyncLiteSubscriptionResponse, error) {
	status := s.call(ctx, "SyncLiteSubscription", req, func(ctx context.Context) error {
		sub, err := subscriptionOf(req.GetGroup(), req.GetTopic())
		if err != nil {
			return err
		}
		change, err := liteChangeOf(req)
		if err == nil {
			err = s.checkLiteGroup(ctx, sub)
		}
		if err != nil {
			return err
		}
		s.lite.known.Put(liteKey{ownID(ctx), sub.Group}, true)
		return s.core.SyncLite(ctx, s.LiteMember(ctx, sub), change)
	})
	return &v2.SyncLiteSubscriptionResponse{Status: status}, nil
}

// checkLiteGroup keeps a lite consumer from creating an ordinary group. The coordinators check the binding again.
func (s *Server) checkLiteGroup(ctx context.Context, sub core.Subscription) error {
	if s.lite.known.Get(liteKey{ownID(ctx), sub.Group}) {
		return nil
	}
	group, err := s.core.ConsumerGroup(ctx, sub.Group)
	return cmp.Or(err, sub.CheckLite(group))
}

// liteChangeOf checks and translates a request.
func liteChangeOf(req *v2.SyncLiteSubscriptionRequest) (_ *coordinator.LiteChange, err error) {
	names := req.GetLiteTopicSet()
	for _, name := range names {
		if err := rocketmq.CheckLiteTopic(name); err != nil {
			return nil, err
		}
	}
	switch req.GetAction() {
	case v2.LiteSubscriptionAction_PARTIAL_ADD:
		change := &coordinator.LiteChange{Add: names, Asked: true}
		change.Start, err = liteStartOf(req.GetOffsetOption())
		return change, err
	case v2.LiteSubscriptionAction_PARTIAL_REMOVE:
		return &coordinator.LiteChange{Remove: names, Asked: true}, nil
	case v2.LiteSubscriptionAction_COMPLETE_ADD:
		return &coordinator.LiteChange{Add: names, Replace: true}, nil
	case v2.LiteSubscriptionAction_COMPLETE_REMOVE:
		return &coordinator.LiteChange{Replace: true}, nil
	}
	return nil, refuse(v2.Code_BAD_REQUEST, "the action %d is not known; use 0 to 3", req.GetAction())
}

// liteStartOf returns nil for an option that keeps the group's offset.
func liteStartOf(o *v2.OffsetOption) (*coordinator.LiteStart, error) {
	if n := min(o.GetOffset(), o.GetTailN(), o.GetTimestamp()); n < 0 {
		return nil, refuse(v2.Code_BAD_REQUEST, "the offset option has the value %d; use 0 or more", n)
	}
	start := &coordinator.LiteStart{}
	switch o.GetOffsetType().(type) {
	case *v2.OffsetOption_Offset:
		start.Place = &configsyncv1.LiteStart_Offset{Offset: o.GetOffset()}
	case *v2.OffsetOption_TailN:
		start.Place = &configsyncv1.LiteStart_Tail{Tail: o.GetTailN()}
	case *v2.OffsetOption_Timestamp:
		start.Place = &configsyncv1.LiteStart_Timestamp{Timestamp: o.GetTimestamp()}
	default:
		switch o.GetPolicy() {
		case v2.OffsetOption_LAST:
			return nil, nil
		case v2.OffsetOption_MIN:
			start.Place = &configsyncv1.LiteStart_Offset{}
		case v2.OffsetOption_MAX:
			start.Place = &configsyncv1.LiteStart_Offset{Offset: math.MaxInt64}
		default:
			return nil, refuse(v2.Code_BAD_REQUEST, "the offset policy %d is not known; use LAST, MIN or MAX", o.GetPolicy())
		}
	}
	return start, nil
}
