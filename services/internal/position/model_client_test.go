package position_test

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/position"
)

// This file models a consumer as RocketMQ's Java clients behave.

// consumer is the client. It knows only offsets; the messages and their rounds are for the account.
type consumer struct {
	kind         position.ConsumerKind
	broadcasts   bool
	renames      bool // it gets a new client id at each start
	keepsOffsets bool // its application stores the offset, and never commits

	id       string
	received int64 // messages, with repeats
	hasQueue bool
	next     int64 // where it pulls
	stored   int64 // what it commits
	held     []delivery
	// movedTo is where a push consumer goes on when it has waited after a correction to move; NoOffset: it does not wait.
	movedTo int64
	orders  int // the resets that the consumer has followed
	// storedIsOld says that a pull consumer has been moved, and has finished no message at its new place yet.
	storedIsOld bool
}

type delivery struct {
	*message
	offset int64
	round  int
	orders int // that the consumer had followed before
}

// client returns what a request shows of the consumer. guess is its kind as far as the request alone shows it.
func (w *world) client(guess position.ConsumerKind) position.Client {
	if !w.conn.named {
		return position.Client{Kind: guess, IsNewcomer: w.session%2 == 0}
	}
	c := position.Client{Kind: guess, IsOnlyMember: true}
	if w.kind == position.Push {
		c.Kind = position.Push
	}
	if w.broadcasts {
		c.BroadcasterID = w.id
	}
	return c
}

func (w *world) heartbeat() { w.conn.named = true }

// reconnect closes the connection. The proxy may still save the commit that it has from it.
func (w *world) reconnect() {
	if w.storedIsOld { // see Limits
		return
	}
	w.note("connects anew")
	if w.conn.position.HasPendingCommit() {
		w.closed = w.conn
	}
	w.hangUp(w.conn)
	w.conn = w.connect()
}

// move takes a push consumer to the other one of two proxies. Both connections stay open.
func (w *world) move() {
	if w.kind == position.Push && !w.conn.holdsPull {
		w.note("moves to the other proxy")
		w.conn, w.left = w.left, w.conn
	}
}

// restart loses all that the consumer has in memory. A broadcasting one has its offset in a file.
func (w *world) restart() {
	w.note("restarts")
	w.hangUp(w.left)
	w.storedIsOld, w.left = false, w.connect()
	w.reconnect()
	w.conn.named = w.broadcasts && w.stored > w.next // a client that starts sends its heartbeat first
	if w.movedTo != position.NoOffset && w.broadcasts {
		w.stored = w.movedTo
	}
	if w.broadcasts && w.hasFollowed(w.follower) { // it may not have finished what it held at the reset
		w.floor = min(w.floor, w.stored)
	}
	if w.renames {
		w.id += "'"
	}
	w.hasQueue, w.held, w.movedTo = false, nil, position.NoOffset
}

// stayAway stops the consumer for longer than MaxAbsence.
func (w *world) stayAway() {
	w.restart()
	w.note("stays away")
	w.now = w.now.Add(position.MaxAbsence)
}

// takeQueue begins to work on the queue, as a rebalance does.
func (w *world) takeQueue() {
	if w.hasQueue {
		return
	}
	if w.movedTo != position.NoOffset {
		w.stored = w.movedTo
		w.sendCommit()
	}
	if !w.broadcasts && !w.keepsOffsets {
		w.stored = w.query()
	}
	w.hasQueue, w.next, w.movedTo = true, w.stored, position.NoOffset
	w.note("takes the queue at %d", w.next)
}

// query asks for the group's offset.
func (w *world) query() int64 {
	a := w.describe()
	w.conn.queried = true
	w.note("queries: %d", a.GroupOffset)
	w.event(w.conn, "query", func(p *position.Position) { p.ObserveOffsetQuery(a, a.GroupOffset, w.now) })
	return a.GroupOffset
}

// pull sends a pull. One that is held may have timed out.
func (w *world) pull() {
	if !w.hasQueue {
		return
	}
	c := w.conn
	w.note("pulls at %d, with %d stored", w.next, w.stored)
	w.event(c, "pull", func(p *position.Position) {
		p.ObservePull(w.client(w.kind), w.next, c.lookup, w.now)
		if w.kind == position.Push && !w.broadcasts && w.stored > 0 {
			p.ObserveCommitInPull(w.stored)
		}
	})
	c.holdsPull, c.lookup = true, position.OffsetLookup{}
}

// sendCommit sends request 15. A consumer that waits after a correction to move still commits its old offset.
func (w *world) sendCommit() {
	if w.broadcasts || w.keepsOffsets || !w.hasQueue && w.movedTo == position.NoOffset {
		return
	}
	w.note("commits %d", w.stored)
	w.event(w.conn, "commit", func(p *position.Position) { p.ObserveCommit(w.client(position.MaySeek), w.stored, w.now) })
}

// receive takes the messages up to an offset.
func (w *world) receive(end int64) {
	w.note("receives %d to %d", w.next, end-1)
	w.checkDelivery(w.next)
	w.received += end - w.next
	for ; w.next < end; w.next++ {
		m := w.log[w.next]
		m.given, m.everGiven, m.fetched = true, true, true
		w.held = append(w.held, delivery{m, w.next, m.round, w.orders})
	}
}

// finish consumes one message: a push consumer takes any that it holds, the others the oldest.
func (w *world) finish() {
	if len(w.held) == 0 {
		return
	}
	i := 0
	if w.kind == position.Push {
		i = w.rand.IntN(len(w.held))
	}
	d := w.held[i]
	w.held = slices.Delete(w.held, i, i+1)
	d.finished = d.finished || d.round == d.message.round
	before := w.stored
	w.stored = d.offset + 1
	w.storedIsOld = w.storedIsOld && d.orders < w.orders
	if w.kind == position.Push {
		w.stored = w.next
		for _, other := range w.held {
			w.stored = min(w.stored, other.offset)
		}
	}
	if w.broadcasts { // a rewind does not lower the offset in its file
		w.stored = max(w.stored, before)
	}
}

// obeyMove follows a correction to move. A push consumer drops the queue and takes it up later. The others go on at
// once, and still consume and commit what they have cached.
func (w *world) obeyMove(to int64) {
	w.note("is moved to %d", to)
	if (w.keepsOffsets || w.broadcasts) && w.group.ResetEpoch == 0 {
		w.fail("the consumer is moved to an offset that it does not use")
	}
	w.orders++
	if w.kind != position.Push {
		w.goOnAt(to)
		return
	}
	w.hasQueue, w.held, w.movedTo, w.conn.holdsPull = false, nil, to, false
}

func (w *world) obeyRewind(to int64) {
	w.note("is rewound to %d", to)
	w.orders++
	w.checkRewind(to)
	w.next, w.floor = to, min(w.floor, to)
	if w.kind != position.Push {
		w.goOnAt(to)
	}
}

// continueAt lets a pull consumer follow a correction. An application with its own offsets stores the new one at once.
func (w *world) goOnAt(offset int64) {
	w.next, w.storedIsOld = offset, !w.keepsOffsets
	for w.keepsOffsets && len(w.held) > 0 {
		w.finish()
	}
	if w.keepsOffsets {
		w.stored = offset
	}
}

// seek lets the application of a lite pull consumer choose an offset. What lies below it is no longer owed.
func (w *world) seek() {
	if w.kind != position.MaySeek || !w.hasQueue {
		return
	}
	to := w.rand.Int64N(w.end() + 1)
	w.note("seeks to %d", to)
	for _, m := range w.log[:to] {
		m.given, m.finished = true, true
	}
	w.next, w.stored, w.held, w.storedIsOld, w.floor = to, to, nil, false, 0
	w.conn.lookup.ObserveMinOffset()
	w.pull()
	w.finishCheck(w.conn)
}
