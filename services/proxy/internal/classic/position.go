package classic

import (
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// Classic clients know nothing of resets and truncations: they pull and commit at the offset that they have. So the
// coordinator checks each position before it is used, and again whenever it may have become wrong. Until it has passed,
// its commits count for nothing. This file has the rules for what the proxy knows of a position; it does no I/O.

const (
	stay   = configsyncv1.Verdict_VERDICT_UNSPECIFIED
	move   = configsyncv1.Verdict_VERDICT_MOVE
	rewind = configsyncv1.Verdict_VERDICT_REWIND
	await  = configsyncv1.Verdict_VERDICT_WAIT

	seeking = configsyncv1.PullerKind_PULLER_KIND_UNSPECIFIED
	pushed  = configsyncv1.PullerKind_PULLER_KIND_PUSH
	plain   = configsyncv1.PullerKind_PULLER_KIND_PLAIN
)

const (
	// activeTime is how long after a pull or a commit a client counts as working on its queue. It commits every 5 s.
	activeTime = 12 * time.Second
	// obeyTime is how long a client may go on with its old offset after it was notified of a move. Most need 10 s.
	obeyTime = 15 * time.Second
)

type (
	basis   = configsyncv1.PositionBasis
	checked = configsyncv1.QueryPositionResponse
)

// sender is what a request shows of its client.
type sender struct {
	kind        configsyncv1.PullerKind
	broadcaster string // its client id, if it broadcasts
	cpp         bool
	// alone: the group has no other member, so no commit can come from an earlier owner.
	alone bool
}

// choice is what a connection has last looked up in a queue.
type choice struct {
	offset int64                    // that it was given for the end or for a time; -1: none
	start  *configsyncv1.GroupStart // which of the two
	seek   bool                     // it has asked for the first offset, as a seek does
}

// offer is an offset that the client was given, or is to be given.
type offer struct {
	verdict  configsyncv1.Verdict
	offset   int64 // -1: the group has none
	basis    *basis
	notified time.Time
}

// position is where the client of a connection is in a queue.
type position struct {
	sentOff time.Time // when the client last got an order to move
	sender
	// low is the client's lowest unfinished offset, asked its last pull's offset, next the offset after what it has got.
	low, asked, next int64
	pulled           bool
	active           time.Time // its last pull or commit; zero after it has unlocked the queue

	// What the next check says of it.
	basis  *basis // nil: it comes from another connection
	chosen bool
	start  *configsyncv1.GroupStart

	// The last check holds while doubts is settled.
	doubts, settled int
	verdict         configsyncv1.Verdict
	by              *coordinator.Serving // nil: there was none
	resetEpoch      uint32
	offer           *offer

	commit int64 // the last one; -1: none
	stated int64 // the last one by request 15, or the group's offset as the client knows it; -1: none
	lower  bool  // commit follows a seek backwards
	// After a move, a client still commits offsets from before. Those above next are known for such.
	moved bool
}

func newPosition() position { return position{doubts: 1, commit: -1, stated: -1} }

func (p *position) doubt() { p.doubts++ }

// current reports whether the last check still holds.
func (p *position) current() bool { return p.doubts == p.settled }

func (p *position) moving() bool { return p.verdict == move || p.verdict == rewind }

func (p *position) working(now time.Time) bool { return now.Sub(p.active) < activeTime }

func basisOf(at *checked) *basis {
	if at.GetServing() == nil { // release 3 does not know of truncations
		return nil
	}
	return &basis{History: at.GetHistory(), ResetEpoch: at.GetResetEpoch()}
}

// queried notes the answer to request 14: offset, or -1 for none. The client may only be looking, so it counts as being
// there when it pulls there.
func (p *position) queried(at *checked, offset int64, by *coordinator.Serving) {
	p.offer, p.commit, p.lower, p.stated = &offer{offset: offset, basis: basisOf(at)}, -1, false, offset
	if p.pulled {
		return
	}
	// Java clients up to 4.4 pull on another connection.
	p.basis, p.verdict, p.by, p.resetEpoch = basisOf(at), stay, by, at.GetResetEpoch()
	p.low, p.next = max(offset, 0), max(offset, 0)
	p.doubt()
}

// jumps reports whether a pull does not follow from the one before.
func (p *position) jumps(asked int64) bool { return !p.pulled || asked != p.next && asked != p.asked }

// pull notes a pull. looked is what the connection has looked up before one that jumps.
func (p *position) pull(from sender, asked int64, looked choice, now time.Time) {
	o, jumps := p.offer, p.jumps(asked)
	notified := o != nil && (o.verdict == stay || !o.notified.IsZero())
	switch {
	case notified && (asked == o.offset || o.verdict != stay && from.kind == plain): // its application may know better
		p.arrive(asked, o.basis)
	case jumps && (looked.seek || looked.offset == asked):
		if o != nil && o.offset < 0 && !looked.seek && from.kind != plain && from.broadcaster == "" {
			p.start = looked.start
		}
		p.arrive(asked, nil)
		p.chosen = true
	case !p.pulled:
		p.low, p.basis = asked, nil
		p.doubt()
	case p.moving(): // the group's offset may have changed since
		p.doubt()
	case jumps:
		p.low = asked
	}
	if p.verdict == await && from.broadcaster != p.broadcaster {
		p.doubt()
	}
	p.sender, p.pulled, p.asked, p.next, p.active = from, true, asked, asked, now
}

func (p *position) arrive(at int64, b *basis) {
	p.moved, p.verdict, p.offer = p.moved || p.moving(), stay, nil
	p.low, p.basis = at, b
	if b == nil { // so that no epoch of release 3 looks like a reset
		p.by = nil
	}
	p.doubt()
}

// committed notes a commit, and reports whether it is to be made. Only those by request 15 come in order.
func (p *position) committed(offset int64, inOrder bool, now time.Time) bool {
	p.active = now
	if p.moving() || p.moved && offset > p.next {
		return false
	}
	if !inOrder {
		offset = max(offset, p.commit)
	} else {
		// Clients only raise their offset, unless the application seeks. A push consumer cannot seek.
		p.lower = p.lower || p.kind != pushed && (offset < p.stated || p.stated < 0 && !p.moved && p.alone)
		p.stated = offset
	}
	p.low, p.commit = offset, offset
	if !p.pulled {
		p.next = offset
		if p.basis == nil { // what it holds beyond this offset is not known, so each commit is checked
			p.doubt()
		}
	}
	return true
}

func (p *position) claim() *configsyncv1.PositionClaim {
	return &configsyncv1.PositionClaim{
		Committed: p.low, Next: max(p.low, p.next), Basis: p.basis, Chosen: p.chosen, Kind: p.kind,
		Broadcaster: p.broadcaster, Start: p.start,
	}
}

// judged takes the answer to a claim that was made with so many doubts.
func (p *position) judged(at *checked, doubts int, by *coordinator.Serving) {
	if doubts != p.doubts {
		return
	}
	verdict, first := at.GetVerdict(), p.basis == nil
	wasReset := p.by != nil && p.resetEpoch != at.GetResetEpoch() || p.moving()
	if at.GetServing() == nil && at.Offset != nil && wasReset { // release 3 gives no verdict
		verdict = move
	}
	p.settled, p.verdict, p.by, p.resetEpoch = doubts, verdict, by, at.GetResetEpoch()
	switch verdict {
	case stay:
		if first && p.pulled && (p.chosen || p.kind == plain) && at.Offset != nil { // such as a job that is restored
			p.stated = max(p.stated, at.GetOffset())
		}
		if p.pulled || !first {
			p.basis = basisOf(at)
		}
		if p.offer != nil && p.offer.verdict != stay {
			p.offer = nil
		}
		p.chosen, p.start = false, nil
	case move, rewind:
		o := &offer{verdict: verdict, offset: at.GetOffset(), basis: basisOf(at)}
		if verdict == rewind {
			o.offset = at.GetRewindTo()
		}
		if p.offer != nil && p.offer.verdict == verdict {
			o.notified = p.offer.notified
		}
		p.offer, p.commit, p.stated, p.lower = o, -1, -1, false
	case await:
	}
}

// target returns where a moving client must go on, and notes that it is notified.
func (p *position) target(now time.Time) int64 {
	p.offer.notified = now
	if p.offer.verdict == move {
		p.sentOff = now
	}
	return p.offer.offset
}

// dropTime is how long after an order to move the Go client forgets the queue. If it has taken the queue up anew by
// then, as after a second order, it goes on with that too and consumes the queue twice, side by side.
const dropTime = 10500 * time.Millisecond

func (p *position) dropping(now time.Time) bool { return now.Sub(p.sentOff) < dropTime }

// needsNotice reports whether only request 220 can move the client: it works on the queue and does not pull, as its
// cache is full. A broadcasting one then shows nothing at all.
func (p *position) needsNotice(now time.Time) bool {
	o := p.offer
	if o == nil || o.verdict != move || p.pulled && p.kind != pushed {
		return false
	}
	if o.notified.IsZero() {
		return p.working(now) || p.broadcaster != ""
	}
	return p.active.Sub(o.notified) > obeyTime
}

// lowered notes that a commit of this client has lowered the group's offset, with a new reset epoch unless that is 0.
func (p *position) lowered(offset int64, resetEpoch uint32) {
	p.lower = p.lower && p.commit < offset // a later seek
	if resetEpoch == 0 {
		return
	}
	p.resetEpoch = resetEpoch
	if p.basis != nil {
		p.basis = &basis{History: p.basis.GetHistory(), ResetEpoch: resetEpoch}
	}
}
