package position_test

import (
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/position"
)

// This file models a consumer that reads at a deposed master, and returns to its connection at the winner.

// routeTime is how long a client keeps a route, and how long it waits for the answer to a pull.
const routeTime = 30 * time.Second

// forcePromotion is a truncation after which the old master goes on serving.
func (w *world) forcePromotion() {
	if !w.hasDeposed {
		w.truncate()
		w.hasDeposed = true
	}
}

// abandonPull lets the proxy answer a pull that the client has given up.
func (w *world) abandonPull() {
	w.pull()
	w.finishCheck(w.conn)
	if w.conn.position.State() == position.Accepted && w.conn.checkedBy == w.session && w.next < w.end() {
		next := min(w.next+1+w.rand.Int64N(3), w.end())
		w.note("misses the messages up to %d", next-1)
		w.conn.position.ObservePullAnswer(next)
		for _, m := range w.log[w.next:next] {
			m.fetched = true
		}
	}
}

// visitDeposedMaster lets the consumer read messages that the winner does not have.
func (w *world) visitDeposedMaster() {
	// See Limits: the application of a plain consumer may go anywhere after a correction.
	state := w.conn.position.State()
	mayChoose := w.kind == position.Plain && state != position.Accepted && state != position.Unchecked
	if !w.hasDeposed || !w.hasQueue || w.next < w.truncatedEnd || mayChoose { // below that end, both logs agree
		return
	}
	// See Limits: a consumer that may only be slow is sent back once for an offset that fits its connection.
	mayBeSlow := w.broadcasts || w.kind == position.Plain
	if w.sendCommit(); w.chance(2) && (!mayBeSlow || !w.conn.hasBeenLeft) {
		w.abandonPull()
	}
	w.conn.holdsPull, w.conn.hasBeenLeft = false, true
	for range 1 + w.rand.IntN(4) {
		w.held = append(w.held, delivery{&message{}, w.next, 0, w.orders})
		w.next++
		w.put()
	}
	for _, m := range w.log[:min(w.next, w.end())] {
		m.shadowed = m.fetched && !slices.ContainsFunc(w.held, func(d delivery) bool { return d.message == m })
	}
	for range w.rand.IntN(len(w.held) + 1) {
		w.finish()
	}
	w.now = w.now.Add(routeTime)
	w.note("returns from the deposed master at %d, with %d stored", w.next, w.stored)
}

// waiveShadowed follows Limits: on a new connection, an offset within the delivered range looks like an ordinary
// restart.
func (w *world) waiveShadowed(c position.Report) {
	if c.Validated.Known || w.kind == position.Push && !w.broadcasts {
		return
	}
	for _, m := range w.log {
		m.given, m.finished = m.given || m.shadowed, m.finished || m.shadowed
	}
}

func TestNothingIsSkippedAfterAVisitToADeposedMaster(t *testing.T) {
	steps := []step{{1, (*world).forcePromotion}, {2, (*world).visitDeposedMaster}}
	walks(t, slices.Concat(ordinarySteps, steps), func(*world) {})
}

func TestPausesAndMovesBringNoOrderWithOneMaster(t *testing.T) {
	pause := []step{{3, func(w *world) { w.now, w.conn.holdsPull = w.now.Add(routeTime), false }}}
	walks(t, slices.Concat(ordinarySteps, moveSteps, pause), func(w *world) {
		if w.orders > 0 && w.group.ResetEpoch == 0 {
			w.fail("the consumer got %d orders", w.orders)
		}
	})
}
