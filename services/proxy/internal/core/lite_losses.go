package core

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// watchSurvey is how often a member's watch looks whether its group is exclusive, and for further broker groups.
const watchSurvey = 5 * time.Second

// WatchLiteLosses calls notify with the lite topics that other members take from the client in ctx, until ctx ends. It
// begins with the losses of the last minutes, as the client's earlier stream may have ended before their notices.
func (c *Core) WatchLiteLosses(ctx context.Context, sub Subscription, copies LiteCopies, notify func(lost []string)) {
	var watches sync.WaitGroup
	defer watches.Wait()
	isWatched := map[*route.Broker]bool{}
	for pause := time.Duration(0); backoff.Sleep(ctx, pause); {
		var t route.Topic
		group, err := c.ConsumerGroup(ctx, sub.Group)
		if rocketmq.LiteGroupOf(group.GetAttributes()).Exclusive {
			t, err = c.Topic(ctx, sub.Topic)
		}
		for _, s := range t.QueueDatas {
			if !isWatched[s.Broker] {
				isWatched[s.Broker] = true
				w := &lossWatch{c: c, sub: sub, broker: s.Broker, copies: copies, notify: notify}
				watches.Go(func() { w.run(ctx) })
			}
		}
		if pause = watchSurvey; Outage(err) {
			pause = rejoinEvery
		}
	}
}

// lossWatch follows the losses of one member at one broker group.
type lossWatch struct {
	c      *Core
	sub    Subscription
	broker *route.Broker
	copies LiteCopies
	notify func(lost []string)
	cursor uint64
}

func (w *lossWatch) run(ctx context.Context) {
	for ctx.Err() == nil {
		m := w.copies.LiteMember(ctx, w.sub)
		losses, err := w.ask(ctx, m, true)
		if err == nil && losses.GetCursor() != w.cursor {
			err = m.calls.Do(ctx, func() error { return w.deliver(ctx, m, losses) })
		}
		if Outage(err) {
			backoff.Sleep(ctx, rejoinEvery)
		} else if err != nil { // The group is no longer bound.
			backoff.Sleep(ctx, watchSurvey)
		}
	}
}

func (w *lossWatch) ask(ctx context.Context, m *LiteMember, wait bool) (*coordinator.LiteLosses, error) {
	return w.broker.Coordinator.WatchLite(ctx, &coordinator.LiteWatch{
		Group: m.Group, Topic: m.Topic, ClientId: m.clientID, Cursor: w.cursor, Wait: wait,
	})
}

// deliver passes losses on. A notice that comes after a new subscription would end that subscription in the client. So
// deliver brings the coordinator up to date and asks again, while the caller holds the member's own changes back.
func (w *lossWatch) deliver(ctx context.Context, m *LiteMember, seen *coordinator.LiteLosses) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	t, err := w.c.Topic(ctx, m.Topic)
	if err == nil && m.hasBacklog(w.broker) {
		err = m.repair(ctx, t, w.broker)
	}
	mayHaveMissed := !isSameRecord(w.cursor, seen.GetCursor()) || m.isBehind(t, w.broker)
	if err == nil && mayHaveMissed && len(seen.GetLost()) > 0 {
		err = m.regainAt(ctx, t, w.broker, seen.GetLost())
	}
	if err != nil {
		return err
	}
	losses, err := w.ask(ctx, m, false)
	if err != nil {
		return err
	}
	if w.cursor = losses.GetCursor(); len(losses.GetLost()) > 0 {
		m.dropLost(w.broker, losses.GetLost())
		w.notify(losses.GetLost())
	}
	return nil
}

// lose takes the losses in the answer to one of the member's own calls. Each broker group reports them, and the
// consumer gets one notice. A broker group that has yet to get a new subscription is not believed.
func (m *LiteMember) lose(at *route.Broker, names []string) {
	if len(names) == 0 {
		return
	}
	m.mu.Lock()
	l := m.link(at)
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		c, isOwed := l.backlog[name]
		return l.isStale && isOwed && c.kind == owedSubscription
	})
	m.mu.Unlock()
	if news := m.dropLost(at, names); len(news) > 0 {
		m.notify(news)
	}
}

// withoutRegained leaves out the lite topics that the member has just subscribed to, as the answer to a receive may be
// older than that. If they are lost again, the member's watch says so.
func (m *LiteMember) withoutRegained(lost []string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(lost, func(name string) bool { return time.Since(m.changed[name]) <= overtakeTime })
}

// dropLost takes lost lite topics out of the copy, and returns the ones that are news. The other broker groups may have
// missed the takeover, so they get these as removals.
func (m *LiteMember) dropLost(at *route.Broker, names []string) (news []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		if subscribed, known := m.names[name]; subscribed || !known && !m.complete {
			news = append(news, name)
			m.giveUp(name)
			delete(m.link(at).backlog, name)
			m.oweToOthers(at, name, owedRemoval)
		}
	}
	return news
}
