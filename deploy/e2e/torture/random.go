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
	// electionEvery is how often the master of a layout has to change for a run to count: two layouts have 50 elections
	// in 10 minutes.
	electionEvery = 24 * time.Second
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

// target returns the group and the node that have a role. The roles beyond a pair are its witness, or the other pair.
func (t *trial) target(role int) (*trial, int) {
	switch {
	case role < t.copies:
		return t, t.role(role)
	case t.neighbour != nil:
		return t.neighbour, t.neighbour.role(role)
	}
	return t, witnessID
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
			if g, id := t.target(b.role); !g.hit[id] {
				heal = g.inflict(b.harm, id)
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

// streams give each layout its own random numbers from one seed.
var streams = map[layout]uint64{three: 3, five: 5, witnessed: 2, mutual: 4}

// randomScenes returns the lives of clusters of one layout that together last d.
func randomScenes(seed uint64, y layout, d time.Duration) (scenes []scene) {
	lives := (d + lifeOfCluster - 1) / lifeOfCluster
	for life := range int(lives) {
		s := scene{name: fmt.Sprintf("random-%d", life+1), layout: y, settings: settings{configSync: true}}
		s.logSize = 24 << 20 // more than a life puts
		if life%2 == 1 {
			s.flush = "SYNC_FLUSH"
		}
		s.play = func(t *trial) {
			r := rand.New(rand.NewPCG(seed, streams[y]+uint64(life*10)))
			t.awaitGroup()
			for began := time.Now(); time.Since(began) < d/lives && t.ctx.Err() == nil; {
				first := t
				if t.neighbour != nil && r.IntN(2) == 0 {
					first = t.neighbour
				}
				if t.witness != nil { // else the master would often be alone, and could not be replaced
					t.awaitGroup()
				}
				b := bounds{changes: math.MaxInt16, pause: longestPause, both: true}
				t.measure(b, func() { first.strike(newBlows(r, y.targets())) })
			}
			t.awaitGroup()
		}
		scenes = append(scenes, s)
	}
	return scenes
}
