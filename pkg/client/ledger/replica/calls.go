package replica

import (
	"cmp"
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// NewID returns an id for one command. It is a text of 48 hex digits, which the application may save or hand to its own
// clients. Make it shortly before the first Submit, because it expires after 262,144 other commands with ids.
func (r *Replica) NewID(ctx context.Context) (string, error) {
	id, err := r.newID(ctx)
	if err != nil {
		return "", err
	}
	return id.String(), nil
}

func (r *Replica) newID(ctx context.Context) (commandID, error) {
	if err := r.stopped(); err != nil {
		return commandID{}, err
	}
	committed, recent := r.questions.lastCommitted()
	if !recent {
		bounds, err := r.bounds(ctx)
		if err != nil {
			return commandID{}, err
		}
		committed = bounds.GetCommittedIndex()
	}
	return newCommandID(committed + 1), nil
}

// Submit appends a command, and returns its result once this replica has applied it. It tries again through outages
// until ctx ends. An empty id stands for a new one.
//
// A command is applied at most once for each id, however often and at whichever replicas it is submitted. A later
// Submit with that id gets the first result, whatever its command is.
//
// With ledger.ErrAppendUnknown, the command may be applied now or later. Submit it again with the same id, and never
// with an empty one; the error's metadata has that id as "id". With ErrForgotten, the command may have been applied
// earlier. With any other error, such as ErrBusy, this call has not applied it.
func (r *Replica) Submit(ctx context.Context, id string, command []byte) (result []byte, err error) {
	ctx, span := r.tracer.Start(ctx, "submit")
	defer func() { tracing.End(span, err) }()
	if err := cmp.Or(r.stopped(), ctx.Err()); err != nil {
		return nil, err
	}
	s := &submission{anonymous: id == "", span: span, done: make(chan struct{})}
	if s.anonymous {
		s.id, err = r.newID(ctx)
	} else {
		s.id, err = parseCommandID(id)
	}
	if err != nil {
		return nil, err
	}
	s.body, s.came = command, time.Now()
	s.deadline, _ = ctx.Deadline()
	if err := r.queue.add(s); err != nil {
		return nil, err
	}
	if err := r.await(ctx, s.done); err != nil {
		r.queue.giveUp(s, r.questions.explain(err))
	}
	r.queue.leave(s)
	return s.outcome.forCaller()
}

// await returns nil when a goroutine of Run has closed done.
func (r *Replica) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.next.Done():
		return r.stopped()
	}
}

// Read calls f while the Machine does not change. Several calls of f can run at the same time, so f must only read.
// Commands wait for f, which must not call the Replica.
//
// With ledger.Linearizable, the state contains every command whose Submit had returned at any replica before the call.
// Read then needs a majority of the ledger's members, and waits through outages until ctx ends. With ledger.Local, f
// gets the state as it is, which may be old. A replica that has started without a snapshot first catches up once.
func (r *Replica) Read(ctx context.Context, how ledger.Consistency, f func()) error {
	if err := r.next.Wait(ctx, 0); err != nil {
		return err
	}
	if how == ledger.Local { // A linearizable read catches up anyway.
		if err := r.next.Wait(ctx, r.readableFrom.Load()); err != nil {
			return err
		}
	}
	for pauses := newPauses(); ; {
		if done, err := r.tryRead(ctx, how, f); done || err != nil {
			return err
		}
		if !pauses.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// tryRead does nothing if the ledger has another history than the state. Run then enters that history, or stops.
func (r *Replica) tryRead(ctx context.Context, how ledger.Consistency, f func()) (done bool, err error) {
	var bounds *ledger.Bounds
	if how != ledger.Local && r.stopped() == nil {
		applied := r.next.Load() - 1
		if bounds, err = r.bounds(ctx); err != nil || bounds.GetCommittedIndex() < applied {
			return false, err
		}
		if err := r.next.Wait(ctx, bounds.GetCommittedIndex()+1); err != nil {
			return false, err
		}
	}
	if err := r.access.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer r.access.Release(1)
	if err := r.stopped(); err != nil {
		return false, err
	}
	if bounds != nil && !sameHistory(r.position, bounds) {
		return false, nil
	}
	f()
	return true, nil
}

// noGroupID is the id that a ledger.Position has in a group without an id.
const noGroupID = 1

func sameHistory(p ledger.Position, b *ledger.Bounds) bool {
	sameGroup := p.GroupID <= noGroupID || p.GroupID == b.GetGroupId()
	return sameGroup && p.Generation == b.GetGeneration().GetId()
}
