package spans

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// patience is how long a span waits for an answer, for a quorum, or for a follower's progress.
const patience = 10 * time.Second

// Observer makes the spans of one node. A nil Observer records nothing. Only the node's loop may call its methods,
// except for Stamp.
type Observer struct {
	tracer          trace.Tracer
	self            raft.NodeID
	electionTimeout time.Duration // the longest one

	state       consensus.SoftState
	lastIndex   raft.Index
	lastRemoved raft.Index // the last entry before the latest truncation
	lastLeader  raft.NodeID
	lastContact time.Time // with a leader, or the start of the node

	appends          []*tracedAppend // in the order of their indexes
	committedAppends int             // how many of the first appends are committed
	peers            []*peer
	handling         []handledRequest
	awaitingDisk     []trace.SpanContext // the spans that wait for the disk in this Ready
	flush, nextFlush flushBatch          // the running flush, and what was written since it began

	election   *election          // nil if none is under way
	gaveUp     bool               // An election's trace has timed out, and the node has seen no leader since.
	invitation *trace.SpanContext // the span of the leader that has asked this node to take over, in this round
	transfer   *transfer          // nil if none is under way
}

// New returns the observer of a node that starts with the given status, or nil if tracer is nil.
func New(tracer trace.Tracer, start *consensus.Status, electionTimeout time.Duration) *Observer {
	if tracer == nil {
		return nil
	}
	return &Observer{
		tracer: tracer, self: start.ID, electionTimeout: electionTimeout,
		state: start.SoftState, lastIndex: start.Last, lastContact: time.Now(),
	}
}

// Stamp notes in a message that it arrives now. The loop may be busy with the disk, and that time must not be taken
// for time on the link.
func (o *Observer) Stamp(m *raft.Message) {
	if o != nil {
		m.Arrived = time.Now().UnixNano()
	}
}

func arrival(m *raft.Message) time.Time { return time.Unix(0, m.Arrived) }

// Stepped takes a message that the core has seen, with the core's verdict and its commit index afterwards.
func (o *Observer) Stepped(m *raft.Message, verdict raft.Reason, committed raft.Index) {
	if o == nil || !m.Type.Valid() {
		return
	}
	if m.FromLeader() && verdict == raft.OK {
		o.lastLeader, o.lastContact = m.From, arrival(m)
	}
	switch {
	case m.Type.IsAnswer():
		o.answered(m)
		o.reachQuorum(committed, m.From, arrival(m))
	case m.Type == raft.TakeLeadership && verdict == raft.OK:
		o.invitation = new(parseParent(m.TraceParent))
	case m.TraceParent != "":
		o.handle(m, refusal(verdict))
	}
}

// Dropped takes a request that the node has kept from the core because of err.
func (o *Observer) Dropped(m *raft.Message, err error) {
	if o != nil && m.TraceParent != "" {
		o.handle(m, err)
	}
}

// Begin takes a Ready before the node carries it out.
func (o *Observer) Begin(r *consensus.Ready) {
	if o == nil {
		return
	}
	if r.Truncation != nil {
		o.lastRemoved, o.lastIndex = o.lastIndex, r.Truncation.Last
		if b := &o.nextFlush; r.Truncation.Reset || o.lastIndex <= b.last-raft.Index(b.entries) {
			b.finish(nil) // None of its entries is left, so that flush will not come.
		}
	}
	if n := len(r.Entries); n > 0 {
		o.lastIndex = r.Entries[n-1].Index
	}
	old := o.state
	if r.Soft != nil {
		o.state = *r.Soft
	}
	o.followTransfer(old.Term)
	if old.Role == consensus.Leader && o.state.Role != consensus.Leader {
		o.lastLeader, o.lastContact = o.self, time.Now()
		o.endWork(errNotLeader)
	}
	o.followElection(&old, r.Promises)
	o.reachQuorum(r.Committed, o.self, time.Time{})
}

// DiskStep names the span of a step on the disk.
type DiskStep string

// The steps on the disk, in the order in which a Ready has them.
const (
	SaveVote DiskStep = "save term and vote"
	Truncate DiskStep = "remove entries"
	Write    DiskStep = "write"
)

// Disk runs a step of a Ready and returns its error. Each span that waits for the Ready gets the step as a child.
func (o *Observer) Disk(step DiskStep, r *consensus.Ready, run func() error) error {
	if o == nil || len(o.awaitingDisk) == 0 {
		return run()
	}
	began := time.Now()
	err := run()
	ended := o.showStep(o.awaitingDisk, string(step), began, err, o.attributesOf(step, r))
	if step == Write {
		for _, a := range o.appendsWithin(r.Entries[0].Index, o.lastIndex) {
			a.written, a.stored = ended, ended
		}
	}
	return err
}

// showStep gives each parent a child for a step that ends now, and returns that time.
func (o *Observer) showStep(
	parents []trace.SpanContext, name string, began time.Time, err error, with []attribute.KeyValue,
) time.Time {
	ended := time.Now()
	var work sharedWork
	for _, parent := range parents {
		span := o.start(parent, name, began, with...)
		work.add(span)
		defer end(span, ended, err) // The first span takes links until the last one has started.
	}
	return ended
}

func (o *Observer) attributesOf(step DiskStep, r *consensus.Ready) []attribute.KeyValue {
	switch step {
	case Truncate:
		t := r.Truncation
		with := []attribute.KeyValue{number(lastIndexKey, t.Last), number(entriesKey, t.Removed)}
		if t.Removed > 0 {
			with = append(with, number(firstRemovedKey, o.lastRemoved-t.Removed+1), number(lastRemovedKey, o.lastRemoved))
		}
		return with
	case Write:
		return batchAttributes(r.Entries[0].Index, len(r.Entries), sizeOf(r.Entries))
	default:
		return nil
	}
}

// Sending takes messages just before they leave, and sets the TraceParent of those that belong to a trace.
func (o *Observer) Sending(messages []raft.Message) {
	if o == nil {
		return
	}
	for i := range messages {
		out := outgoing{Message: &messages[i]}
		switch out.Type {
		case raft.Compare, raft.Truncate, raft.Append, raft.Commit:
			o.sendForReturn(&out)
			o.sendForElection(&out)
			o.sendForAppends(&out)
		case raft.PreVote, raft.Vote:
			o.sendForElection(&out)
		case raft.TakeLeadership:
			o.sendForTransfer(&out)
		default:
		}
		if span := out.work.first; span != nil {
			out.TraceParent = tracing.Parent(contextOf(span.SpanContext()))
		}
	}
}

// EndRound ends a round of the loop, and with it the spans that have waited for too long.
func (o *Observer) EndRound(core *consensus.Core) {
	if o == nil {
		return
	}
	now := time.Now()
	o.invitation = nil
	o.answerAfterFlush()
	o.expireAppends(now)
	o.expireElection(now)
	for _, p := range o.peers {
		p.expireRequests(now)
		if p.returning != nil {
			p.returning.noteHold(now, core.HoldsBack(p.id))
		}
		p.expireReturn(now)
	}
	o.forgetRemovedPeers()
}

// Abort ends all spans, because err stops the loop for good or for an unknown time.
func (o *Observer) Abort(err error) {
	if o == nil {
		return
	}
	endHandling(o.handling, err)
	o.handling, o.awaitingDisk = nil, nil
	o.flush.finish(err)
	o.nextFlush.finish(err)
	o.endTransfer(err)
	o.endWork(err)
	for _, p := range o.peers {
		for _, r := range p.requests {
			r.abandon(nil)
		}
		p.requests = nil
	}
}

// endWork ends what this node does as a candidate or a leader. Its last pushes may still be answered.
func (o *Observer) endWork(err error) {
	for len(o.appends) > 0 {
		o.forgetOldestAppend(err)
	}
	o.endElection(err)
	for _, p := range o.peers {
		p.endReturn(err)
		*p = peer{id: p.id, requests: p.requests}
	}
}
