package main

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// lifeOfCluster is how long a cluster suffers random faults before its history is checked, at most.
	lifeOfCluster = 150 * time.Second
	// longestPause bounds the time without a master under random faults.
	longestPause = 10 * time.Second
	// electionEvery is how often the master has to change for a run to count: 50 times in 10 minutes.
	electionEvery = 12 * time.Second
)

// blow is a random fault. Its target is a role at the time when it begins.
type blow struct {
	harm      harm
	role      int
	at, lasts time.Duration
}

// newBlows returns faults that overlap: one of the master, mostly long enough for an election, and up to one less than
// there are nodes of any role.
func newBlows(r *rand.Rand, copies int) []blow {
	harms := []harm{crashed, dead, dead, frozen, frozen, isolated, rejected, mute, deaf, noCallsOut, noCallsIn, masterless}
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	first := blow{harm: harms[r.IntN(len(harms))], at: upTo(timeout / 2), lasts: upTo(3 * timeout)}
	if r.IntN(4) > 0 {
		first.lasts = 3*timeout - first.lasts/2
	}
	blows := []blow{first}
	for range r.IntN(copies) {
		at := upTo(2 * timeout)
		blows = append(blows, blow{harms[r.IntN(len(harms))], r.IntN(copies), at, upTo(3*timeout - at)})
	}
	return blows
}

// strike carries faults out. One whose target is under another fault is left out.
func (t *trial) strike(blows []blow) {
	type event struct {
		at time.Duration
		do func()
	}
	var events []event
	for _, b := range blows {
		heal := func() {}
		events = append(events, event{b.at, func() {
			if id := t.role(b.role); !t.hit[id] {
				heal = t.inflict(b.harm, id)
			}
		}}, event{b.at + b.lasts, func() { heal() }})
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	began := time.Now()
	for _, e := range events {
		t.wait(e.at - time.Since(began))
		e.do()
	}
}

// randomScenes returns the lives of clusters of one size that together last d.
func randomScenes(seed uint64, copies int, d time.Duration) (scenes []scene) {
	lives := (d + lifeOfCluster - 1) / lifeOfCluster
	for life := range int(lives) {
		s := scene{name: fmt.Sprintf("random-%d", life+1), settings: settings{copies: copies, configSync: true}}
		s.logSize = 24 << 20 // more than a life puts
		if life%2 == 1 {
			s.flush = "SYNC_FLUSH"
		}
		s.play = func(t *trial) {
			r := rand.New(rand.NewPCG(seed, uint64(life*10+copies)))
			t.awaitGroup()
			for began := time.Now(); time.Since(began) < d/lives && t.ctx.Err() == nil; {
				t.measure(bounds{changes: math.MaxInt16, pause: longestPause}, func() { t.strike(newBlows(r, copies)) })
			}
			t.awaitGroup()
		}
		scenes = append(scenes, s)
	}
	return scenes
}
