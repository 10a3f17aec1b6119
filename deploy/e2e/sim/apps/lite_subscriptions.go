package apps

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// listInterval is the pause after which the Java client repeats all its subscriptions.
	listInterval = 30 * time.Second
	// longestChangePause is the longest pause between two changes of an application's subscriptions.
	longestChangePause = 16 * time.Second
	// raceOnceIn is how rarely a change falls on the moment of a list, and optionOnceIn how rarely it has an option.
	raceOnceIn, optionOnceIn = 3, 3
)

// liteSubscriptions is the Java client's set of lite topics. The client enters a change only after its answer, and
// sends no change that the set already has. Its methods may be called concurrently.
type liteSubscriptions struct {
	caller grpcConsumer
	record *judge.LiteMember

	mu  sync.Mutex // guards set
	set map[string]bool
}

func (s *liteSubscriptions) hold(liteTopic string, held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record.Believe(liteTopic, held); held {
		s.set[liteTopic] = true
	} else {
		delete(s.set, liteTopic)
	}
}

func (s *liteSubscriptions) holds(liteTopic string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set[liteTopic]
}

// noteLoss takes the notice that another member has taken a lite topic.
func (s *liteSubscriptions) noteLoss(_ context.Context, command *v2.TelemetryCommand) {
	if lost := command.GetNotifyUnsubscribeLiteCommand(); lost != nil {
		s.caller.logf("has lost %s", lost.GetLiteTopic())
		s.caller.count("notices of lite takeovers")
		s.record.Notify(lost.GetLiteTopic())
		s.hold(lost.GetLiteTopic(), false)
	}
}

func (s *liteSubscriptions) list(ctx context.Context) {
	s.mu.Lock()
	names := slices.Sorted(maps.Keys(s.set))
	answered := s.record.Call(judge.List, names...)
	s.mu.Unlock()
	answered(s.send(ctx, v2.LiteSubscriptionAction_COMPLETE_ADD, nil, names...))
}

// subscribe keeps the group's offset if start is nil.
func (s *liteSubscriptions) subscribe(ctx context.Context, name string, start *judge.LiteStart) {
	if s.holds(name) {
		s.record.WishAgain(name)
		return
	}
	answered, moved := s.record.Call(judge.Subscribe, name), func(bool) {}
	if start != nil {
		s.caller.count("offset options")
		moved = s.caller.o.History.MoveLite(s.caller.topic, *start, name)
	}
	ok := s.send(ctx, v2.LiteSubscriptionAction_PARTIAL_ADD, optionOf(start), name)
	if ok {
		s.hold(name, true)
	}
	answered(ok)
	moved(ok)
}

func (s *liteSubscriptions) unsubscribe(ctx context.Context, name string) {
	if !s.holds(name) {
		return
	}
	answered := s.record.Call(judge.Unsubscribe, name)
	ok := s.send(ctx, v2.LiteSubscriptionAction_PARTIAL_REMOVE, nil, name)
	if ok {
		s.hold(name, false)
	}
	answered(ok)
}

func (s *liteSubscriptions) send(
	ctx context.Context, action v2.LiteSubscriptionAction, option *v2.OffsetOption, names ...string,
) (ok bool) {
	c, began := s.caller, time.Now()
	_, err := invoke(ctx, c.grpcClient, c.proxy().SyncLiteSubscription, &v2.SyncLiteSubscriptionRequest{
		Action: action, Topic: resource(c.topic), Group: resource(c.groupName), LiteTopicSet: names, OffsetOption: option,
	})
	c.logf("has called %v %v with the option %+v for %v; the error: %v",
		action, names, option.GetOffsetType(), time.Since(began), err)
	return err == nil
}

func optionOf(start *judge.LiteStart) *v2.OffsetOption {
	switch {
	case start == nil:
		return nil
	case start.Offset > 0:
		return &v2.OffsetOption{OffsetType: &v2.OffsetOption_Offset{Offset: start.Offset}}
	case !start.Time.IsZero():
		return &v2.OffsetOption{OffsetType: &v2.OffsetOption_Timestamp{Timestamp: start.Time.UnixMilli()}}
	case start.Tail == nil:
		return &v2.OffsetOption{OffsetType: &v2.OffsetOption_Policy_{Policy: v2.OffsetOption_MIN}}
	case *start.Tail == 0:
		return &v2.OffsetOption{OffsetType: &v2.OffsetOption_Policy_{Policy: v2.OffsetOption_MAX}}
	default:
		return &v2.OffsetOption{OffsetType: &v2.OffsetOption_TailN{TailN: int64(*start.Tail)}}
	}
}

// keepSubscriptions runs the client's timer for lists beside the application's changes, until ctx ends.
func (m *liteMember) keepSubscriptions(ctx context.Context, sending <-chan struct{}) {
	var timer sync.WaitGroup
	defer timer.Wait()
	race := make(chan struct{}, 1)
	m.subscriptions.list(ctx)
	timer.Go(func() {
		for backoff.Sleep(ctx, listInterval) {
			if rand.N(raceOnceIn) == 0 && len(race) == 0 {
				race <- struct{}{}
				backoff.Sleep(ctx, rand.N(2*time.Millisecond))
			}
			m.subscriptions.list(ctx)
		}
	})
	for m.group.stream.Lite != Wildcard && ctx.Err() == nil {
		m.subscriptions.subscribe(ctx, ownTopic(m.place), nil)
		switch {
		case isClosed(sending):
			for session := range sessions {
				m.adopt(ctx, session)
			}
		case m.isPaused(m.topic): // The operator waits until the group has read everything.
			m.adopt(ctx, rand.N(sessions))
		default:
			m.change(ctx)
		}
		select {
		case <-time.After(rand.N(longestChangePause)):
		case <-race:
			m.count("lite changes beside a list")
		case <-ctx.Done():
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// change lets the user of a session come to this member or go, with concurrent calls for the session's lite topics. The
// application does not see notices, so it subscribes whatever its client believes.
func (m *liteMember) change(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	session, goes := []int{presentSession(), rand.N(sessions)}[rand.N(2)], rand.N(5) < 2
	for _, name := range m.group.topicsOf(session) {
		calls.Go(func() {
			if goes {
				m.subscriptions.unsubscribe(ctx, name)
			} else {
				m.subscriptions.subscribe(ctx, name, m.chooseStart())
			}
		})
	}
}

func (m *liteMember) chooseStart() *judge.LiteStart {
	if !m.group.offsetOptions || rand.N(optionOnceIn) > 0 {
		return nil
	}
	recently := time.Now().Add(-rand.N(sessionTime)).Truncate(time.Millisecond)
	all := []judge.LiteStart{
		{}, {Offset: 1 + rand.Int64N(3)}, {Time: recently}, {Tail: new(0)}, {Tail: new(1 + rand.N(3))},
	}
	return &all[rand.N(len(all))]
}

// adopt subscribes to the lite topics of a session that no client of the group holds. It thus heals no subscription
// that the cluster has lost.
func (m *liteMember) adopt(ctx context.Context, session int) {
	for _, name := range m.group.topicsOf(session) {
		if !m.places.hold(name) {
			m.subscriptions.subscribe(ctx, name, nil)
		}
	}
}
