package spans

import (
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

const (
	// tracedTimeouts is for how many election timeouts a trace follows a node that does not win.
	tracedTimeouts = 3
	// firstWriteWait is how long the trace of an election waits for a client's write.
	firstWriteWait = 3 * time.Second
)

// election is the trace of this node's attempt to lead.
type election struct {
	span     trace.Span
	deadline time.Time
	phase    trace.Span     // nil between two phases
	role     consensus.Role // of this node in the last phase

	opening    raft.Index // the entry with which the winner opens its term
	writable   time.Time  // when that entry was committed, or zero
	firstWrite raft.Index // the first entry of a client, or NoIndex
}

// followElection derives the phases of an election from the node's state and from the requests that it will send.
func (o *Observer) followElection(old *consensus.SoftState, requests []raft.Message) {
	switch s := &o.state; s.Role {
	case consensus.PreCandidate:
		// A node without a majority asks for ever. It is traced again when it gets as far as the vote.
		if !o.gaveUp && slices.ContainsFunc(requests, func(m raft.Message) bool { return m.Type == raft.PreVote }) {
			o.beginPhase("pre-vote")
		}
	case consensus.Candidate:
		if s.Term != old.Term {
			o.awaitingDisk = append(o.awaitingDisk, o.beginPhase("vote"))
		}
	case consensus.Leader:
		if old.Role != consensus.Leader {
			o.track(o.beginPhase("open term"), o.lastIndex)
			o.election.opening, o.election.deadline = o.lastIndex, time.Now().Add(patience)
			o.nameWinner()
		}
	case consensus.Follower:
		if o.election != nil && s.Leader != "" {
			o.nameWinner()
			o.endElection(errElectionLost)
		} else if o.election != nil {
			o.endPhase(errNoQuorum)
		}
	}
	o.gaveUp = o.gaveUp && o.state.Leader == ""
}

func (o *Observer) nameWinner() {
	o.election.span.SetAttributes(leaderKey.String(string(o.state.Leader)), number(termKey, o.state.Term))
}

func (o *Observer) beginElection() {
	now := time.Now()
	parent, began, cause := trace.SpanContext{}, o.lastContact, "silence"
	switch {
	case o.invitation != nil:
		parent, began, cause = *o.invitation, now, "transfer"
	case o.gaveUp: // The silence may have lasted for hours, and an earlier trace shows its beginning.
		began, cause = now, "retry"
	case o.lastLeader == "":
		cause = "start"
	case o.lastLeader == o.self:
		cause = "stepped_down"
	}
	span := o.startEvent(parent, "elect leader", began,
		causeKey.String(cause), number(silenceKey, now.Sub(o.lastContact).Milliseconds()))
	if o.lastLeader != "" {
		span.SetAttributes(previousLeaderKey.String(string(o.lastLeader)))
	}
	if began.Before(now) {
		end(o.start(span.SpanContext(), "no contact with leader", began), now, nil)
	}
	o.election = &election{span: span, deadline: now.Add(tracedTimeouts * o.electionTimeout), firstWrite: raft.NoIndex}
}

// beginPhase ends the current phase, which has succeeded if it has brought the node to a higher role.
func (o *Observer) beginPhase(name string) trace.SpanContext {
	switch {
	case o.election == nil:
		o.beginElection()
	case o.state.Role > o.election.role:
		o.endPhase(nil)
	default:
		o.endPhase(errNoQuorum)
	}
	e := o.election
	e.phase, e.role = o.start(e.span.SpanContext(), name, time.Now()), o.state.Role
	return e.phase.SpanContext()
}

// endPhase also ends the phase's questions, since the former leader is not expected to answer. A slow follower's
// APPEND and COMMIT go on, as they do for any append.
func (o *Observer) endPhase(err error) {
	phase := o.election.phase
	if phase == nil {
		return
	}
	var unanswered error
	if err != nil {
		unanswered = errNoAnswer
	}
	for _, p := range o.peers {
		p.requests = slices.DeleteFunc(p.requests, func(r sentRequest) bool {
			if r.parent != phase.SpanContext().SpanID() || r.answer == raft.AppendAnswer || r.answer == raft.CommitAnswer {
				return false
			}
			r.abandon(unanswered)
			return true
		})
	}
	end(phase, time.Now(), err)
	o.election.phase = nil
}

func (o *Observer) sendForElection(out *outgoing) {
	e := o.election
	if e == nil || e.phase == nil {
		return
	}
	if out.Type == raft.PreVote || out.Type == raft.Vote || out.Type == raft.Compare && o.peer(out.To).returning == nil {
		o.send(out, e.phase.SpanContext(), out.Type)
	}
}

// commitForElection follows the winner's commit index up to the first write of a client.
func (o *Observer) commitForElection(committed raft.Index) {
	e := o.election
	if e == nil || e.role != consensus.Leader || committed < e.opening {
		return
	}
	if e.writable.IsZero() {
		o.endPhase(nil)
		e.writable = time.Now()
		e.deadline = e.writable.Add(firstWriteWait)
	}
	if e.firstWrite != raft.NoIndex && committed >= e.firstWrite {
		now := time.Now()
		end(o.start(e.span.SpanContext(), "wait for first write", e.writable, number(indexKey, e.firstWrite)), now, nil)
		o.endElectionAt(now, nil)
	}
}

func (o *Observer) expireElection(now time.Time) {
	if e := o.election; e != nil && now.After(e.deadline) {
		o.gaveUp = e.role != consensus.Leader
		o.endElection(errNoQuorum)
	}
}

// endElection ends an election that has seen no client's write. If the node has become writable, the election has
// succeeded at that moment, whatever err is.
func (o *Observer) endElection(err error) {
	switch e := o.election; {
	case e == nil:
	case e.writable.IsZero():
		o.endPhase(err)
		o.endElectionAt(time.Now(), err)
	default:
		o.endElectionAt(e.writable, nil)
	}
}

func (o *Observer) endElectionAt(at time.Time, err error) {
	if o.committedAppends > 0 && o.appends[0].last == o.election.opening {
		o.forgetOldestAppend(nil) // The former leader's return must not prolong this trace.
	}
	end(o.election.span, at, err)
	o.election = nil
}
