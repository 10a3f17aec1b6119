package catalogue

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// entryCost is the memory of an entry without its value.
	entryCost = 512
	// maxWaiting bounds the entries that wait for room.
	maxWaiting = 4096
	// failureTTL is how long a failed fetch is cached. It outlasts the retry pause of a caller that did not wait.
	failureTTL = 2 * time.Second
)

// errPending says that a fetch is under way, or that there is no room to start it.
var errPending = store.ErrArchiveUnavailable.WithRetry(50 * time.Millisecond)

// cacheKey names an entry. The meaning of its numbers depends on the kind.
type cacheKey struct {
	kind   entryKind
	id     uint64
	offset int64
	queue  queueKey
}

type entryKind byte

const (
	kindPage entryKind = iota
	kindRuns
	kindIndex
	kindMap
	kindBlocks
	kindRecords
	kindRead
	kindRecord
	kindSearch
)

// fetchSpec says how to get a value. Its cost is the memory that it is expected to take, and load returns the real one.
type fetchSpec[T any] struct {
	key        cacheKey
	memoryCost int64
	load       func(context.Context) (T, int64, error)
}

type cacheEntry struct {
	fetchSpec[any]
	done        chan struct{} // closed when value and err are set
	value       any
	err         error
	validUntil  time.Time // the end of its lease, or of its failure
	currentList *list.List
	element     *list.Element
}

// cache runs fetches, and keeps their values within a number of bytes. An entry waits for room, runs, is leased, and is
// then idle. Only idle entries are evicted, so more readers than fit take turns, and each has time to use its value.
type cache struct {
	maxBytes      int64
	maxFetches    int
	leaseDuration time.Duration

	mu                           sync.Mutex
	startGoroutine               func(func(context.Context)) // nil unless the catalogue runs
	entries                      map[cacheKey]*cacheEntry
	waitingForRoom, leased, idle list.List
	activeFetches                int
	usedBytes, pinnedBytes       int64 // running and leased entries are pinned
	leaseTimer                   *time.Timer
}

// setGoroutineStarter begins the work of the cache, or ends it with nil.
func (c *cache) setGoroutineStarter(spawn func(func(context.Context))) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.startGoroutine = spawn; spawn != nil {
		c.entries = map[cacheKey]*cacheEntry{}
	} else if c.leaseTimer != nil {
		c.leaseTimer.Stop()
	}
}

// get returns a value, and waits for it until ctx ends. The fetch goes on after that.
func (f fetchSpec[T]) get(ctx context.Context, c *cache) (value T, err error) {
	e := c.getOrStartFetch(f.untyped(), false)
	if e == nil {
		return value, errPending
	}
	select {
	case <-e.done:
	case <-ctx.Done():
		if !e.finished() {
			return value, errPending
		}
	}
	value, _ = e.value.(T)
	return value, e.err
}

func (f fetchSpec[T]) untyped() fetchSpec[any] {
	return fetchSpec[any]{f.key, f.memoryCost + entryCost, func(ctx context.Context) (any, int64, error) {
		return f.load(ctx)
	}}
}

func (e *cacheEntry) finished() bool { return syncx.IsClosed(e.done) }

// getOrStartFetch returns the entry for a fetch, or nil if the cache is full. Read-ahead may use only half of it.
func (c *cache) getOrStartFetch(f fetchSpec[any], ahead bool) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[f.key]; e != nil {
		if e.err == nil || time.Now().Before(e.validUntil) {
			if e.currentList == &c.idle {
				c.idle.MoveToBack(e.element)
			}
			return e
		}
		c.evict(e)
	}
	c.startFetchesAndEvict()
	if c.startGoroutine == nil || c.waitingForRoom.Len() >= maxWaiting ||
		ahead && (c.waitingForRoom.Len() > 0 || c.activeFetches >= c.maxFetches/2 ||
			c.pinnedBytes+f.memoryCost > c.maxBytes/2) {
		return nil
	}
	e := &cacheEntry{fetchSpec: f, done: make(chan struct{})}
	c.entries[f.key] = e
	e.moveToList(&c.waitingForRoom)
	c.startFetchesAndEvict()
	return e
}

// endLease ends the lease of a value that its reader has used.
func (c *cache) endLease(k cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[k]; e != nil && e.currentList == &c.leased {
		c.pinnedBytes -= e.memoryCost
		e.moveToList(&c.idle)
		c.startFetchesAndEvict()
	}
}

// startFetchesAndEvict ends leases, starts entries that have room, and evicts idle ones over the limit. c.mu is held.
func (c *cache) startFetchesAndEvict() {
	for e := front(&c.leased); e != nil && !time.Now().Before(e.validUntil); e = front(&c.leased) {
		c.pinnedBytes -= e.memoryCost
		e.moveToList(&c.idle)
	}
	for e := front(&c.waitingForRoom); e != nil && c.startGoroutine != nil &&
		c.activeFetches < c.maxFetches; e = front(&c.waitingForRoom) {
		if c.maxBytes > 0 && c.pinnedBytes > 0 && c.pinnedBytes+e.memoryCost > c.maxBytes {
			c.scheduleAtLeaseEnd()
			break
		}
		e.moveToList(nil)
		c.activeFetches, c.usedBytes, c.pinnedBytes = c.activeFetches+1,
			c.usedBytes+e.memoryCost, c.pinnedBytes+e.memoryCost
		c.startGoroutine(func(ctx context.Context) { c.runFetch(ctx, e) })
	}
	for c.usedBytes > c.maxBytes && c.idle.Len() > 0 {
		c.evict(front(&c.idle))
	}
}

func (c *cache) scheduleAtLeaseEnd() {
	e := front(&c.leased)
	switch {
	case e == nil:
	case c.leaseTimer != nil:
		c.leaseTimer.Reset(time.Until(e.validUntil))
	default:
		c.leaseTimer = time.AfterFunc(time.Until(e.validUntil), func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.startFetchesAndEvict()
		})
	}
}

func (c *cache) runFetch(ctx context.Context, e *cacheEntry) {
	value, size, err := e.load(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activeFetches, c.usedBytes, c.pinnedBytes = c.activeFetches-1,
		c.usedBytes-e.memoryCost, c.pinnedBytes-e.memoryCost
	if e.load, e.value, e.err = nil, value, err; err != nil {
		e.memoryCost, e.validUntil = entryCost, time.Now().Add(failureTTL)
		e.moveToList(&c.idle)
	} else {
		e.memoryCost, e.validUntil = size+entryCost, time.Now().Add(c.leaseDuration)
		c.pinnedBytes += e.memoryCost
		e.moveToList(&c.leased)
	}
	c.usedBytes += e.memoryCost
	close(e.done)
	c.startFetchesAndEvict()
}

func (c *cache) evict(e *cacheEntry) {
	e.moveToList(nil)
	c.usedBytes -= e.memoryCost
	delete(c.entries, e.key)
}

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usedBytes
}

func (e *cacheEntry) moveToList(to *list.List) {
	if e.currentList != nil {
		e.currentList.Remove(e.element)
	}
	if e.currentList = to; to != nil {
		e.element = to.PushBack(e)
	}
}

func front(l *list.List) (e *cacheEntry) {
	if l.Len() > 0 {
		e, _ = l.Front().Value.(*cacheEntry)
	}
	return e
}
