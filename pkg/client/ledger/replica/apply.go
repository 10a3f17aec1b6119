package replica

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// apply carries out one entry. The position lies behind it.
func (r *Replica) apply(ctx context.Context, e *ledger.Entry, position ledger.Position) error {
	channel, body := e.GetChannel(), e.GetBody()
	if channel > checksumChannel && channel <= lastChannel {
		return errNewer.With("index", e.GetIndex())
	}
	if channel >= upgradeChannel && channel <= lastChannel {
		r.record.upgrade()
	}
	switch channel { // This precedes the move of the position, which wakes the waiting commands.
	case partChannel:
		r.shortage.noteProgress()
	case endChannel:
		r.shortage.noteEnd()
	}
	b, hasCommands := commandsOf(channel, body)
	if err := r.applyBatch(ctx, b, position); err != nil {
		return err
	}
	m, isMark := decodeMark(body)
	complete, isEnd := decodeEnd(body)
	theirs, isChecksum := decodeChecksum(body)
	switch {
	case hasCommands:
		if previous, due := r.schedule.add(int64(len(body)) + entryOverhead); due {
			r.askForSnapshot(ctx, previous)
		}
	case isMark && channel == markChannel:
		return r.applyMark(ctx, m)
	case isEnd && channel == endChannel:
		r.schedule.published(complete.size)
		r.progress.notePublished(complete)
	case isChecksum && channel == checksumChannel:
		r.applyChecksum(ctx, theirs, e.GetIndex())
	case !e.GetNoOp() && channel != partChannel && channel != upgradeChannel && !r.warned:
		r.warned = true
		r.options.Logger.Warn("the replica skips entries of another program; give the state machine a ledger of its own",
			slog.Int64("index", e.GetIndex()))
	}
	return nil
}

// commandsOf returns the commands of an entry. A single command counts as a batch of one.
func commandsOf(channel int32, body []byte) (batch, bool) {
	if c, ok := decodeCommand(body); ok && channel == commandChannel {
		return batch{commands: []command{c}}, true
	}
	if channel == batchChannel {
		if b, ok := decodeBatch(body); ok {
			return b, true
		}
	}
	return batch{}, false
}

// applyBatch changes the state and its position in one step. The batch may be empty.
func (r *Replica) applyBatch(ctx context.Context, b batch, position ledger.Position) (err error) {
	index := position.Next - 1
	if b.traceParent != "" {
		_, span := tracing.StartStep(tracing.WithParent(ctx, b.traceParent), r.tracer, "apply")
		span.SetAttributes(attribute.Int64("tandem.ledger.index", index),
			attribute.Int("messaging.batch.message_count", len(b.commands)))
		defer func() { tracing.End(span, err) }()
	}
	if err := r.access.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer r.access.Release(exclusive)
	for _, id := range b.released {
		r.record.release(id)
	}
	began, outcomes := time.Now(), make([]outcome, 0, len(b.commands))
	defer func() {
		if len(outcomes) < len(b.commands) && err == nil {
			r.options.Logger.Error("Apply has panicked", slog.Int64("index", index), slog.Int("offset", len(outcomes)))
			r.next.Close(ErrStopped)
		}
	}()
	for offset, c := range b.commands {
		o, understood := r.applyCommand(c, index, offset)
		if !understood {
			r.queue.settle(b.commands, outcomes, time.Since(began))
			return r.stop(ErrTooOld.With("index", index).With("offset", offset)) // No Read may see half of an entry.
		}
		outcomes = append(outcomes, o)
	}
	r.queue.settle(b.commands, outcomes, time.Since(began))
	r.progress.commands.Add(int64(len(outcomes)))
	r.moveTo(position)
	return nil
}

func (r *Replica) applyCommand(c command, index int64, offset int) (_ outcome, understood bool) {
	if earlier, settled := r.record.lookUp(c.id); settled {
		return earlier, true
	}
	// The record could forget such an id, and still accept it.
	if c.id.earliest() > index {
		return outcome{err: errForeignID}, true
	}
	if indexed, ok := r.machine.(IndexedMachine); ok {
		indexed.SetIndex(index, offset)
	}
	result := r.machine.Apply(c.body)
	if isTooOld(result) {
		return outcome{}, false
	}
	result = bytes.Clone(result)
	r.record.add(appliedCommand{id: c.id, index: index, result: result})
	return outcome{result: result}, true
}

// moveTo shows where the state is now. The caller holds access.
func (r *Replica) moveTo(position ledger.Position) {
	r.position = position
	r.format.Store(r.record.format())
	r.next.Advance(position.Next)
}
