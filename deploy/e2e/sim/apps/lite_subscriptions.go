package apps

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// LiteModel says how the members of a group share lite topics.
type LiteModel int

// The models of lite groups.
const (
	Shared LiteModel = iota
	Exclusive
	Wildcard
)

const (
	// LiteExpiry is after how long without a message a lite topic expires.
	LiteExpiry = time.Minute
	// lastingTopic gets every third message, and no member unsubscribes from it. So a group always has work.
	lastingTopic = "lasting"
	// The other messages go to one of the sessions for sessionTime. Each session rests long enough to expire.
	sessions, sessionTime = 5, 30 * time.Second
	// syncInterval is how often RocketMQ's clients repeat all their subscriptions.
	syncInterval = 30 * time.Second
	// longestChangePause is the longest pause between two changes of a member's subscriptions.
	longestChangePause = 16 * time.Second
)

func sessionTopic(n int64) string { return fmt.Sprint("session-", n%sessions) }

func presentSession() string { return sessionTopic(time.Now().UnixNano() / int64(sessionTime)) }

// liteTopicOf returns the lite topic of a producer's n-th message.
func liteTopicOf(n int) string {
	if n%3 == 0 {
		return lastingTopic
	}
	return presentSession()
}

func (m *liteMember) hold(liteTopic string, held bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if held {
		m.set[liteTopic] = true
	} else {
		delete(m.set, liteTopic)
	}
}

func (m *liteMember) held() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.set))
}

// keepSubscriptions changes the member's subscriptions at random, and repeats them all, until ctx ends. After sending
// is closed the member subscribes to everything.
func (m *liteMember) keepSubscriptions(ctx context.Context, sending <-chan struct{}) {
	c, done := m.newCaller()
	defer done()
	var repeated time.Time
	for closed := false; ctx.Err() == nil; {
		if time.Since(repeated) >= syncInterval {
			repeated = time.Now()
			m.sync(ctx, c, judge.List, m.held()...)
		}
		if m.stream.Lite != Wildcard {
			m.change(ctx, c, closed)
		}
		pause := min(rand.N(longestChangePause), time.Until(repeated.Add(syncInterval)))
		if closed {
			backoff.Sleep(ctx, pause)
		} else {
			closed = !sleepWhile(ctx, sending, pause)
		}
	}
}

// change subscribes to one session or leaves it, or it subscribes to all. In an exclusive group the members thus take
// lite topics from each other.
func (m *liteMember) change(ctx context.Context, c grpcConsumer, toAll bool) {
	m.subscribe(ctx, c, lastingTopic)
	if toAll {
		for n := range int64(sessions) {
			m.subscribe(ctx, c, sessionTopic(n))
		}
		return
	}
	name := presentSession()
	if rand.N(2) == 0 {
		name = sessionTopic(rand.Int64N(sessions))
	}
	switch {
	case !slices.Contains(m.held(), name):
		m.subscribe(ctx, c, name)
	case m.sync(ctx, c, judge.Unsubscribe, name):
		m.hold(name, false)
	}
}

func (m *liteMember) subscribe(ctx context.Context, c grpcConsumer, name string) {
	if !slices.Contains(m.held(), name) && m.sync(ctx, c, judge.Subscribe, name) {
		m.hold(name, true)
	}
}

var liteActions = map[judge.LiteAction]v2.LiteSubscriptionAction{
	judge.Subscribe:   v2.LiteSubscriptionAction_PARTIAL_ADD,
	judge.Unsubscribe: v2.LiteSubscriptionAction_PARTIAL_REMOVE,
	judge.List:        v2.LiteSubscriptionAction_COMPLETE_ADD,
}

// sync makes a call, and notes it in the history.
func (m *liteMember) sync(ctx context.Context, c grpcConsumer, what judge.LiteAction, names ...string) (ok bool) {
	if m.record != nil {
		answered := m.record.Call(what, names...)
		defer func() { answered(ok) }()
	}
	action := liteActions[what]
	_, err := invoke(ctx, c.grpcClient, c.proxy().SyncLiteSubscription, &v2.SyncLiteSubscriptionRequest{
		Action: action, Topic: resource(m.stream.Topic), Group: resource(m.stream.Topic), LiteTopicSet: names,
	})
	m.logf("calls %v %v; the error: %v", action, names, err)
	return err == nil
}
