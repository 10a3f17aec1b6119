package spans

import (
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// The requests of one return that get spans. The span of the catch-up counts all of its batches.
const (
	maxSearchSpans  = 16 // COMPARE and TRUNCATE
	maxCatchUpSpans = 4  // APPEND
)

// comparison is the last COMPARE that a follower was sent. It gets a span only when its answer shows a return, so that
// a follower that stays down has no traces.
type comparison struct {
	request  raft.Message
	sent     time.Time
	expected raft.Index // the last entry of a follower that has missed nothing
	answered bool
}

// followerReturn is the trace of a follower whose log differs from the leader's log.
type followerReturn struct {
	span     trace.Span
	nonce    uint64     // of the follower's process
	target   raft.Index // the leader's last entry at the beginning
	matched  raft.Index
	progress time.Time // when matched grew last, or the quota held the follower back
	searches int

	catchUp     trace.Span // nil before the first APPEND
	first, last raft.Index // of the entries that were sent
	batches     int
	bytes       int64
	held        time.Duration // by the quota
	heldSince   time.Time     // zero unless the last round has held entries back
}

func (o *Observer) sendForReturn(out *outgoing) {
	p := o.peer(out.To)
	if p.behindSince.IsZero() && p.acknowledged < o.lastIndex {
		p.behindSince = time.Now()
	}
	if out.Type == raft.Compare {
		expected := o.lastIndex
		if p.comparison.sent.IsZero() { // No follower can have the entry with which a new leader opens its term.
			expected = out.Index
		}
		p.comparison = comparison{request: *out.Message, sent: time.Now(), expected: expected}
	}
	switch r := p.returning; {
	case r == nil:
	case out.Type == raft.Compare || out.Type == raft.Truncate:
		if r.searches++; r.searches <= maxSearchSpans {
			o.send(out, r.span.SpanContext(), out.Type)
		}
	case out.Type == raft.Append && out.Index < r.target:
		if r.catchUp == nil {
			r.first = out.Index + 1
			r.catchUp = o.start(r.span.SpanContext(), "catch up", time.Now(), peerKey.String(string(p.id)))
		}
		r.last, r.bytes = max(r.last, out.Index+raft.Index(out.Count)), r.bytes+out.Bytes
		if r.batches++; r.batches <= maxCatchUpSpans {
			o.send(out, r.catchUp.SpanContext(), raft.Append)
		}
	}
}

// followReturn begins, continues or ends a follower's return with one of its answers.
func (o *Observer) followReturn(p *peer, m *raft.Message) {
	if o.state.Role != consensus.Leader || m.Term != o.state.Term {
		return
	}
	c, mayBegin := &p.comparison, p.returning == nil && m.Nonce != p.stuckNonce
	switch {
	case acknowledges(m):
		if m.Type == raft.AppendAnswer {
			p.stuckNonce = 0
		}
		p.noteProgress(m.Index)
		p.advanceReturn(m.Index)
	case m.Type == raft.CompareAnswer && m.Seq == c.request.Seq && !c.answered:
		c.answered = true
		if m.Index == c.expected && m.End == c.expected && m.LogTerm == c.request.LogTerm {
			p.noteProgress(m.Index)
			p.advanceReturn(m.Index)
		} else if mayBegin {
			began := c.sent
			if arrival(m).Before(began) { // The answer is to an earlier copy of the request.
				began = arrival(m)
			}
			root := o.beginReturn(p, m, began)
			endRequest(o.start(root, "COMPARE", began, requestAttributes(raft.Compare, &c.request, p.id)...), m)
		}
	case mayBegin && (m.Refused == raft.Gap || m.Refused == raft.Conflict):
		// The follower is back before the leader has missed it, and its refusal says what COMPARE would find.
		o.beginReturn(p, m, arrival(m))
	}
}

func (p *peer) noteProgress(acknowledged raft.Index) {
	if acknowledged > p.acknowledged {
		p.acknowledged, p.behindSince = acknowledged, time.Time{}
	}
}

// beginReturn begins the trace of a follower that was back at the given time. The trace reaches back to when the
// follower fell behind, so that its length is the follower's lag.
func (o *Observer) beginReturn(p *peer, answer *raft.Message, back time.Time) trace.SpanContext {
	began, waited := back, !p.behindSince.IsZero() && p.behindSince.Before(back)
	if waited {
		began = p.behindSince
	}
	span := o.startEvent(trace.SpanContext{}, "follower returns", began,
		peerKey.String(string(p.id)), number(peerLastIndexKey, answer.End), number(lastIndexKey, o.lastIndex))
	if waited {
		end(o.start(span.SpanContext(), "wait for follower", began, peerKey.String(string(p.id))), back, nil)
	}
	if e := o.election; e != nil { // The new leader may need this follower for its first commit.
		span.AddLink(trace.Link{SpanContext: e.span.SpanContext()})
	}
	p.returning = &followerReturn{
		span: span, nonce: answer.Nonce, target: o.lastIndex, matched: raft.NoIndex, progress: time.Now(),
	}
	return span.SpanContext()
}

func (p *peer) advanceReturn(matched raft.Index) {
	switch r := p.returning; {
	case r == nil:
	case matched >= r.target:
		p.endReturn(nil)
	case matched > r.matched:
		r.matched, r.progress = matched, time.Now()
	}
}

// noteHold adds up the time in which the quota keeps entries back. That time is no lack of progress.
func (r *followerReturn) noteHold(now time.Time, holds bool) {
	if !r.heldSince.IsZero() {
		r.held += now.Sub(r.heldSince)
	}
	r.heldSince = time.Time{}
	if holds {
		r.heldSince, r.progress = now, now
	}
}

// expireReturn gives up a return without progress. A follower with a full disk or a contradicting log answers COMPARE
// for ever, and gets only this one trace.
func (p *peer) expireReturn(now time.Time) {
	if r := p.returning; r != nil && now.Sub(r.progress) > patience {
		p.stuckNonce = r.nonce
		p.endReturn(errNoProgress)
	}
}

func (p *peer) endReturn(err error) {
	r, now := p.returning, time.Now()
	if r == nil {
		return
	}
	if r.catchUp != nil {
		r.catchUp.SetAttributes(batchAttributes(r.first, int(r.last-r.first+1), r.bytes)...)
		r.catchUp.SetAttributes(number(batchesKey, r.batches))
		if r.held > 0 {
			r.catchUp.SetAttributes(number(heldKey, r.held.Milliseconds()))
		}
		end(r.catchUp, now, err)
	}
	end(r.span, now, err)
	p.returning = nil
}
