package route

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

// A broker group that is down cannot say which lite topics it has. So the proxy takes a census of each broker group
// after each change of a parent's layout. A lite topic that is younger than the census lives where its hash led then.
// For a proxy that starts during the outage, the other broker groups keep a note on whether that holds for all.

const (
	// censusEvery is how often a census is repeated, so that it loses the lite topics that have expired.
	censusEvery = 10 * time.Minute
	// lateSendTime is how long after a change a send can be under way that was placed by the earlier layout.
	lateSendTime  = 15 * time.Second
	censusTimeout = time.Minute
)

// layoutOf describes all that decides where the hash of a name leads.
func layoutOf(t Topic) string {
	var text []byte
	for _, s := range t.Shares {
		text = strconv.AppendInt(append(append(text, s.Name...), ':'), int64(s.targets), 10)
		text = append(text, ' ')
	}
	return string(text)
}

// liteParents is what the proxy remembers of parent topics. Its methods may be called concurrently.
type liteParents struct {
	mu     sync.Mutex
	byName map[string]*liteParent
}

type liteParent struct {
	layout   string
	since    time.Time // is when this proxy first saw the layout.
	censuses map[*Broker]census
}

type census struct {
	litehome.Census
	began  time.Time
	parent Topic // has the layout of that time.
	// isNoted says that the notes have agreed with it once. A later census of another proxy may change them.
	isNoted bool
}

// isDue reports whether a census has to be taken again, given the age of its parent's layout.
func (c census) isDue(layoutAge time.Duration, now time.Time) bool {
	age := now.Sub(c.began)
	return age > min(layoutAge, censusEvery) || layoutAge >= lateSendTime && age > layoutAge-lateSendTime
}

// mayHaveMissed reports whether a lite topic can have begun in b after the census, although its hash leads to another
// broker group now. That is possible if the layout has changed since b last answered.
func (c census) mayHaveMissed(b *Broker, t Topic, name string) bool {
	return c.parent.hashedShare(name).Broker == b && t.hashedShare(name).Broker != b
}

// entry returns a parent, and adds it if it is new. The caller holds the lock.
func (p *liteParents) entry(name string) *liteParent {
	if p.byName == nil {
		p.byName = map[string]*liteParent{}
	}
	if p.byName[name] == nil {
		p.byName[name] = &liteParent{censuses: map[*Broker]census{}}
	}
	return p.byName[name]
}

func (p *liteParents) add(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.entry(name)
}

func (p *liteParents) remove(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byName, name)
}

func (p *liteParents) names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.byName))
}

// layoutAge notes the layout of a parent, and returns for how long it has been the same.
func (p *liteParents) layoutAge(t Topic, now time.Time) time.Duration {
	layout := layoutOf(t)
	p.mu.Lock()
	defer p.mu.Unlock()
	parent := p.entry(t.Name)
	if parent.layout != layout {
		parent.layout, parent.since = layout, now
	}
	return now.Sub(parent.since)
}

func (p *liteParents) census(name string, b *Broker) (_ census, taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, taken := p.entry(name).censuses[b]
	return c, taken
}

func (p *liteParents) setCensus(name string, b *Broker, c census) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.entry(name).censuses[b] = c
}

// keepCensuses renews the censuses of a broker group until ctx ends.
func (c *Cluster) keepCensuses(ctx context.Context, b *Broker, log *slog.Logger) {
	for pause := PollInterval / 8; backoff.Sleep(ctx, pause); pause = min(2*pause, PollInterval) {
		for _, name := range c.parents.names() {
			if err := c.renewCensus(ctx, b, name); err != nil { // The polls report an outage.
				log.Debug("lite topics were not listed", slog.String("topic", name), slog.Any("error", err))
			}
		}
	}
}

func (c *Cluster) renewCensus(ctx context.Context, b *Broker, name string) error {
	t, err := c.Topic(ctx, name)
	if errors.Is(err, ErrNoTopic) || err == nil && !c.NeedsHomes(t) {
		c.parents.remove(name)
		return nil
	}
	if _, there := t.At(b); !there || queues(t.Shares) == 0 {
		return err
	}
	now := time.Now()
	layoutAge := c.parents.layoutAge(t, now)
	last, taken := c.parents.census(name, b)
	switch {
	case !b.Up() && !taken:
		return nil
	case !b.Up():
		if !last.HasDisplaced && layoutOf(last.parent) != layoutOf(t) { // The change may have displaced some.
			last.HasDisplaced, last.isNoted = true, false
		}
	case last.isDue(layoutAge, now):
		last = census{began: now, parent: t}
		if last.Census, err = b.takeCensus(ctx, t); err != nil {
			return err
		}
		c.parents.setCensus(name, b, last)
	}
	if !last.isNoted {
		last.isNoted, err = b.noteDisplaced(ctx, t, last.HasDisplaced)
		c.parents.setCensus(name, b, last)
	}
	return err
}

func (b *Broker) takeCensus(ctx context.Context, t Topic) (litehome.Census, error) {
	ctx, cancel := context.WithTimeout(ctx, censusTimeout)
	defer cancel()
	master, err := b.storage.FindMaster(ctx)
	if err != nil {
		return litehome.Census{}, err
	}
	return litehome.TakeCensus(ctx, b.storage, master, t.Name, func(queue string) bool {
		_, name, _ := rocketmq.SplitLiteQueue(queue)
		return t.hashedShare(name).Broker != b
	})
}

// noteDisplaced corrects what the other broker groups have noted about b, and reports whether they all agreed before.
func (b *Broker) noteDisplaced(ctx context.Context, t Topic, displaced bool) (agreed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	agreed = true
	for _, s := range t.Shares {
		if s.Broker == b || config.NotesDisplaced(s.Config, b.Name) == displaced {
			continue
		}
		if s.Leaderless() {
			agreed = false
			continue
		}
		// A node of release 5 refuses the request, and is asked again only after the next census.
		failure := s.tables.Topics().NoteDisplaced(ctx, t.Name, b.Name, displaced)
		if errdefs.ClassOf(failure) != errdefs.InvalidArgument {
			agreed, err = false, errors.Join(err, failure)
		}
	}
	return agreed, err
}

// notesDisplaced reports whether a broker group is noted to have lite topics whose hash leads to another one.
func (t Topic) notesDisplaced(b *Broker) bool {
	return slices.ContainsFunc(t.Shares, func(s Share) bool { return config.NotesDisplaced(s.Config, b.Name) })
}
