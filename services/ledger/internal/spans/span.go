package spans

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// The attributes of the spans.
const (
	nodeKey           = attribute.Key("tandem.node.id")
	peerKey           = attribute.Key("tandem.peer.id")
	bytesKey          = attribute.Key("tandem.bytes")
	heldKey           = attribute.Key("tandem.quota.held_ms")
	termKey           = attribute.Key("tandem.ledger.term")
	indexKey          = attribute.Key("tandem.ledger.index")
	entryTermKey      = attribute.Key("tandem.ledger.entry_term")
	firstIndexKey     = attribute.Key("tandem.ledger.first_index")
	lastIndexKey      = attribute.Key("tandem.ledger.last_index")
	firstRemovedKey   = attribute.Key("tandem.ledger.first_removed_index")
	lastRemovedKey    = attribute.Key("tandem.ledger.last_removed_index")
	commitIndexKey    = attribute.Key("tandem.ledger.commit_index")
	entriesKey        = attribute.Key("tandem.ledger.entries")
	batchesKey        = attribute.Key("tandem.ledger.batches")
	resetKey          = attribute.Key("tandem.ledger.reset")
	withAppendKey     = attribute.Key("tandem.ledger.with_append")
	unansweredKey     = attribute.Key("tandem.ledger.unanswered")
	completedByKey    = attribute.Key("tandem.ledger.completed_by")
	peerIndexKey      = attribute.Key("tandem.ledger.peer_index")
	peerEntryTermKey  = attribute.Key("tandem.ledger.peer_entry_term")
	peerLastIndexKey  = attribute.Key("tandem.ledger.peer_last_index")
	causeKey          = attribute.Key("tandem.ledger.cause")
	silenceKey        = attribute.Key("tandem.ledger.silence_ms")
	leaderKey         = attribute.Key("tandem.ledger.leader")
	previousLeaderKey = attribute.Key("tandem.ledger.previous_leader")
)

// The failures that only spans report.
var (
	errNoAnswer       = errdefs.New(errdefs.Unavailable, "NO_ANSWER", "the member did not answer in time")
	errRefused        = errdefs.New(errdefs.FailedPrecondition, "REFUSED", "the member refused the request")
	errNoQuorum       = errdefs.New(errdefs.Unavailable, "NO_QUORUM", "no majority of the voters agreed in time")
	errNoProgress     = errdefs.New(errdefs.Unavailable, "NO_PROGRESS", "the follower takes no entries")
	errNotLeader      = errdefs.New(errdefs.FailedPrecondition, "NOT_LEADER", "this node has lost its leadership")
	errElectionLost   = errdefs.New(errdefs.Aborted, "ELECTION_LOST", "another member leads the group")
	errTransferFailed = errdefs.New(errdefs.Aborted, "TAKE_LEADERSHIP_FAILED",
		"the chosen member did not become the leader in time")
)

// maxLinks bounds the links of one span.
const maxLinks = 16

// start starts a span below parent. The span records nothing unless the parent is sampled.
func (o *Observer) start(parent trace.SpanContext, name string, at time.Time, with ...attribute.KeyValue) trace.Span {
	_, span := tracing.StartStep(contextOf(parent), o.tracer, name, o.options(at, with)...)
	return span
}

// startEvent starts the span of a rare event. It begins a trace unless the parent is sampled.
func (o *Observer) startEvent(
	parent trace.SpanContext, name string, at time.Time, with ...attribute.KeyValue,
) trace.Span {
	_, span := tracing.StartEvent(contextOf(parent), o.tracer, name, o.options(at, with)...)
	return span
}

func (o *Observer) options(at time.Time, with []attribute.KeyValue) []trace.SpanStartOption {
	return []trace.SpanStartOption{
		trace.WithTimestamp(at), trace.WithAttributes(with...),
		trace.WithAttributes(nodeKey.String(string(o.self)), number(termKey, o.state.Term)),
	}
}

func end(span trace.Span, at time.Time, err error) { tracing.End(span, err, tracing.EndTime(span, at)) }

func number[N ~int | ~int64](key attribute.Key, n N) attribute.KeyValue { return key.Int64(int64(n)) }

func contextOf(span trace.SpanContext) context.Context {
	return trace.ContextWithSpanContext(context.Background(), span)
}

func parseParent(traceParent string) trace.SpanContext {
	return trace.SpanContextFromContext(tracing.WithParent(context.Background(), traceParent))
}

// sharedWork links the spans that show one piece of work in several traces. Each span has a link to the first span,
// which has links to maxLinks of the others.
type sharedWork struct {
	first trace.Span
	links int
}

func (w *sharedWork) add(span trace.Span) {
	if w.first == nil {
		w.first = span
		return
	}
	span.AddLink(trace.Link{SpanContext: w.first.SpanContext()})
	if w.links < maxLinks {
		w.links++
		w.first.AddLink(trace.Link{SpanContext: span.SpanContext()})
	}
}
