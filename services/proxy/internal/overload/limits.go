package overload

import (
	"sync/atomic"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/atomictime"
)

// Limit is a bound at which the proxy slows or refuses its clients.
type Limit int

// The limits of a proxy.
const (
	LimitWaiting Limit = iota
	LimitReceives
	LimitAnswers
	// LimitStalls is reached once for each connection that is ended.
	LimitStalls
	LimitRequests
	// LimitProcessor and LimitSendMemory are reached once for each send that they refuse.
	LimitProcessor
	LimitSendMemory
	limitCount
)

// ReportedFor is how long a limit is reported after it was last reached. A slowed client is back sooner.
const ReportedFor = 15 * time.Second

func (l Limit) report() *clusterv1.Limit {
	const moreMemory = "add proxies, or raise their memory limit"
	texts := [limitCount][2]string{
		LimitWaiting: {
			"the proxy has no memory for further pulls and receives that wait, so their consumers pause",
			moreMemory,
		},
		LimitReceives: {
			"receives wait for more subscriptions than maxReceives, so some get their messages late",
			"add proxies, or raise maxReceives",
		},
		LimitAnswers: {
			"answers that consumers have not read yet hold the proxy's memory for answers, so large messages wait",
			"check the links to the consumers; " + moreMemory,
		},
		LimitStalls: {
			"the proxy has closed connections whose clients read nothing, as their answers held its memory",
			"look for frozen or unreachable consumers; the proxy's log names an address",
		},
		LimitRequests: {"classic clients hold the memory of the proxy, so it refuses requests", moreMemory},
		LimitProcessor: {
			"the proxy gets more sends than it can carry out in time, and refuses some: its processor is the limit",
			"give it more CPU, or add proxies",
		},
		LimitSendMemory: {"the sends under way hold the memory of the proxy, so it refuses some", moreMemory},
	}[l]
	return &clusterv1.Limit{Problem: texts[0], Remedy: texts[1], RefusesSends: l >= LimitProcessor}
}

// Limits knows which limits were reached lately. The zero value is ready.
type Limits struct {
	reachedAt [limitCount]atomictime.Time
	reached   [limitCount]atomic.Int64
}

// Reach notes that a client was slowed or refused at a limit.
func (ls *Limits) Reach(l Limit) {
	ls.reachedAt[l].Store(time.Now())
	ls.reached[l].Add(1)
}

// Count returns how often a limit was reached.
func (ls *Limits) Count(l Limit) int64 { return ls.reached[l].Load() }

// Report describes the limits that were reached lately.
func (ls *Limits) Report() (all []*clusterv1.Limit) {
	for l := range limitCount {
		if time.Since(ls.reachedAt[l].Load()) < ReportedFor {
			all = append(all, l.report())
		}
	}
	return all
}
