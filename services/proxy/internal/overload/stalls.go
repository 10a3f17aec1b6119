package overload

import (
	"log/slog"
	"slices"
	"time"
)

const (
	// inspectEvery is the pause between two looks at the clients that have unwritten answers.
	inspectEvery = 500 * time.Millisecond
	// slowFor is how long a client counts as slow after its answers were unwritten for a whole such pause.
	slowFor = time.Minute
	// stallTime is how long a client must have taken no byte to count as standing still.
	stallTime = 2 * time.Second
	// longWait is the time in a queue from which `tandemctl status` reports the budget.
	longWait = 2 * time.Second
)

func (a *Answers) watch(s *Share) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.isWatched.Swap(true) {
		return
	}
	a.watched[s], s.movedAt = struct{}{}, time.Now()
	if a.inspection == nil {
		a.inspection = time.AfterFunc(inspectEvery, a.inspect)
	}
}

// inspect ends the connections that hold the memory without using it.
func (a *Answers) inspect() {
	ended := a.chooseConnectionsToEnd(time.Now())
	for _, s := range ended {
		a.limits.Reach(LimitStalls)
		go s.outlet.Abort()
	}
	if len(ended) > 0 {
		a.log.Warn("connections are closed whose clients read nothing, as their answers hold the memory; "+
			"their messages come again", slog.Int("connections", len(ended)), slog.String("peer", ended[0].outlet.String()))
	}
}

// chooseConnectionsToEnd returns none unless memory is short, and the clients that stand still hold more than half of
// it. It then chooses the clients that have stood still for longest, until the others hold no more than half.
func (a *Answers) chooseConnectionsToEnd(now time.Time) []*Share {
	a.mu.Lock()
	defer a.mu.Unlock()
	var stalled []*Share
	var held int64
	for s := range a.watched {
		if s.standsStill(now) {
			stalled, held = append(stalled, s), held+s.unwritten.Load()
		}
	}
	if len(a.watched) == 0 {
		a.inspection = nil
	} else {
		a.inspection.Reset(inspectEvery)
	}
	if c := a.nextClaim(); c != nil && now.Sub(c.queuedAt) >= longWait {
		a.limits.Reach(LimitAnswers)
	}
	count := 0
	if a.isShort.Load() || a.freeForLarge() < a.forLarge()/8 {
		slices.SortFunc(stalled, func(x, y *Share) int { return x.movedAt.Compare(y.movedAt) })
		for ; count < len(stalled) && held > a.forLarge()/2; count++ {
			held -= stalled[count].unwritten.Load()
		}
	}
	a.newestFirst = count > 0
	return stalled[:count]
}

// standsStill looks at a watched client, and forgets one that has nothing to read. It needs Answers.mu.
func (s *Share) standsStill(now time.Time) bool {
	s.isWatched.Store(false) // This comes first, so that an answer that is queued just now has the client watched again.
	if s.unwritten.Load() == 0 {
		delete(s.answers.watched, s)
		return false
	}
	s.isWatched.Store(true)
	progress := s.outlet.Progress()
	if s.wasEmpty.Swap(false) {
		s.progress, s.movedAt = progress, now
		return false
	}
	if s.slowAt = now; progress != s.progress {
		s.progress, s.movedAt = progress, now
	}
	return now.Sub(s.movedAt) >= stallTime
}
