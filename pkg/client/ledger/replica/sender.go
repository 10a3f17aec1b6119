package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// longestGap is how long callers gather at most while a call of the ledger is under way. Near the ledger, one call at a
// time then serves all of them. Far from it, calls overlap.
const longestGap = 5 * time.Millisecond

// largestBatch bounds the commands of one append.
var largestBatch = load{commands: 4096, bytes: 256 << 10}

var errLost = ledger.ErrAppendUnknown.WithMsg("the ledger was recovered before the entry was applied")

// bell wakes one goroutine. Rings that it has not heard yet count as one.
type bell chan struct{}

func newBell() bell { return make(bell, 1) }

func (b bell) ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// wait returns false when ctx has ended.
func (b bell) wait(ctx context.Context) bool {
	select {
	case <-b:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// overlap starts a call of the ledger, and returns when the next one may start.
func (r *Replica) overlap(call func()) {
	done := make(chan struct{})
	r.background.Go(func() {
		defer close(done)
		call()
	})
	select {
	case <-done:
	case <-time.After(longestGap):
	}
}

// send appends the queue's commands until ctx ends.
func (r *Replica) send(ctx context.Context) {
	for r.queue.bell.wait(ctx) {
		p, err := r.packing(ctx)
		if err != nil { // The callers get this error as the reason of their wait.
			backoff.Sleep(ctx, probeInterval)
			r.queue.bell.ring()
			continue
		}
		r.yieldToSnapshot(ctx)
		r.queue.gather(ctx)
		switch f := r.queue.take(time.Now(), p); {
		case f == nil:
		case f.full:
			r.background.Go(func() { r.carry(ctx, f) })
		default:
			r.overlap(func() { r.carry(ctx, f) })
		}
	}
}

func (r *Replica) packing(ctx context.Context) (packing, error) {
	limits := r.questions.latest()
	if limits == nil || r.format.Load() == undecidedFormat {
		// Only a replica that has caught up knows that no older one has written a command.
		if err := r.Read(ctx, ledger.Linearizable, func() {}); err != nil {
			return packing{}, err
		}
		limits = r.questions.latest()
	}
	p := packing{batches: r.format.Load() != firstFormat, largest: largestBatch, largestBody: int(limits.GetMaxBodySize())}
	if p.batches {
		p.largest.bytes = min(p.largest.bytes, p.largestBody)
	} else {
		p.largest.bytes = min(p.largest.bytes, p.largestBody, int(limits.GetMaxBatchSize()))
		p.largest.commands = min(p.largest.commands, int(limits.GetMaxBatchEntries()))
	}
	return p, nil
}

// carry appends a batch, and waits until this replica has applied it.
func (r *Replica) carry(ctx context.Context, f *flight) {
	traced := tracing.Untraced(ctx)
	if f.span.IsValid() {
		traced = trace.ContextWithSpanContext(ctx, f.span)
	}
	last, generation, err := r.appendFlight(traced, f)
	maybeStored := err == nil || errors.Is(err, ledger.ErrAppendUnknown)
	if err == nil {
		r.questions.noteCommitted(last)
		err = r.awaitEntry(ctx, last, generation)
	}
	if err == nil {
		err = r.queue.landed(f, time.Now())
	}
	if err == nil {
		return
	}
	if errdefs.ClassOf(err) == errdefs.InvalidArgument {
		err = errdefs.Invalid("command", "does not fit into an entry with its id of %d bytes", idSize).Wrap(err)
	}
	r.noteFailure(err)
	r.queue.failed(f, time.Now(), err, maybeStored)
}

// appendFlight returns the index of the flight's last entry.
func (r *Replica) appendFlight(ctx context.Context, f *flight) (int64, *ledger.Generation, error) {
	defer time.AfterFunc(stallTime, r.needsRoom.ring).Stop()
	to := r.appenders[f.channel]
	if len(f.bodies) == 1 {
		stored, err := to.Append(ctx, f.bodies[0])
		return stored.GetIndex(), stored.GetGeneration(), err
	}
	stored, err := to.AppendBatch(ctx, f.bodies)
	if err != nil {
		return 0, nil, err
	}
	return slices.Max(stored.GetIndexes()), stored.GetGeneration(), nil
}

// awaitEntry waits until the replica has passed an entry. After a recovery, the log may never reach that index.
func (r *Replica) awaitEntry(ctx context.Context, index int64, of *ledger.Generation) error {
	for {
		err := r.next.WaitUntil(ctx, index+1, time.Now().Add(probeInterval))
		if !errors.Is(err, context.DeadlineExceeded) || r.stopped() != nil {
			return err
		}
		if r.questions.latest().GetGeneration().GetId() > of.GetId() {
			return errLost
		}
	}
}
