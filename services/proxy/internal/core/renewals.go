package core

import (
	"sync"
	"time"
)

// A new receive polls the coordinator before it lines up, as it may repeat an attempt whose messages were lost on their
// way. For idle consumers these polls would be most of the proxy's work. A receive that follows an empty answer at once
// repeats no such attempt, and the receives in front of its line would have got any new messages. So it does not poll.

// renewedWithin is the pause after which the Java client repeats an attempt that has failed, maybe at another proxy.
const renewedWithin = time.Second

type renewalKey struct {
	lineKey
	queue int32 // 0 for receives without an attempt id, which can stand in for each other
}

type emptyAnswers struct {
	count int
	first time.Time
}

// renewals holds the receives that have lately ended without messages. The zero value is ready, and its methods may be
// called concurrently.
type renewals struct {
	mu    sync.Mutex
	due   map[renewalKey]emptyAnswers
	swept time.Time
}

// expect notes an empty answer.
func (rs *renewals) expect(key renewalKey, now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if now.Sub(rs.swept) >= renewedWithin {
		fresh := map[renewalKey]emptyAnswers{}
		for key, e := range rs.due {
			if now.Sub(e.first) < renewedWithin {
				fresh[key] = e
			}
		}
		rs.due, rs.swept = fresh, now
	}
	e := rs.due[key]
	if now.Sub(e.first) >= renewedWithin {
		e = emptyAnswers{first: now}
	}
	e.count++
	rs.due[key] = e
}

// take reports whether a receive follows an empty answer that no other receive has followed.
func (rs *renewals) take(key renewalKey, now time.Time) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	e, found := rs.due[key]
	if e.count--; e.count > 0 {
		rs.due[key] = e
	} else {
		delete(rs.due, key)
	}
	return found && now.Sub(e.first) < renewedWithin
}
