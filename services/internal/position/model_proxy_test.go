package position_test

import (
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file models the proxy. Checks and commits take several steps, so anything can happen while they are under way.

// connection is the consumer's connection to a proxy.
type connection struct {
	position    position.Position
	visitor     position.ConnectionID
	isClosed    bool
	used        bool // the client has sent a request for the queue; the proxy has no position before that
	queried     bool // the client has asked for the group's offset
	named       bool // the client has sent a heartbeat
	unannounced bool // the proxy has yet to learn of a reset or of another coordinator
	lookup      position.OffsetLookup
	holdsPull   bool
	hasBeenLeft bool // for a deposed master

	check     *check  // under way
	commit    *commit // under way
	checkedBy int     // the session of the last check
}

type check struct {
	report  position.Report
	checkID position.CheckID
	answer  *position.CheckAnswer // nil: the coordinator has not got the position report yet
	session int
}

type commit struct {
	position.Commit
	session int
}

// event gives an event to a position, and notes its transition.
func (w *world) event(c *connection, name string, f func(*position.Position)) {
	c.used = c.used || name != "invalidate"
	from := c.position.State()
	f(&c.position)
	if to := c.position.State(); to != from {
		w.note("%v, %s: %v", from, name, to)
	}
}

func (w *world) announce() {
	for _, c := range []*connection{w.conn, w.left} {
		if c.unannounced {
			c.unannounced = false
			w.event(c, "invalidate", (*position.Position).Invalidate)
		}
	}
}

// stepCheck takes the next step of a check: the position report, the verdict, or the answer.
func (w *world) stepCheck(c *connection) {
	switch k := c.check; {
	case k == nil:
		if c.used && c.position.NeedsCheck() {
			c.check = &check{}
			c.check.report, c.check.checkID = c.position.Report()
			c.check.report.Conn = c.position.Connection(c.visitor, !c.isClosed, w.now)
		}
	case k.answer == nil:
		k.answer, k.session = new(w.judge(k.report)), w.session
	default:
		c.check = nil
		w.event(c, "answer", func(p *position.Position) {
			if c == w.conn && c.holdsPull && p.AdoptHandoff(w.left.position.Handoff(w.now), *k.answer, k.checkID) {
				w.note("follows its trail")
			} else if p.ApplyAnswer(*k.answer, k.checkID) {
				c.checkedBy = k.session
			}
		})
	}
}

func (w *world) finishCheck(c *connection) {
	for c.check != nil || c.used && c.position.NeedsCheck() {
		w.stepCheck(c)
	}
}

// stepCommit sends the pending commit, or lets the coordinator take the commit that was sent.
func (w *world) stepCommit(c *connection) {
	sent := c.commit
	if sent == nil {
		if pending, ok := c.position.PendingCommit(); ok {
			c.commit = &commit{pending, c.checkedBy}
		}
		return
	}
	if sent.MayLowerOffset && c.check != nil { // the proxy lowers no offset during a check
		return
	}
	c.commit = nil
	resets, refused := w.save(sent.Commit, sent.session)
	switch {
	case refused:
		w.event(c, "invalidate", (*position.Position).Invalidate)
	case sent.MayLowerOffset && w.standIn == nil:
		c.position.ObserveLoweredOffset(sent.Offset, resets)
		if !c.queried { // see Limits: the first commit on a new connection is believed
			w.floor = min(w.floor, sent.Offset)
		}
	}
}

// servePull answers the pull that the connection holds, if it can.
func (w *world) servePull() {
	c := w.conn
	switch state := c.position.State(); {
	case !c.holdsPull:
	case state == position.Moving:
		c.holdsPull = false
		w.obeyMove(c.position.DeliverCorrection(w.now))
	case state == position.Rewinding:
		c.holdsPull = false
		w.obeyRewind(c.position.DeliverCorrection(w.now))
	case state != position.Accepted:
	case c.checkedBy != w.session: // the storage has the log of another epoch
		w.event(c, "invalidate", (*position.Position).Invalidate)
	case w.next < w.end():
		c.holdsPull = false
		w.receive(min(w.next+1+w.rand.Int64N(3), w.end()))
		c.position.ObservePullAnswer(w.next)
	}
}

// sendNotice sends request 220 if it is needed. Only push consumers obey it.
func (w *world) sendNotice() {
	if p := &w.conn.position; p.NeedsResetNotice(w.now) && !p.WasCorrectedElsewhere(w.left.position.Handoff(w.now)) {
		if to := p.DeliverCorrection(w.now); w.kind == position.Push {
			w.obeyMove(to)
		}
	}
}
