package position_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/position"
)

// world is one consumer of one queue, its proxy, and its broker group. A walk takes random steps in it.
type world struct {
	broker
	consumer
	conn, closed *connection
	left         *connection // the consumer has moved from it to another proxy, and may return
	connections  uint64

	t     *testing.T
	seed  uint64
	rand  *rand.Rand
	now   time.Time
	story []func() string
}

func (w *world) chance(oneIn int) bool { return w.rand.IntN(oneIn) == 0 }

func (w *world) note(format string, args ...any) {
	w.story = append(w.story, func() string { return fmt.Sprintf(format, args...) })
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.story[max(0, len(w.story)-60):] {
		w.t.Log(line())
	}
	w.t.Fatalf("seed %d: %s", w.seed, fmt.Sprintf(format, args...))
}

// checkOffset holds after every step: no commit, however old, has undone a reset or passed over a new message.
func (w *world) checkOffset() {
	if w.broadcasts {
		return
	}
	if w.group.Offset < w.floor {
		w.fail("the group's offset %d is back below the reset to %d", w.group.Offset, w.floor)
	}
	for offset, m := range w.log[:w.group.Offset] {
		// A consumer that keeps its cache after a correction may commit a message that it has been given and not finished.
		if !m.given || w.kind == position.Push && !m.finished {
			w.fail("the group's offset %d has passed the message %d, which is owed", w.group.Offset, offset)
		}
	}
}

// checkDelivery holds for every read: once the proxy knows of a reset, the consumer gets nothing below it.
func (w *world) checkDelivery(offset int64) {
	if offset < w.floor && !w.conn.unannounced {
		w.fail("the message %d is delivered after the reset to %d", offset, w.floor)
	}
}

// checkRewind holds for every rewind: it goes back no further than a truncation can have changed the queue.
func (w *world) checkRewind(to int64) {
	if w.boundsRewinds() && (len(w.chain) == 0 || to < w.chain[0].LogOffset) {
		w.fail("the consumer is rewound to %d after the truncations %v", to, w.chain)
	}
}

// boundsRewinds reports whether only truncations can have made the consumer's offset wrong.
func (w *world) boundsRewinds() bool {
	return !w.hasDeposed && !w.hasUnknownLog && w.group.ResetEpoch == 0
}

// settle lets the consumer work without faults until it has nothing left to do. Every message must then have come.
func (w *world) settle() {
	w.note("settles")
	if w.standIn != nil {
		w.handOver()
	}
	w.heartbeat()
	for range 100 {
		w.announce()
		w.takeQueue()
		w.pull()
		w.finishCheck(w.conn)
		w.servePull()
		w.report(w.conn)
		for len(w.held) > 0 {
			w.finish()
		}
		w.sendCommit()
		w.finishCheck(w.conn)
		w.stepCommit(w.conn)
		w.stepCommit(w.conn)
		w.checkOffset()
		if w.conn.holdsPull && w.conn.position.State() == position.Accepted && !w.conn.unannounced {
			w.checkNothingIsOwed()
			return
		}
	}
	w.fail("the consumer does not come to rest: %v", w.conn.position.State())
}

func (w *world) checkNothingIsOwed() {
	if w.next != w.end() {
		w.fail("the consumer waits at %d, and the queue ends at %d", w.next, w.end())
	}
	for offset, m := range w.log {
		if !m.given || w.kind == position.Push && !m.finished {
			w.fail("the message %d was skipped", offset)
		}
	}
}

// step is something that can happen, with how often it does.
type step struct {
	weight int
	do     func(*world)
}

// ordinarySteps lose no message and reset no offset.
var ordinarySteps = []step{
	{10, (*world).put},
	{12, (*world).pull},
	{12, (*world).servePull},
	{12, (*world).finish},
	{6, (*world).sendCommit},
	{4, (*world).takeQueue},
	{4, (*world).heartbeat},
	{4, (*world).announce},
	{3, (*world).sendNotice},
	{24, func(w *world) { w.stepCheck(w.conn) }},
	{8, func(w *world) { w.stepCommit(w.conn) }},
	{3, func(w *world) { w.stepCheck(w.closed) }},
	{2, func(w *world) { w.stepCommit(w.closed) }},
	{6, func(w *world) { w.report(w.conn); w.report(w.left) }},
	{2, (*world).reconnect},
	{1, (*world).restart},
	{1, (*world).handOver},
}

var (
	resetSteps      = []step{{2, (*world).reset}, {1, (*world).seek}}
	truncationSteps = []step{{2, (*world).truncate}, {1, (*world).loseMaster}, {1, (*world).stayAway}}
	moveSteps       = []step{
		{6, (*world).move},
		{8, func(w *world) { w.stepCheck(w.left) }},
		{3, func(w *world) { w.stepCommit(w.left) }},
	}
)

// consumers are the kinds of consumers that walk.
var consumers = map[string]consumer{
	"push":                   {kind: position.Push},
	"broadcasting":           {kind: position.Push, broadcasts: true},
	"renamed":                {kind: position.Push, broadcasts: true, renames: true},
	"lite pull, own offsets": {kind: position.MaySeek, keepsOffsets: true},
	"plain, own offsets":     {kind: position.Plain, keepsOffsets: true},
	"lite pull":              {kind: position.MaySeek},
	"plain":                  {kind: position.Plain},
}

// walk takes random steps, and then lets the consumer settle.
func walk(t *testing.T, seed uint64, c consumer, steps []step) *world {
	t.Helper()
	w := &world{consumer: c, t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), now: start}
	w.id, w.conn, w.closed, w.left = "client", w.connect(), w.connect(), w.connect()
	w.reaches, w.followed = map[string]position.DeliveredRange{}, map[string]uint64{}
	w.movedTo, w.readers = position.NoOffset, map[string]position.BroadcasterState{}
	if c.broadcasts {
		w.group.Offset = position.NoOffset
	}
	var choices []func(*world)
	for _, s := range steps {
		choices = append(choices, slices.Repeat([]func(*world){s.do}, s.weight)...)
	}
	for range 300 {
		w.now = w.now.Add(time.Duration(w.rand.IntN(1000)) * time.Millisecond)
		choices[w.rand.IntN(len(choices))](w)
		w.checkOffset()
	}
	w.settle()
	return w
}

// walks has each kind of consumer walk with many seeds, and calls after with each world. Every walk checks the group's
// offset, each delivery, and at its end that nothing was skipped.
func walks(t *testing.T, steps []step, after func(*world)) {
	t.Helper()
	seeds := uint64(600)
	if testing.Short() {
		seeds = 50
	}
	for _, name := range slices.Sorted(maps.Keys(consumers)) {
		t.Run(name, func(t *testing.T) {
			for seed := range seeds {
				after(walk(t, seed, consumers[name], steps))
			}
		})
	}
}

func TestAResetTakesEffectAndNoOldCommitUndoesIt(t *testing.T) {
	walks(t, slices.Concat(ordinarySteps, resetSteps), func(*world) {})
}

func TestNothingIsSkippedAfterATruncation(t *testing.T) {
	walks(t, slices.Concat(ordinarySteps, truncationSteps), func(*world) {})
}

func TestAConsumerThatHasPassedItsOldPlaceRepeatsNothing(t *testing.T) {
	walks(t, slices.Concat(ordinarySteps, resetSteps, truncationSteps), func(w *world) {
		for longest := w.longest; len(w.log) <= longest; {
			w.put()
		}
		w.settle()
		orders := w.orders
		for _, leave := range []func(){w.reconnect, w.restart, w.handOver, w.restart, w.stayAway} {
			leave()
			w.put()
			if w.settle(); w.orders > orders {
				w.fail("the consumer gets a further order")
			}
		}
	})
}

func TestNothingIsSkippedWhileAConsumerMovesBetweenProxies(t *testing.T) {
	walks(t, slices.Concat(ordinarySteps, resetSteps, truncationSteps, moveSteps), func(*world) {})
}

func TestNoOrderWithoutAResetOrATruncation(t *testing.T) {
	walks(t, ordinarySteps, func(w *world) {
		if w.orders > 0 && w.group.ResetEpoch == 0 { // a late commit of a pull consumer can be a reset
			w.fail("the consumer got %d orders", w.orders)
		}
	})
}
