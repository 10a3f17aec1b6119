package core

import (
	"sync/atomic"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// Budget is memory that its users count themselves, bytes.
type Budget struct {
	most int64
	used atomic.Int64
}

// Take reports whether n more bytes may be held.
func (b *Budget) Take(n int64) bool { return b.takeUpTo(n, b.most) }

func (b *Budget) takeUpTo(n, most int64) bool {
	if b.used.Add(n) > most {
		b.used.Add(-n)
		return false
	}
	return true
}

// Give returns bytes that were taken.
func (b *Budget) Give(n int64) { b.used.Add(-n) }

// Most returns the size of the budget.
func (b *Budget) Most() int64 { return b.most }

// withReserve returns an eighth more than Most.
func (b *Budget) withReserve() int64 { return b.most + b.most/8 }

// Limit is a bound at which the proxy slows or refuses its clients.
type Limit int

// The limits of a proxy.
const (
	LimitWaiting Limit = iota
	LimitReceives
	LimitSlowConsumers
	LimitRequests
	// LimitProcessor and LimitSendMemory are reached once for each send that they refuse.
	LimitProcessor
	LimitSendMemory
	limitCount
)

// reportedFor is how long a limit is reported after it was last reached. A slowed client is back sooner.
const reportedFor = 15 * time.Second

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
		LimitSlowConsumers: {"slow consumers hold the memory of the proxy, so it refuses receives", moreMemory},
		LimitRequests:      {"classic clients hold the memory of the proxy, so it refuses requests", moreMemory},
		LimitProcessor: {
			"the proxy gets more sends than it can carry out in time, and refuses some: its processor is the limit",
			"give it more CPU, or add proxies",
		},
		LimitSendMemory: {"the sends under way hold the memory of the proxy, so it refuses some", moreMemory},
	}[l]
	return &clusterv1.Limit{Problem: texts[0], Remedy: texts[1]}
}

// Limits knows which limits were reached lately. The zero value is ready.
type Limits struct {
	reachedAt [limitCount]atomic.Int64 // Unix ns
	reached   [limitCount]atomic.Int64
}

// Reach notes that a client was slowed or refused at a limit.
func (ls *Limits) Reach(l Limit) {
	ls.reachedAt[l].Store(time.Now().UnixNano())
	ls.reached[l].Add(1)
}

// Report describes the limits that were reached lately.
func (ls *Limits) Report() (all []*clusterv1.Limit) {
	for l := range limitCount {
		if time.Since(time.Unix(0, ls.reachedAt[l].Load())) < reportedFor {
			all = append(all, l.report())
		}
	}
	return all
}
