package route

import (
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

const (
	// homeCacheTime is how long the broker group that was found for a lite topic (its home) is used without another
	// search.
	homeCacheTime = 10 * time.Second
	// maxCachedHomes bounds the cache, which is emptied when it is full.
	maxCachedHomes = 100_000
	// clockMargin allows for the difference between the clocks of a proxy and a storage, and for a send under way.
	clockMargin = 20 * time.Second
)

// homeCache remembers which broker group has a lite topic. Its methods may be called concurrently.
type homeCache struct {
	mu    sync.RWMutex
	homes map[homeKey]cachedHome
}

// homeKey has the hashes of the two names, so that the cache keeps no request alive.
type homeKey struct{ parent, name uint64 }

type cachedHome struct {
	broker  *Broker
	foundAt time.Time
}

func homeKeyOf(parent, name string) homeKey {
	return homeKey{xxhash.Sum64String(parent), xxhash.Sum64String(name)}
}

// get returns the cached broker group of a lite topic, or nil.
func (c *homeCache) get(parent, name string, now time.Time) *Broker {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if home := c.homes[homeKeyOf(parent, name)]; now.Sub(home.foundAt) < homeCacheTime {
		return home.broker
	}
	return nil
}

func (c *homeCache) put(parent, name string, home *Broker, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.homes == nil || len(c.homes) >= maxCachedHomes {
		c.homes = map[homeKey]cachedHome{}
	}
	c.homes[homeKeyOf(parent, name)] = cachedHome{home, now}
}

func (c *homeCache) forget(parent, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.homes, homeKeyOf(parent, name))
}

// mayCacheHome reports whether a home may be cached. It may not if the lite topic could expire meanwhile and begin
// again elsewhere, or if another proxy may still be sending to another part. An expiry of 0 is none.
func mayCacheHome(home *litehome.LiteQueue, candidates []litehome.Candidate, expiry time.Duration, now time.Time) bool {
	const span = homeCacheTime + clockMargin
	idle := func(p *litehome.LiteQueue) time.Duration { return now.Sub(time.UnixMilli(p.LastStoredAt)) }
	isBusy := func(c litehome.Candidate) bool { return c.Queue != nil && c.Queue != home && idle(c.Queue) < span }
	return (expiry == 0 || idle(home)+span < expiry) && !slices.ContainsFunc(candidates, isBusy)
}
