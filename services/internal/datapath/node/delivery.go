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
	// defaultTime bounds a put whose context has no deadline.
	defaultTime = 10 * time.Second
	// maxTurnBacks is how often a put follows others to a node in vain. It then waits until they have ended. Otherwise
	// a node that refuses everything, as with a full disk, would get the whole line again for each put of it.
	maxTurnBacks = 3
)

// delivery tries one put until it has an outcome, in the goroutine of its caller.
type delivery struct {
	*Appender
	put     Put
	search  client.Search
	failure error // is the error of the last try that has failed.
	unknown bool  // One of these tries may be stored.

	turnedBackBy string // is the address of the last node that has turned the put back.
	turnBacks    int    // counts how often that node has done so.
}

// run goes on after the first try, or begins with it if that is nil.
func (d *delivery) run(ctx context.Context, first *Try) ([]*client.Result, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTime)
		defer cancel()
	}
	if count := len(d.put.Messages); count > packedbatch.MaxUnpacked {
		// The turn comes first, or a put could hold the room for which an earlier one waits.
		if d.put.Turn.Await(ctx, nil) != nil || d.large.Acquire(ctx, packedbatch.Weight(count)) != nil {
			return nil, asCallError(ctx.Err())
		}
		defer d.large.Release(packedbatch.Weight(count))
	}
	d.search = d.storages.Search(ctx, d.put.Retries != Never)
	defer d.search.End(ctx)
	results, err := d.repeat(ctx, first)
	if err != nil && d.unknown {
		err = client.ErrOutcomeUnknown.Wrap(err)
	}
	return results, err
}

func (d *delivery) repeat(ctx context.Context, t *Try) (_ []*client.Result, err error) {
	for ; ; t = nil {
		if t == nil {
			if t, err = d.try(ctx); err != nil {
				return nil, cmp.Or(d.failure, err)
			}
		}
		switch {
		case t.err == nil && d.unknown && !client.Stored(t.results[0].GetStatus()):
			reason := client.StatusName(t.results[0].GetStatus())
			return nil, errdefs.New(errdefs.FailedPrecondition, reason, "a later try was refused")
		case t.err == nil:
			return t.results, nil
		case errors.Is(t.err, errNotQueued):
		case errors.Is(t.err, sendgroup.ErrNotNext), errors.Is(t.err, errNoGroups):
			d.turnBack(t.addr)
		default:
			if err = d.afterFailure(ctx, t); err != nil {
				return nil, err
			}
		}
	}
}

// turnBack notes that a node has not stored the put, for no fault of the put's own.
func (d *delivery) turnBack(addr string) {
	d.put.Turn.TurnBack()
	if d.turnedBackBy != addr {
		d.turnedBackBy, d.turnBacks = addr, 0
	}
	if d.turnBacks++; d.turnBacks >= maxTurnBacks {
		d.put.Turn.Repeat()
	}
}

// afterFailure returns nil when the next try may begin, and else the error of the put.
func (d *delivery) afterFailure(ctx context.Context, t *Try) error {
	d.put.Turn.Repeat()
	failure := d.storages.Judge(t.addr, t.err, t.left)
	d.failure = failure.Err
	if t.lost || failure.MayBeStored {
		d.unknown, d.put.repeated = true, d.put.id != 0
		failure.Passes = d.put.Retries == EvenIfUnknown
	}
	switch {
	case !failure.Passes:
		return d.failure
	case d.put.Turn.Behind(): // The first put of a line searches for the master, and the others follow it.
		return nil
	}
	return d.search.Next(ctx, t.addr, d.failure)
}

// try makes one try at the node that is taken for the master. An error says that none could begin.
func (d *delivery) try(ctx context.Context) (*Try, error) {
	l, err := d.awaitTurn(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := l.closure(); errors.Is(err, errNoGroups) {
		return d.tryPlainly(ctx, l.addr)
	}
	done := make(waiter)
	t := &Try{sender: done, addr: l.addr}
	t.prepare(ctx, &d.put)
	if len(l.add([]*Try{t})) == 0 {
		l.await(ctx, done)
	} else if _, t.err = l.closure(); t.err == nil {
		t.err = errNotQueued
	}
	return t, nil
}

// awaitTurn returns the link on which the put can follow the earlier puts of its line.
func (d *delivery) awaitTurn(ctx context.Context) (*link, error) {
	lane := int(d.put.Lane % d.lanes)
	if d.put.large() {
		lane = largeLane
	}
	began := time.Now()
	for awaited := (*link)(nil); ctx.Err() == nil; {
		l, err := d.link(lane)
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

// tryPlainly is try for a storage that takes no groups.
func (d *delivery) tryPlainly(ctx context.Context, addr string) (*Try, error) {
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
	t.results, t.left, t.err = d.storages.PutAt(turn.With(ctx, d.put.Turn), addr, messages, t.send.Batch)
	return t, nil
}
