package spans

import (
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// flushBatch is the entries of one flush, with the spans that wait for it.
type flushBatch struct {
	began    time.Time
	last     raft.Index
	entries  int
	bytes    int64
	parents  []trace.SpanContext // Each gets the flush as a child.
	handling []handledRequest    // They are answered after the flush.
}

// Written says that a Ready is written. The requests of this round are answered once all entries are flushed.
func (o *Observer) Written(r *consensus.Ready) {
	if o == nil {
		return
	}
	if b := &o.nextFlush; len(r.Entries) > 0 {
		b.last, b.entries, b.bytes = o.lastIndex, b.entries+len(r.Entries), b.bytes+sizeOf(r.Entries)
		b.parents = append(b.parents, o.awaitingDisk...)
	}
	o.answerAfterFlush()
}

// answerAfterFlush leaves the requests of this round to the flush of the last entry, or ends them if that is over.
func (o *Observer) answerAfterFlush() {
	switch {
	case o.nextFlush.entries > 0:
		o.nextFlush.handling = append(o.nextFlush.handling, o.handling...)
	case o.flush.entries > 0:
		o.flush.handling = append(o.flush.handling, o.handling...)
	default:
		endHandling(o.handling, nil)
	}
	o.handling, o.awaitingDisk = nil, nil
}

// BeginFlush says that a flush of all written entries begins.
func (o *Observer) BeginFlush() {
	if o != nil {
		o.flush, o.nextFlush = o.nextFlush, flushBatch{}
		o.flush.began = time.Now()
	}
}

// EndFlush takes the result of that flush.
func (o *Observer) EndFlush(err error) {
	if o == nil {
		return
	}
	if b := &o.flush; len(b.parents) > 0 {
		first := b.last - raft.Index(b.entries) + 1
		ended := o.showStep(b.parents, "flush", b.began, err, batchAttributes(first, b.entries, b.bytes))
		for _, a := range o.appendsWithin(first, b.last) {
			a.stored = ended
		}
	}
	o.flush.finish(err)
}

// SkipFlush takes the place of EndFlush on a node that answers from its page cache.
func (o *Observer) SkipFlush() {
	if o != nil {
		o.flush.finish(nil)
	}
}

func (b *flushBatch) finish(err error) {
	endHandling(b.handling, err)
	*b = flushBatch{}
}
