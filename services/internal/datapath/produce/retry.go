package produce

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// defaultTimeout bounds a put whose context has no deadline.
const defaultTimeout = 10 * time.Second

// putRetrier tries one put until it has an outcome, in the goroutine of its caller.
type putRetrier struct {
	*Appender
	put          Put
	masterSearch client.Search
	lastErr      error // It is the error of the last try that has failed.
	mayBeStored  bool  // One of the failed tries may be stored.
}

// run tries the put until it has an outcome. first is a try that has already ended, or nil.
func (r *putRetrier) run(ctx context.Context, first *Try) ([]*client.Result, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	if count := len(r.put.Messages); count > packedbatch.MaxUnpacked {
		// The put waits for the earlier ones first, or it could hold the memory for which one of them waits.
		if r.put.OrderTicket.Await(ctx) != nil ||
			r.largeBatchSlots.Acquire(ctx, packedbatch.Weight(count)) != nil {
			return nil, asCallError(ctx.Err())
		}
		defer r.largeBatchSlots.Release(packedbatch.Weight(count))
	}
	if r.put.isLarge() {
		r.countLargePut(r.put.ShardKey, 1)
		defer r.countLargePut(r.put.ShardKey, -1)
	}
	r.masterSearch = r.storageClient.Search(ctx, r.put.RetryPolicy != NoRetry)
	defer r.masterSearch.End(ctx)
	results, err := r.tryUntilDone(ctx, first)
	if err != nil && r.mayBeStored {
		err = client.ErrOutcomeUnknown.Wrap(err)
	}
	return results, err
}

func (r *putRetrier) tryUntilDone(ctx context.Context, t *Try) (_ []*client.Result, err error) {
	for ; ; t = nil {
		if t == nil {
			if t, err = r.try(ctx); err != nil {
				return nil, cmp.Or(r.lastErr, err)
			}
		}
		switch {
		case t.err == nil && r.mayBeStored && !client.Stored(t.results[0].GetStatus()):
			reason := client.StatusName(t.results[0].GetStatus())
			return nil, errdefs.New(errdefs.FailedPrecondition, reason, "a later try was refused")
		case t.err == nil:
			if client.Stored(t.results[0].GetStatus()) {
				r.put.OrderTicket.Stored()
			}
			return t.results, nil
		case errors.Is(t.err, errNotQueued):
		case errdefs.ReasonOf(t.err) == sendgroup.ErrNoRoom.Reason: // Later puts of the sender may be stored by now.
			if r.mayBeStored {
				return nil, r.lastErr
			}
			return nil, grpcx.ErrOverloaded
		case errors.Is(t.err, sendgroup.ErrNotNext):
			r.put.OrderTicket.TurnBack()
		default:
			if err = r.prepareRetry(ctx, t); err != nil {
				return nil, err
			}
		}
	}
}

// prepareRetry returns nil when the next try may begin, and else the error of the put.
func (r *putRetrier) prepareRetry(ctx context.Context, t *Try) error {
	r.put.OrderTicket.Repeat()
	failure := r.storageClient.Judge(t.storageAddr, t.err, t.wasSent)
	r.lastErr = failure.Err
	if t.answerLost || failure.MayBeStored {
		r.mayBeStored, r.put.mayBeStored = true, r.put.putID != 0
		failure.Passes = r.put.RetryPolicy == RetryEvenIfUnknown
	}
	switch {
	case !failure.Passes:
		return r.lastErr
	case r.put.OrderTicket.Behind(): // A sender's first put searches for the master, and the others follow it.
		return nil
	}
	return r.masterSearch.Next(ctx, t.storageAddr, r.lastErr)
}

// try makes one try at the node that is taken for the master. An error says that none could begin.
func (r *putRetrier) try(ctx context.Context) (*Try, error) {
	l, err := r.awaitEarlierPuts(ctx)
	if err != nil {
		return nil, err
	}
	done := make(tryWaiter)
	t := &Try{listener: done, storageAddr: l.addr}
	t.prepare(ctx, &r.put)
	if len(l.enqueue([]*Try{t})) == 0 {
		l.awaitTry(ctx, done)
		r.put.Trail.add(t)
	} else if t.err = l.closeReason(); t.err == nil {
		t.err = errNotQueued
	}
	return t, nil
}

// awaitEarlierPuts returns the link on which the put can follow the earlier puts of its sender.
func (r *putRetrier) awaitEarlierPuts(ctx context.Context) (*storageLink, error) {
	began := time.Now()
	for awaited := (*storageLink)(nil); ctx.Err() == nil; {
		l, err := r.linkToMaster(r.shard())
		if err != nil {
			return nil, err
		}
		if r.lastErr != nil || awaited != nil && awaited.addr != l.addr {
			r.masterSearch.Waited(began, r.lastErr, nil)
		}
		if l == awaited || !r.put.OrderTicket.Behind() {
			return l, nil
		}
		r.put.OrderTicket.To(l.addr)
		if awaited = l; errors.Is(r.put.OrderTicket.AwaitOrMove(ctx, l), sendorder.ErrMoved) {
			awaited = nil
			if ahead := r.linkAhead(); ahead == nil || ahead.addr != l.addr {
				r.masterSearch.Waited(began, r.lastErr, nil)
			}
		}
	}
	err := asCallError(ctx.Err())
	r.masterSearch.Waited(began, r.lastErr, err)
	return nil, err
}

// shard chooses among the links to a storage. A change of the link waits for the answers to the earlier puts, so a
// small put follows them on the link for large puts for as long as its sender has a large put under way.
func (r *putRetrier) shard() int {
	ahead := r.linkAhead()
	if r.put.isLarge() || ahead != nil && ahead.shard == largePutShard && r.hasLargePuts(r.put.ShardKey) {
		return largePutShard
	}
	return int(r.put.ShardKey % r.linksPerStorage)
}

// linkAhead returns the link that has the sender's previous put, or nil.
func (r *putRetrier) linkAhead() *storageLink {
	l, _ := r.put.OrderTicket.StreamAhead().(*storageLink)
	return l
}
