package spans

import (
	"cmp"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// maxOpenRequests bounds the spans that wait for one member's answers. Further requests to it have no spans.
const maxOpenRequests = 4096

// peer is what the observer knows of another member.
type peer struct {
	id       raft.NodeID
	requests []sentRequest // the oldest first

	// The other fields last for one leadership of this node.
	nextCommit   raft.Index // the first entry whose commit was not sent yet
	acknowledged raft.Index // the last entry that the follower has acknowledged
	behindSince  time.Time  // since when it has lacked entries and acknowledged none; zero if it lacks none
	comparison   comparison
	returning    *followerReturn // nil if none is under way
	stuckNonce   uint64          // the nonce of the follower's process, if it has taken no entries since its return failed
}

func (o *Observer) findPeer(id raft.NodeID) *peer {
	for _, p := range o.peers {
		if p.id == id {
			return p
		}
	}
	return nil
}

func (o *Observer) peer(id raft.NodeID) *peer {
	p := o.findPeer(id)
	if p == nil {
		p = &peer{id: id}
		o.peers = append(o.peers, p)
	}
	return p
}

func (o *Observer) forgetRemovedPeers() {
	o.peers = slices.DeleteFunc(o.peers, func(p *peer) bool {
		_, member := o.state.Record.Member(p.id)
		return !member && len(p.requests) == 0 && p.returning == nil
	})
}

// outgoing is a message with its spans, of which it carries the first to the receiver.
type outgoing struct {
	*raft.Message
	work sharedWork
}

// sentRequest is a span that lasts from the sending of a request to the arrival of its answer.
type sentRequest struct {
	span   trace.Span
	parent trace.SpanID
	sent   time.Time
	answer raft.MessageType
	seq    uint64
	last   raft.Index // the entry that the answer to an APPEND or a COMMIT must cover
}

// send starts a span for a request. The step is the request's type, or COMMIT for an APPEND that carries the commit.
func (o *Observer) send(out *outgoing, parent trace.SpanContext, step raft.MessageType) {
	p := o.peer(out.To)
	if !parent.IsSampled() || len(p.requests) >= maxOpenRequests {
		return
	}
	now := time.Now()
	span := o.start(parent, requestName(step), now, requestAttributes(step, out.Message, out.To)...)
	out.work.add(span)
	p.requests = append(p.requests, sentRequest{
		span: span, parent: parent.SpanID(), sent: now,
		answer: out.Type.Answer(), seq: out.Seq, last: out.Index + raft.Index(out.Count),
	})
}

// answered ends the spans of the requests that an answer settles. One answer may acknowledge several APPENDs.
func (o *Observer) answered(m *raft.Message) {
	p := o.findPeer(m.From)
	if p == nil {
		return
	}
	p.requests = slices.DeleteFunc(p.requests, func(r sentRequest) bool {
		switch {
		case r.answer != m.Type || m.Seq < r.seq || arrival(m).Before(r.sent):
			return false
		case m.Seq > r.seq: // The leader has given this request up, and has sent it again.
			r.abandon(errNoAnswer)
		case acknowledges(m) && m.Index < r.last:
			return false
		default:
			endRequest(r.span, m)
		}
		return true
	})
	o.followReturn(p, m)
}

// acknowledges reports whether an answer says that the follower has the leader's log up to the answer's index.
func acknowledges(m *raft.Message) bool {
	return m.Refused == raft.OK &&
		(m.Type == raft.AppendAnswer || m.Type == raft.CommitAnswer || m.Type == raft.TruncateAnswer)
}

func endRequest(span trace.Span, answer *raft.Message) {
	if answer.Type == raft.CompareAnswer {
		span.SetAttributes(number(peerIndexKey, answer.Index), number(peerEntryTermKey, answer.LogTerm),
			number(peerLastIndexKey, answer.End))
	}
	end(span, arrival(answer), refusal(answer.Refused))
}

// abandon ends the span without an answer. The error is nil if the answer is not needed any more.
func (r sentRequest) abandon(err error) {
	r.span.SetAttributes(unansweredKey.Bool(true))
	end(r.span, time.Now(), err)
}

func (p *peer) expireRequests(now time.Time) {
	expired := 0
	for ; expired < len(p.requests) && now.Sub(p.requests[expired].sent) > patience; expired++ {
		p.requests[expired].abandon(errNoAnswer)
	}
	p.requests = slices.Delete(p.requests, 0, expired)
}

// handledRequest is a span that lasts from the arrival of a request until this node answers it.
type handledRequest struct {
	span trace.Span
	err  error
}

func (o *Observer) handle(m *raft.Message, err error) {
	parent := parseParent(m.TraceParent)
	if !parent.IsSampled() {
		return
	}
	span := o.start(parent, "handle "+requestName(m.Type), arrival(m), requestAttributes(m.Type, m, m.From)...)
	span.SetAttributes(number(termKey, m.Term))
	o.handling = append(o.handling, handledRequest{span, err})
	o.awaitingDisk = append(o.awaitingDisk, span.SpanContext())
}

func endHandling(requests []handledRequest, err error) {
	for _, r := range requests {
		end(r.span, time.Now(), cmp.Or(r.err, err))
	}
}

func refusal(reason raft.Reason) error {
	if reason == raft.OK {
		return nil
	}
	return errRefused.With("why", reason)
}

func requestName(t raft.MessageType) string {
	switch t {
	case raft.PreVote:
		return "pre-vote request"
	case raft.Vote:
		return "vote request"
	case raft.TakeLeadership:
		return "transfer request"
	default:
		return t.String()
	}
}

func requestAttributes(step raft.MessageType, m *raft.Message, other raft.NodeID) []attribute.KeyValue {
	all := []attribute.KeyValue{peerKey.String(string(other))}
	switch step {
	case raft.Append: // An outgoing APPEND only counts its entries, and an incoming one only holds them.
		return append(all, batchAttributes(m.Index+1, max(m.Count, len(m.Entries)), max(m.Bytes, sizeOf(m.Entries)))...)
	case raft.Commit:
		return append(all, number(commitIndexKey, m.Commit), withAppendKey.Bool(m.Type == raft.Append))
	case raft.Truncate:
		return append(all, number(indexKey, m.Index), number(entryTermKey, m.LogTerm), resetKey.Bool(m.Reset))
	case raft.Compare, raft.PreVote, raft.Vote:
		return append(all, number(indexKey, m.Index), number(entryTermKey, m.LogTerm))
	default:
		return all
	}
}

func batchAttributes(first raft.Index, entries int, bytes int64) []attribute.KeyValue {
	return []attribute.KeyValue{
		number(firstIndexKey, first), number(lastIndexKey, first+raft.Index(entries)-1),
		number(entriesKey, entries), number(bytesKey, bytes),
	}
}

func sizeOf(entries []raft.Entry) (bytes int64) {
	for i := range entries {
		bytes += int64(entries[i].Size)
	}
	return bytes
}
