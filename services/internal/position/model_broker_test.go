package position_test

import (
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file models a broker group with one queue and one consumer group, and keeps the account of what is owed.

// message is a message of the queue. It is owed from its put, and again from a reset to or below its offset.
type message struct {
	round           int  // counts the resets that have made it owed again
	given, finished bool // in this round
	// fetched says that a proxy has sent it, and shadowed that the consumer has passed it at a deposed master.
	fetched, shadowed bool
	everGiven         bool
}

// broker is the log, the group's offset, and the coordinator that serves.
type broker struct {
	log     []*message
	group   position.GroupPosition
	history position.LastTruncation
	// truncatedEnd is the end that the queue had at the last truncation.
	truncatedEnd int64
	chain        position.TruncationChain // its offsets of the log are also offsets of the queue
	readers      map[string]position.BroadcasterState
	longest      int // the most messages that the queue has ever had
	session      int // changes with each coordinator
	standIn      *position.ActingMaster
	reaches      map[string]position.DeliveredRange
	followed     map[string]uint64 // the reset that each client id has followed
	follower     string            // the last client id that has followed one
	// floor is where the last reset has put the group. Nothing below it is wanted any more.
	floor int64
	// hasDeposed says that the master from before a truncation still serves its own log.
	hasDeposed bool
	// hasUnknownLog says that the consumer has read in a log of which no coordinator knows.
	hasUnknownLog bool
}

// end returns the end of the queue at the node that serves.
func (b *broker) end() int64 {
	if b.standIn != nil {
		return b.standIn.QueueEnd
	}
	return int64(len(b.log))
}

func (w *world) put() {
	if w.standIn == nil {
		w.log = append(w.log, &message{})
		w.longest = max(w.longest, len(w.log))
	}
}

// setOffset is a reset of any origin.
func (w *world) setOffset(to int64) {
	w.group = position.GroupPosition{Offset: to, ResetEpoch: w.group.ResetEpoch + 1}
	w.conn.unannounced, w.left.unannounced = true, true
}

// reset is an operator's reset.
func (w *world) reset() {
	if w.standIn != nil {
		return
	}
	to := w.rand.Int64N(w.end() + 1)
	if w.mayMissResetTo(to) {
		return
	}
	w.note("reset to %d", to)
	w.setOffset(to)
	w.floor = to
	for offset, m := range w.log {
		skipped := int64(offset) < to
		m.round, m.given, m.finished = m.round+1, skipped, skipped
	}
}

// mayMissResetTo reports whether a reset would go back to the place of a consumer without a validated epoch: see
// Limits.
func (w *world) mayMissResetTo(offset int64) bool {
	report, _ := w.conn.position.Report()
	atPlace := offset == w.next || offset == report.NextOffset
	return (w.broadcasts || w.kind != position.Push) && atPlace && !report.Validated.Known
}

// waiveReset takes the last reset out of the account.
func (w *world) waiveReset() {
	w.floor = 0
	for _, m := range w.log {
		m.given = m.given || m.everGiven
	}
}

// beginSession lets another coordinator serve.
func (w *world) beginSession(standIn *position.ActingMaster) {
	w.session++
	w.standIn, w.conn.unannounced, w.left.unannounced = standIn, true, true
	if standIn == nil {
		w.loseReaches()
	}
}

// handOver brings a master that has lost nothing.
func (w *world) handOver() {
	w.note("a master with the complete log")
	w.beginSession(nil)
}

// loseMaster lets a slave act as master that may lack the last messages.
func (w *world) loseMaster() {
	if w.standIn == nil {
		w.beginSession(&position.ActingMaster{QueueEnd: max(0, w.end()-w.rand.Int64N(4)), AfterCrash: w.chance(2)})
		w.note("a stand-in: %+v", *w.standIn)
	}
}

// truncate brings a master that may lack the last messages.
func (w *world) truncate() {
	end := max(0, w.end()-w.rand.Int64N(6))
	if w.group.Offset > end && w.broadcasts && w.mayMissResetTo(end) {
		return
	}
	w.note("truncation at %d", end)
	w.beginSession(nil)
	w.chain = w.chain.Extend(position.TruncationLink{PreviousID: w.history.ID, LogOffset: end})
	w.history = position.Takeover{EpochID: uint64(w.session), SavedTruncation: &w.history}.LastTruncation(w.now)
	w.log, w.truncatedEnd, w.floor = w.log[:end], end, min(w.floor, end)
	if w.group.Offset > end {
		w.setOffset(end)
	}
}

// describe answers a query.
func (w *world) describe() position.CheckAnswer {
	if w.group.WasEverReset() && w.group.LastReset == nil && w.standIn == nil {
		w.group.LastReset = &position.ResetRecord{To: w.group.Offset, QueueEnd: w.end()}
	}
	return position.CheckAnswer{GroupOffset: w.group.Offset, ResetEpoch: w.group.ResetEpoch, TruncationID: w.history.ID}
}

// judge answers a position report.
func (w *world) judge(c position.Report) position.CheckAnswer {
	a := w.describe()
	s := position.Situation{
		Group: w.group, Truncation: position.QueueTruncation{ID: w.history.ID}, ActingMaster: w.standIn,
		AllBroadcast: w.broadcasts, HasFollowedReset: w.hasFollowed(c.BroadcasterID),
	}
	if w.hasDeposed {
		s.OtherLog = position.DeposedLog
	}
	if s.Truncation.Affects(c) {
		s.Truncation.QueueEnd = w.truncatedEnd
		s.Truncation.Recent = w.now.UnixMilli()-w.history.Time < position.MaxAbsence.Milliseconds()
	}
	hasBasis := c.Validated.Known && c.Validated.TruncationID == w.history.ID
	if c.Kind == position.Plain && c.FirstUnfinished < w.group.Offset && !hasBasis {
		w.waiveReset() // its application may have chosen to be behind the group
	}
	w.waiveShadowed(c)
	w.recall(&s, c)
	a.Verdict, a.RewindTo = s.Judge(c), s.RewindTo(c)
	w.remember(s, c, a)
	w.note("%+v in %+v: verdict %d", c, s, a.Verdict)
	return a
}

// save takes a commit that a coordinator has checked. It returns the number of the reset that the commit has made.
func (w *world) save(c position.Commit, session int) (resets uint32, refused bool) {
	if session != w.session || c.ResetEpoch < w.group.ResetEpoch {
		return 0, true
	}
	w.note("saves %+v", c)
	switch {
	case w.standIn != nil:
		w.group.Offset = max(w.group.Offset, min(c.Offset, w.end()))
	case c.Offset > w.end(): // the offset service takes none beyond the end
	case c.Offset >= w.group.Offset:
		w.group.Offset = c.Offset
	case c.MayLowerOffset:
		w.setOffset(c.Offset)
		return w.group.ResetEpoch, false
	}
	return 0, false
}
