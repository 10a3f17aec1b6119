package route

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

func TestTheCacheOfHomesIsBoundedInSizeAndTime(t *testing.T) {
	var cache homeCache
	home, now := &Broker{}, time.Now()
	for i := range maxCachedHomes {
		cache.put("chat", strconv.Itoa(i), home, now)
	}
	cache.put("chat", "last", home, now)
	if len(cache.homes) > maxCachedHomes || cache.get("chat", "last", now) != home {
		t.Errorf("the cache has %d homes, or lacks the last one", len(cache.homes))
	}
	if cache.get("other", "last", now) != nil || cache.get("chat", "last", now.Add(homeCacheTime)) != nil {
		t.Error("a home is returned for another parent, or after its time")
	}
}

func TestAHomeThatMayChangeIsNotCached(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		idle, otherIdle, expiry time.Duration
		want                    bool
	}{
		"no expiry":              {time.Minute, time.Hour, 0, true},
		"a distant expiry":       {time.Second, time.Hour, time.Minute, true},
		"a near expiry":          {time.Minute - homeCacheTime, time.Hour, time.Minute, false},
		"another part is in use": {0, homeCacheTime, 0, false},
	} {
		home := &litehome.LiteQueue{LastStoredAt: now.Add(-c.idle).UnixMilli()}
		other := &litehome.LiteQueue{LastStoredAt: now.Add(-c.otherIdle).UnixMilli()}
		if got := mayCacheHome(home, []litehome.Candidate{{Queue: home}, {Queue: other}, {}}, c.expiry, now); got != c.want {
			t.Errorf("%s: isLasting returns %v", name, got)
		}
	}
}
