package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Many requests need the tables of all broker groups. This file knows which groups are silent or far away, so that the
// requests for the other groups do not wait for them.

const (
	// A broker group is far if its last farAnswers answers have each taken farAnswerTime or longer.
	farAnswers, farAnswerTime = 4, 25 * time.Millisecond
	// hopelessSilence is more than a lookup needs to get past a lost config sync leader to a slave.
	hopelessSilence = 3 * time.Second
	// versionLife is how long a sighting of a table's version says that the table has not changed.
	versionLife = 2 * PollInterval
)

// responsiveness is how the config sync nodes of a broker group have lately answered lookups.
type responsiveness struct {
	unansweredSince atomic.Pointer[time.Time] // It is when the first lookup after the last answer began.
	slowAnswers     atomic.Int64              // It counts the answers since the last quick one.
}

// beginLookup records a lookup. The caller passes its outcome to end.
func (r *responsiveness) beginLookup() (end func(error)) {
	began := time.Now()
	r.unansweredSince.CompareAndSwap(nil, &began)
	return func(err error) {
		class := errdefs.ClassOf(err)
		if err != nil && class != errdefs.NotFound && class != errdefs.InvalidArgument && !errors.Is(err, errStale) {
			return
		}
		r.endSilence()
		if time.Since(began) < farAnswerTime {
			r.slowAnswers.Store(0)
		} else {
			r.slowAnswers.Add(1)
		}
	}
}

func (r *responsiveness) endSilence() { r.unansweredSince.Store(nil) }

func (r *responsiveness) isSilentFor(d time.Duration) bool {
	since := r.unansweredSince.Load()
	return since != nil && time.Since(*since) >= d
}

// observed returns fetch with its calls recorded in r.
func observed[E any](r *responsiveness, fetch fetchFunc[E]) fetchFunc[E] {
	return func(ctx context.Context, name string) (*E, error) {
		end := r.beginLookup()
		value, err := fetch(ctx, name)
		end(err)
		return value, err
	}
}

// Silent reports whether no config sync node of the broker group answers lookups. That shows seconds before a poll
// gives up.
func (b *Broker) Silent() bool { return b.responsiveness.isSilentFor(ShortTimeout) }

func (b *Broker) isFar() bool { return b.responsiveness.slowAnswers.Load() >= farAnswers }

// Prompt reports whether the broker group is neither silent nor far away.
func (b *Broker) Prompt() bool { return !b.Silent() && !b.isFar() }

// probeTables starts a lookup, so that no client's request has to find out whether the broker group is silent.
func (b *Broker) probeTables() { b.topicCache.getWithoutWaiting(rocketmq.TopicWiped, cachedOnly) }

// SilentWhileOthersAnswer reports whether requests should go on without the broker group.
func (c *Cluster) SilentWhileOthersAnswer(b *Broker) bool {
	return b.Silent() && slices.ContainsFunc(c.brokers, func(other *Broker) bool { return !other.Silent() })
}

// requiredFreshnessAt returns how current a broker group's entry must be. Requests do not wait for a group that is down
// or silent while others serve.
func (c *Cluster) requiredFreshnessAt(b *Broker, f requiredFreshness) requiredFreshness {
	switch {
	case f != alwaysFresh && b.Down() && slices.ContainsFunc(c.brokers, (*Broker).Up):
		return cachedOnly
	case !c.SilentWhileOthersAnswer(b):
		return f
	case b.LacksConfigLeader() && b.responsiveness.isSilentFor(hopelessSilence):
		return cachedOnly
	case f == alwaysFresh:
		return f
	}
	return cachedOrFirstLookup
}

// versionHistory knows for how long a table has had its version. Its methods may be called concurrently.
type versionHistory struct {
	mu                  sync.Mutex
	version             *config.Version
	firstSeen, lastSeen time.Time
}

func (h *versionHistory) observe(v *config.Version) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lastSeen = time.Now(); !sameVersion(h.version, v) {
		h.version, h.firstSeen = v, h.lastSeen
	}
}

func sameVersion(a, b *config.Version) bool {
	return (a == nil) == (b == nil) && a.GetStateVersion() == b.GetStateVersion() &&
		a.GetTimestamp() == b.GetTimestamp() && a.GetCounter() == b.GetCounter()
}

// unchangedUntil returns until when the table is known to have had the version of a time, or else the zero time.
func (h *versionHistory) unchangedUntil(at time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.version == nil || !at.After(h.firstSeen) {
		return time.Time{}
	}
	return h.lastSeen
}

// isUnchangedSince reports whether the table has had the same version from a time until a moment ago.
func (h *versionHistory) isUnchangedSince(at time.Time) bool {
	return time.Since(h.unchangedUntil(at)) < versionLife
}

// fetchTopicsVersion returns the version of the broker group's topic table, and records it.
func (b *Broker) fetchTopicsVersion(ctx context.Context) (*config.Version, error) {
	end := b.responsiveness.beginLookup()
	v, err := b.configSync.Topics().Version(ctx)
	if end(err); err == nil {
		b.topicsHistory.observe(v)
	}
	return v, err
}

// isFarAndUnchanged reports whether b is farther away than another broker group, and a lookup of a moment ago would
// have found what the cache has of a topic.
func (c *Cluster) isFarAndUnchanged(b *Broker, topic string) bool {
	isUnchanged := func(name string) bool { return b.isUnchanged(b.topicCache.peek(name)) }
	return b.isFar() && slices.ContainsFunc(c.brokers, (*Broker).Prompt) && isUnchanged(topic) &&
		(!b.topicCache.hasValue(topic) || isUnchanged(rocketmq.TopicWiped))
}

// isUnchanged reports whether the table's version vouches for a cached topic.
func (b *Broker) isUnchanged(e cached[config.Topic]) bool {
	return e.everFetched && e.err == nil && b.topicsHistory.isUnchangedSince(e.lookedUpAt)
}

// needsFarGroups reports whether a route has to wait for the far broker groups after all. The keys of an ordered topic
// depend on all of its queues, and a command that has just changed one table has probably changed the others too.
func (c *Cluster) needsFarGroups(t Topic) bool {
	return slices.ContainsFunc(t.QueueDatas, func(s QueueData) bool {
		return config.Ordered(s.Config) || s.Prompt() && !s.topicsHistory.isUnchangedSince(time.Now().Add(-staleAge))
	})
}
