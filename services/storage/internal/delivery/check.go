package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const (
	// offerTime is how long the producers of one group can hold up a round of checks.
	offerTime = 250 * time.Millisecond
	// minFailures is how often a producer is looked for before Options.MaxAge counts: after a start none is connected.
	minFailures = 8
)

// Check asks a producer for the outcome of a transaction.
type Check struct {
	Half   waiting.Record
	Number int32
}

// producers are the streams that take checks, by group.
type producers struct {
	mu     sync.Mutex
	groups map[string]producerGroup
}

type producerGroup struct {
	checks  chan Check // without a buffer: the members take turns, and one that is stuck takes none
	members int
}

// join adds n members to a group, and returns its channel; nil when it has none.
func (p *producers) join(name string, n int) chan Check {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[name]
	if g.members += n; g.members == 0 {
		delete(p.groups, name)
		return nil
	}
	if g.checks == nil {
		g.checks = make(chan Check)
	}
	p.groups[name] = g
	return g.checks
}

// Serve sends checks to a producer of the group until ctx ends, send fails, or this node accepts no writes. The first
// one is nil and says that the producer is registered.
func (s *Service) Serve(ctx context.Context, group string, send func(*Check) error) error {
	if group == "" || len(group) > rocketmq.MaxGroup {
		return errdefs.Invalid("producer_group", "has %d bytes, not 1 to %d", len(group), rocketmq.MaxGroup)
	}
	if _, err := s.store.Writer(); err != nil {
		return err
	}
	checks := s.producers.join(group, 1)
	defer s.producers.join(group, -1)
	look := time.NewTicker(offerTime)
	defer look.Stop()
	err := send(nil)
	for err == nil {
		select {
		case c := <-checks:
			err = send(&c)
		case <-look.C:
			_, err = s.store.Writer()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// check is the round of half messages. Only a check that a producer has taken counts.
func (s *Service) check(ctx context.Context, t *term, due []waiting.Item) error {
	waited := map[string]time.Duration{}
	for _, it := range due {
		if slices.ContainsFunc(t.table.Siblings(it.Entry), func(n int64) bool { return n > it.QueueOffset }) {
			t.backOff(it, s.o.CheckInterval) // the newest record of a transaction is checked for all
			continue
		}
		r, err := s.read(it.Entry)
		switch {
		case t.table.State(it.Ref) != waiting.Open:
		case err != nil:
			s.postpone(ctx, t, it, err)
		case it.Retry.Checks < s.o.MaxChecks && s.offer(Check{r, it.Retry.Checks + 1}, waited):
			it.Retry = waiting.Retry{At: time.Now().Add(s.o.CheckInterval).UnixMilli(), Checks: it.Retry.Checks + 1}
			t.table.Postpone(it)
		case it.Retry.Checks >= s.o.MaxChecks,
			s.o.MaxAge > 0 && it.Retry.Failures >= minFailures && time.Since(time.UnixMilli(it.Due)) > s.o.MaxAge:
			if err := s.giveUp(ctx, t, it, r); err != nil {
				return err
			}
		default:
			t.backOff(it, s.o.CheckInterval)
		}
	}
	return nil
}

// offer reports whether a producer has taken the check. waited has the time that each group has cost in this round.
func (s *Service) offer(c Check, waited map[string]time.Duration) bool {
	group := waiting.Group(c.Half.View)
	checks := s.producers.join(group, 0)
	if checks == nil || waited[group] >= offerTime {
		return false
	}
	began := time.Now()
	defer func() { waited[group] += time.Since(began) }()
	select {
	case checks <- c:
		return true
	case <-time.After(offerTime):
		return false
	}
}

func (s *Service) giveUp(ctx context.Context, t *term, it waiting.Item, r waiting.Record) error {
	switch _, err := s.close(ctx, t, r, givenUp, r.CopyTo(rocketmq.TopicTransactionCheckMax, 0)); {
	case err == nil:
		s.report(ctx, "a transaction is given up; its message is in "+rocketmq.TopicTransactionCheckMax, it.Entry,
			fmt.Errorf("group %q has not ended it after %d checks", waiting.Group(r.View), it.Retry.Checks))
	case errdefs.ClassOf(err) == errdefs.InvalidArgument:
		s.postpone(ctx, t, it, err)
	case !errors.Is(err, errClosed):
		return err
	}
	return nil
}
