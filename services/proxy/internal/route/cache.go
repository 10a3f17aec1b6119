package route

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// refreshAge is the age from which the use of an entry starts a lookup in the background.
	refreshAge = time.Second
	// staleAge is the age from which the user of an entry waits for that lookup.
	staleAge = 5 * time.Second
	// ShortTimeout is how long a lookup holds up callers who can do without it.
	ShortTimeout  = 500 * time.Millisecond
	lookupTimeout = 5 * time.Second
	// sweepEvery is the number of new names after which the cache forgets those that are not in the table.
	sweepEvery = 16 << 10
)

var errNoAnswer = errdefs.New(errdefs.Unavailable, "TABLES_UNKNOWN", "config sync has not answered").
	WithRemedy("check `configsyncs` of the proxy and `tandemctl config status`")

// fetchFunc looks a name up in a table.
type fetchFunc[E any] func(ctx context.Context, name string) (*E, error)

// cache holds the topics, or the consumer groups, that were looked up in one broker group.
type cache[E any] struct {
	// fetch may return an entry together with errStale. The cache takes it only for lack of a better one.
	fetch           fetchFunc[E]
	runInBackground func(func(context.Context))
	// versions lets the lookup of one name refresh all entries while the table does not change.
	versions *versionHistory // may be nil

	changeCount atomic.Uint64 // It counts the lookups that have changed a cached value.

	mu          sync.Mutex
	entries     map[string]cached[E]
	insertCount int
}

type cached[E any] struct {
	value          *E        // It is nil if the table lacks the name, or no lookup has succeeded.
	everFetched    bool      // A lookup has succeeded.
	fromStaleSlave bool      // The value came from a slave that may be behind.
	err            error     // It is the error of the last lookup.
	lookedUpAt     time.Time // It is when the last lookup began.
	runningLookup  *lookup
}

type lookup struct {
	began time.Time
	done  chan struct{}
}

// peekAndStartRefresh returns what is known of a name. If that is older than maxAge, a lookup is running.
func (c *cache[E]) peekAndStartRefresh(name string, now time.Time, maxAge time.Duration) cached[E] {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, there := c.entries[name]
	if e.runningLookup != nil || there && maxAge > 0 && now.Sub(e.lookedUpAt) < maxAge {
		return e
	}
	if c.versions != nil && maxAge > 0 && e.value != nil && e.err == nil {
		if until := c.versions.unchangedUntil(e.lookedUpAt); now.Sub(until) < maxAge {
			e.lookedUpAt = until
			c.entries[name] = e
			return e
		}
	}
	if c.entries == nil {
		c.entries = map[string]cached[E]{}
	}
	if !there {
		c.insertCount++
		if c.insertCount%sweepEvery == 0 {
			maps.DeleteFunc(c.entries,
				func(_ string, e cached[E]) bool { return e.value == nil && e.runningLookup == nil })
		}
	}
	e.runningLookup = &lookup{began: now, done: make(chan struct{})}
	c.entries[name] = e
	c.runInBackground(func(ctx context.Context) { c.refresh(ctx, name) })
	return e
}

func (c *cache[E]) refresh(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	value, err := c.fetch(ctx, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[name]
	before := e.value
	if err == nil || errdefs.ClassOf(err) == errdefs.NotFound {
		e.value, e.everFetched, e.fromStaleSlave, err = value, true, false, nil
	} else if errors.Is(err, errStale) && (!e.everFetched || e.fromStaleSlave) {
		e.value, e.everFetched, e.fromStaleSlave = value, true, true
	}
	if !sameEntry(before, e.value) {
		c.changeCount.Add(1)
	}
	close(e.runningLookup.done)
	e.err, e.lookedUpAt, e.runningLookup = err, e.runningLookup.began, nil
	c.entries[name] = e
}

func sameEntry(a, b any) bool {
	if etag := etagOfPlainTopic(a); etag != 0 && etag == etagOfPlainTopic(b) { // Each route asks, and proto.Equal is slow.
		return true
	}
	first, isMessage := a.(proto.Message)
	second, _ := b.(proto.Message)
	return a == b || isMessage && proto.Equal(first, second)
}

// etagOfPlainTopic returns the etag of a topic if that covers all its fields, and otherwise 0.
func etagOfPlainTopic(entry any) uint64 {
	t, _ := entry.(*config.Topic)
	if t.GetGrace() != nil || t.GetDrain() != nil || len(t.GetElsewhere()) > 0 {
		return 0
	}
	return t.GetEtag()
}

// hasValue reports whether the table had an entry at the last lookup.
func (c *cache[E]) hasValue(name string) bool { return c.peek(name).value != nil }

// peek returns what is known of a name, and starts no lookup.
func (c *cache[E]) peek(name string) cached[E] {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[name]
}

// awaitLookup returns the entry once its lookup has ended or has timed out, or ctx has ended.
func (c *cache[E]) awaitLookup(ctx context.Context, name string, l *lookup, timeout time.Duration) cached[E] {
	select {
	case <-l.done:
	case <-time.After(time.Until(l.began.Add(timeout))):
	case <-ctx.Done():
	}
	return c.peek(name)
}

// requiredFreshness says how current a cached entry must be for a caller.
type requiredFreshness uint8

const (
	recentlyCached      requiredFreshness = iota // The cached entry serves, unless it is older than staleAge.
	freshIfQuick                                 // The caller awaits a new lookup, unless it is slow or just failed.
	alwaysFresh                                  // The caller awaits a new lookup, however long it takes.
	cachedOnly                                   // The cached entry serves, however old it is.
	cachedOrFirstLookup                          // Any cached entry serves, but the first lookup of a name is awaited.
	freshIfNear                                  // It is freshIfQuick, unless the group is far and unchanged.
)

// get returns the entry, nil if the table has none, and an error if that is not known.
func (c *cache[E]) get(ctx context.Context, name string, f requiredFreshness) (*E, error) {
	e := c.getWithState(ctx, name, f)
	return e.value, e.errIfNeverFetched()
}

// getWithState is like get, but also returns the age and the state of the entry.
func (c *cache[E]) getWithState(ctx context.Context, name string, f requiredFreshness) cached[E] {
	now, maxAge, timeout := time.Now(), time.Duration(0), ShortTimeout
	switch f {
	case recentlyCached, cachedOnly, cachedOrFirstLookup:
		maxAge = refreshAge
	case alwaysFresh:
		timeout = lookupTimeout
	case freshIfQuick, freshIfNear:
	}
	e := c.peekAndStartRefresh(name, now, maxAge)
	if l := e.runningLookup; e.mustWait(f, now) {
		e = c.awaitLookup(ctx, name, l, timeout)
		if maxAge == 0 && e.err == nil && e.lookedUpAt.Equal(l.began) && l.began.Before(now) { // It may have missed a change.
			e = c.awaitLookup(ctx, name, c.peekAndStartRefresh(name, time.Now(), 0).runningLookup, timeout)
		}
	}
	return e
}

// getWithoutWaiting is like getWithState, but returns false instead of waiting for a lookup.
func (c *cache[E]) getWithoutWaiting(name string, f requiredFreshness) (cached[E], bool) {
	if f == freshIfQuick || f == alwaysFresh {
		return cached[E]{}, false
	}
	now := time.Now()
	e := c.peekAndStartRefresh(name, now, refreshAge)
	return e, !e.mustWait(f, now)
}

// mustWait reports whether a caller waits for the lookup that is running.
func (e cached[E]) mustWait(f requiredFreshness, now time.Time) bool {
	wanted := f == freshIfQuick || f == recentlyCached && now.Sub(e.lookedUpAt) > staleAge ||
		f == cachedOrFirstLookup && !e.everFetched
	// An old failure says nothing about the present, and a client keeps an incomplete route for 30 s.
	maySucceed := e.err == nil || f == freshIfQuick && now.Sub(e.lookedUpAt) > lookupTimeout+staleAge
	return e.runningLookup != nil && (f == alwaysFresh || wanted && maySucceed)
}

// errIfNeverFetched returns why no lookup has succeeded, or nil.
func (e cached[E]) errIfNeverFetched() error {
	if e.everFetched {
		return nil
	}
	return errNoAnswer.Wrap(e.err)
}

// fresh reports whether the value is the answer to a lookup of a moment ago.
func (e cached[E]) fresh() bool {
	return e.everFetched && e.err == nil && time.Since(e.lookedUpAt) <= staleAge
}
