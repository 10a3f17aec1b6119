package spans

import (
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// transfer is the old leader's part of a transfer. The target's election continues its trace.
type transfer struct {
	span   trace.Span
	began  time.Time
	target raft.NodeID
}

// Transferring takes a transfer that the core has accepted. Its spans join the caller's trace if that is recorded.
func (o *Observer) Transferring(caller trace.SpanContext, target raft.NodeID) {
	if o == nil {
		return
	}
	now := time.Now()
	span := o.startEvent(caller, "transfer leadership", now, peerKey.String(string(target)))
	o.transfer = &transfer{span: span, began: now, target: target}
}

// followTransfer notices the end of a transfer, and the transfers that the node begins without a caller.
func (o *Observer) followTransfer(oldTerm raft.Term) {
	switch s := &o.state; {
	case o.transfer == nil || s.Transferee == o.transfer.target:
	case s.Role != consensus.Leader && s.Term > oldTerm:
		o.endTransfer(nil)
	default:
		o.endTransfer(errTransferFailed)
	}
	if o.transfer == nil && o.state.Transferee != "" {
		o.Transferring(trace.SpanContext{}, o.state.Transferee)
	}
}

// sendForTransfer takes the request to take over, which leaves as soon as the target has the whole log.
func (o *Observer) sendForTransfer(out *outgoing) {
	if t := o.transfer; t != nil {
		end(o.start(t.span.SpanContext(), "wait for target", t.began, number(lastIndexKey, o.lastIndex)), time.Now(), nil)
		out.work.add(t.span)
	}
}

func (o *Observer) endTransfer(err error) {
	if o.transfer != nil {
		end(o.transfer.span, time.Now(), err)
		o.transfer = nil
	}
}
