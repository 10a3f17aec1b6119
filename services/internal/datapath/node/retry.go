package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

const (
	// defaultTimeout bounds a put whose context has no deadline.
	defaultTimeout = 10 * time.Second
	// maxRequeues is how often a node may reject a put because an earlier put of its sender has failed. The put then
	// waits until the earlier ones have ended. Otherwise a node that refuses everything, as with a full disk, would get
	// all waiting puts again for each of them.
	maxRequeues = 3
)

// retrier tries one put until it has an outcome, in the goroutine of its caller.
type retrier struct {
	*Appender
	put         Put
	search      client.Search
	failure     error // It is the error of the last try that has failed.
	mayBeStored bool  // One of the failed tries may be stored.

	requeuedBy string // It is the last node that has made the put queue again.
	requeues   int    // It counts how often that node has done so.
}

// run goes on after the first try, or begins with it if that is nil.
func (d *retrier) run(ctx context.Context, first *Try) ([]*client.Result, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	if count := len(d.put.Messages); count > packedbatch.MaxUnpacked {
		// The put waits for the earlier ones first, or it could hold the memory for which one of them waits.
		if d.put.Turn.Await(ctx, nil) != nil || d.largeBatches.Acquire(ctx, packedbatch.Weight(count)) != nil {
			return nil, asCallError(ctx.Err())
		}
		defer d.largeBatches.Release(packedbatch.Weight(count))
	}
	d.search = d.storages.Search(ctx, d.put.Retries != NoRetry)
	defer d.search.End(ctx)
	results, err := d.repeat(ctx, first)
	if err != nil && d.mayBeStored {
		err = client.ErrOutcomeUnknown.Wrap(err)
	}
	return results, err
}

func (d *retrier) repeat(ctx context.Context, t *Try) (_ []*client.Result, err error) {
	for ; ; t = nil {
		if t == nil {
			if t, err = d.try(ctx); err != nil {
				return nil, cmp.Or(d.failure, err)
			}
		}
		switch {
		case t.err == nil && d.mayBeStored && !client.Stored(t.results[0].GetStatus()):
			reason := client.StatusName(t.results[0].GetStatus())
			return nil, errdefs.New(errdefs.FailedPrecondition, reason, "a later try was refused")
		case t.err == nil:
			return t.results, nil
		case errors.Is(t.err, errNotQueued):
		case errors.Is(t.err, sendgroup.ErrNotNext), errors.Is(t.err, errNoSendGroups):
			d.requeue(t.addr)
		default:
			if err = d.afterFailure(ctx, t); err != nil {
				return nil, err
			}
		}
	}
}

// requeue records that a node has not stored the put, for no fault of the put's own.
func (d *retrier) requeue(addr string) {
	d.put.Turn.TurnBack()
	if d.requeuedBy != addr {
		d.requeuedBy, d.requeues = addr, 0
	}
	if d.requeues++; d.requeues >= maxRequeues {
		d.put.Turn.Repeat()
	}
}

// afterFailure returns nil when the next try may begin, and else the error of the put.
func (d *retrier) afterFailure(ctx context.Context, t *Try) error {
	d.put.Turn.Repeat()
	failure := d.storages.Judge(t.addr, t.err, t.wasSent)
	d.failure = failure.Err
	if t.answerLost || failure.MayBeStored {
		d.mayBeStored, d.put.repeated = true, d.put.id != 0
		failure.Passes = d.put.Retries == RetryEvenIfUnknown
	}
	switch {
	case !failure.Passes:
		return d.failure
	case d.put.Turn.Behind(): // A sender's first put searches for the master, and the others follow it.
		return nil
	}
	return d.search.Next(ctx, t.addr, d.failure)
}

// try makes one try at the node that is taken for the master. An error says that none could begin.
func (d *retrier) try(ctx context.Context) (*Try, error) {
	l, err := d.awaitEarlierPuts(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := l.closeReason(); errors.Is(err, errNoSendGroups) {
		return d.tryUnary(ctx, l.addr)
	}
	done := make(waiter)
	t := &Try{sender: done, addr: l.addr}
	t.prepare(ctx, &d.put)
	if len(l.add([]*Try{t})) == 0 {
		l.await(ctx, done)
	} else if _, t.err = l.closeReason(); t.err == nil {
		t.err = errNotQueued
	}
	return t, nil
}

// awaitEarlierPuts returns the link on which the put can follow the earlier puts of its sender.
func (d *retrier) awaitEarlierPuts(ctx context.Context) (*link, error) {
	shard := int(d.put.ShardKey % d.shards)
	if d.put.isLarge() {
		shard = largePutShard
	}
	began := time.Now()
	for awaited := (*link)(nil); ctx.Err() == nil; {
		l, err := d.link(shard)
		if err != nil {
			return nil, err
		}
		if d.failure != nil || awaited != nil && awaited.addr != l.addr {
			d.search.Waited(began, d.failure, nil)
		}
		if l == awaited || !d.put.Turn.Behind() {
			return l, nil
		}
		d.put.Turn.To(l.addr)
		if awaited = l; errors.Is(d.put.Turn.AwaitOrMove(ctx, l), turn.ErrMoved) {
			awaited = nil
			d.search.Waited(began, d.failure, nil)
		}
	}
	err := asCallError(ctx.Err())
	d.search.Waited(began, d.failure, err)
	return nil, err
}

// tryUnary makes one try by a call of Put or PutBatch, for a storage that refuses SendGroups.
func (d *retrier) tryUnary(ctx context.Context, addr string) (*Try, error) {
	d.put.Turn.To(addr)
	if err := d.put.Turn.Await(ctx, nil); err != nil {
		return nil, asCallError(err)
	}
	t := &Try{addr: addr}
	t.prepare(ctx, &d.put)
	messages := make([]*client.Message, len(t.send.Messages))
	for i := range messages {
		m := t.send.Messages[i].Proto()
		m.QueueId, m.Routed = &t.send.Queue, new(true)
		if t.send.PutID != 0 {
			m.PutId = new(t.send.PutID + uint64(i))
		}
		if t.send.FirstTry != 0 {
			m.Repeat = &storagev1.Repeat{FirstTryTimestamp: t.send.FirstTry, AgeMs: t.send.Age}
		}
		messages[i] = m
	}
	if !trace.SpanFromContext(ctx).IsRecording() {
		ctx = tracing.Untraced(ctx)
	}
	t.results, t.wasSent, t.err = d.storages.PutAt(turn.With(ctx, d.put.Turn), addr, messages, t.send.Batch)
	return t, nil
}
