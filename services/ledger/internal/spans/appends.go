package spans

import (
	"sort"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

const (
	// maxAppends bounds the sampled appends that the leader remembers for followers that get them late.
	maxAppends = 4096
	// maxPushesOfAppend bounds the APPEND and COMMIT spans of one append, which may be sent again and again.
	maxPushesOfAppend = 4 * raft.MaxMembers
)

// Caller is a sampled append on its way to the node.
type Caller struct {
	// Last is the position of the caller's last entry among the entries of its proposal.
	Last int

	span   trace.SpanContext
	queued time.Time
}

// CallerOf returns the caller of an append that is queued now, or nil if its span is not recorded.
func CallerOf(span trace.Span) *Caller {
	if !span.IsRecording() {
		return nil
	}
	return &Caller{span: span.SpanContext(), queued: time.Now()}
}

// tracedAppend is a sampled append in the leader's log. Its last entry stands for it.
type tracedAppend struct {
	parent  trace.SpanContext
	last    raft.Index
	written time.Time // From then on, the append waits for the quorum.
	stored  time.Time // From then on, the leader counts for the quorum.
	pushes  int
}

// Proposed takes a proposal that the core has accepted, with its sampled callers in the order of their entries.
func (o *Observer) Proposed(first raft.Index, callers []*Caller) {
	if o == nil {
		return
	}
	if e := o.election; e != nil && e.firstWrite == raft.NoIndex {
		e.firstWrite = first
	}
	for _, c := range callers {
		end(o.start(c.span, "wait in queue", c.queued), time.Now(), nil)
		o.track(c.span, first+raft.Index(c.Last))
	}
}

// track follows an append from now on, unless maxAppends others still wait for the quorum.
func (o *Observer) track(parent trace.SpanContext, last raft.Index) {
	if len(o.appends) == maxAppends {
		if o.committedAppends == 0 {
			return
		}
		o.forgetOldestAppend(nil)
	}
	o.appends = append(o.appends, &tracedAppend{parent: parent, last: last, written: time.Now()})
	o.awaitingDisk = append(o.awaitingDisk, parent)
}

// appendsWithin returns the appends whose last entry has an index from first to last.
func (o *Observer) appendsWithin(first, last raft.Index) []*tracedAppend {
	rest := o.appends[sort.Search(len(o.appends), func(i int) bool { return o.appends[i].last >= first }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].last > last })]
}

// sendForAppends shows a push in the trace of each append whose entry or commit it carries.
func (o *Observer) sendForAppends(out *outgoing) {
	if out.Type != raft.Append && out.Type != raft.Commit {
		return
	}
	p := o.peer(out.To)
	if out.Type == raft.Append {
		o.sendForEach(out, raft.Append, o.appendsWithin(out.Index+1, out.Index+raft.Index(out.Count)))
		p.nextCommit = min(p.nextCommit, out.Index+1) // An entry that is sent again needs its commit again.
	}
	o.sendForEach(out, raft.Commit, o.appendsWithin(p.nextCommit, out.Commit))
	p.nextCommit = max(p.nextCommit, out.Commit+1)
}

func (o *Observer) sendForEach(out *outgoing, step raft.MessageType, appends []*tracedAppend) {
	for _, a := range appends {
		if a.pushes++; a.pushes <= maxPushesOfAppend {
			o.send(out, a.parent, step)
		}
	}
}

// reachQuorum ends the waits of the appends that are committed after a member's answer has arrived.
func (o *Observer) reachQuorum(committed raft.Index, member raft.NodeID, arrived time.Time) {
	for _, a := range o.appends[o.committedAppends:] {
		if a.last > committed {
			break
		}
		o.committedAppends++
		completedBy := member
		if arrived.Before(a.stored) { // The answer had to wait for the leader's own disk.
			completedBy = o.self
		}
		span := o.startQuorumWait(a)
		span.SetAttributes(completedByKey.String(string(completedBy)))
		end(span, time.Now(), nil)
	}
	o.commitForElection(committed)
}

func (o *Observer) startQuorumWait(a *tracedAppend) trace.Span {
	return o.start(a.parent, "wait for quorum", a.written, number(indexKey, a.last))
}

func (o *Observer) expireAppends(now time.Time) {
	for len(o.appends) > 0 && now.Sub(o.appends[0].written) > patience {
		o.forgetOldestAppend(errNoQuorum)
	}
}

// forgetOldestAppend stops following the oldest append. If that is not committed, its wait fails with err.
func (o *Observer) forgetOldestAppend(err error) {
	if o.committedAppends > 0 {
		o.committedAppends--
	} else {
		end(o.startQuorumWait(o.appends[0]), time.Now(), err)
	}
	o.appends[0] = nil
	o.appends = o.appends[1:]
}
