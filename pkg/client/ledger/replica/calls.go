package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// NewID returns an id for one command. It is a text of 48 hex digits, which the application may save or hand to its own
// clients. Make it shortly before the first Submit, because it expires after 262,144 commands of all replicas.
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
	committed, known := r.recent.load()
	if !known {
		bounds, err := r.bounds(ctx)
		if err != nil {
			return commandID{}, err
		}
		committed = bounds.GetCommittedIndex()
	}
	return newCommandID(committed + 1), nil
}

// bounds asks for the commit index, as of a moment within the call.
func (r *Replica) bounds(ctx context.Context) (*ledger.Bounds, error) {
	bounds, err := persist(ctx, r, func() (*ledger.Bounds, error) { return r.client.Bounds(ctx, ledger.Linearizable) })
	if err == nil {
		r.recent.store(bounds.GetCommittedIndex())
	}
	return bounds, err
}

// Submit appends a command, and returns its result once this replica has applied it. It tries again through outages
// until ctx ends. An empty id stands for a new one.
//
// A command is applied at most once for each id, however often and at whichever replicas it is submitted. A later
// Submit with that id gets the first result, whatever its command is.
//
// With ledger.ErrAppendUnknown, the command may be applied now or later. Submit it again with the same id, and never
// with an empty one; the error's metadata has that id as "id". With ErrForgotten, the command may have been applied
// earlier. With any other error, this call has not applied it.
func (r *Replica) Submit(ctx context.Context, id string, command []byte) ([]byte, error) {
	if err := r.stopped(); err != nil {
		return nil, err
	}
	key, err := r.idFor(ctx, id)
	if err != nil {
		return nil, err
	}
	waiting := r.submissions.join(key)
	defer r.submissions.leave(key, waiting)
	body, maybeStored := encodeCommand(key, command), false
	stored, err := persist(ctx, r, func() (*ledger.Result, error) {
		stored, err := r.commands.Append(ctx, body)
		maybeStored = maybeStored || err == nil || errors.Is(err, ledger.ErrAppendUnknown)
		return stored, err
	})
	if err == nil {
		r.recent.store(stored.GetCommittedIndex())
		err = r.await(ctx, waiting)
	}
	switch {
	case waiting.isSettled():
		return waiting.outcome.forCaller()
	case maybeStored:
		return nil, ledger.ErrAppendUnknown.WithMsg("it is not known whether the command is applied").
			WithRemedy("submit it again with the id %s; with an empty or new id it may be applied twice", key).
			With("id", key).Wrap(err)
	case errdefs.ClassOf(err) == errdefs.InvalidArgument:
		return nil, errdefs.Invalid("command", "does not fit into an entry with its id of %d bytes", idSize).Wrap(err)
	}
	return nil, err
}

func (r *Replica) idFor(ctx context.Context, text string) (commandID, error) {
	if text == "" {
		return r.newID(ctx)
	}
	return parseCommandID(text)
}

// await returns nil when Run has settled what the caller waits for.
func (r *Replica) await(ctx context.Context, w *waiter) error {
	select {
	case <-w.settled:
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
	r.mu.RLock()
	defer r.mu.RUnlock()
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

// recentIndex is a commit index that the ledger has reported within the last second. An id with an older one could
// expire before its first use.
type recentIndex struct {
	mu    sync.Mutex
	index int64
	at    time.Time
}

func (r *recentIndex) store(index int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index, r.at = index, time.Now()
}

func (r *recentIndex) load() (index int64, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index, time.Since(r.at) < time.Second
}
