package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// purgeTimeout leaves no time for a recovery between the check of the generation and the purge.
	purgeTimeout = 5 * time.Second
	// roomInterval is the least time between two attempts to make room in a full ledger.
	roomInterval = 250 * time.Millisecond
	// stallTime is how long an append may take before the replica asks whether a member's disk is full.
	stallTime = time.Second
)

var errNothingToPurge = errdefs.New(errdefs.ResourceExhausted, "NOTHING_TO_PURGE",
	"the log has no entries before its newest complete snapshot").
	WithRemedy("enlarge the members' disks to five times the snapshot's size; commands then go on by themselves")

// purge is one try. It checks the generation first, because a recovery may have lost the snapshot's end.
func (r *Replica) purge(ctx context.Context, floor int64, history ledger.Position) (*ledger.Purged, error) {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	bounds, err := r.client.Bounds(ctx, ledger.Linearizable)
	switch {
	case err != nil:
		return nil, err
	case !sameHistory(history, bounds):
		return nil, errRecovered
	}
	return r.client.Purge(ctx, floor)
}

// noteFailure takes the error of a call of the ledger, or nil.
func (r *Replica) noteFailure(err error) {
	if errors.Is(err, vfs.ErrNoSpace) {
		r.shortage.noteFull()
		r.refusedAsFull.Store(true)
		r.needsRoom.ring()
	}
}

// hasFullMember asks the members. A leader with room refuses nothing, but commits nothing if its followers have none.
func (r *Replica) hasFullMember(ctx context.Context) bool {
	return slices.ContainsFunc(r.client.Addresses(), func(address string) bool {
		ctx, cancel := context.WithTimeout(ctx, stallTime)
		defer cancel()
		member, err := r.client.Admin(address)
		if err != nil {
			return false
		}
		status, err := member.Status(ctx)
		return err == nil && status.GetDiskFull()
	})
}

// makeRoom purges a full ledger up to its newest complete snapshot, until ctx ends. A regular purge cannot help then,
// because it needs room for a new snapshot first.
func (r *Replica) makeRoom(ctx context.Context) {
	var warnedAt time.Time
	for r.options.Purge && r.needsRoom.wait(ctx) {
		if !r.refusedAsFull.Load() && !r.hasFullMember(ctx) {
			backoff.Sleep(ctx, stallTime)
			continue
		}
		r.shortage.noteFull()
		err := r.purgeToNewest(ctx)
		if err != nil && ctx.Err() == nil && time.Since(warnedAt) > warningInterval {
			warnedAt = time.Now()
			r.options.Logger.Error("the ledger is full, and the replica cannot purge it", slog.Any("error", err))
		}
		backoff.Sleep(ctx, roomInterval)
		r.refusedAsFull.Store(false) // Such a refusal may be from before the purge.
	}
}

func (r *Replica) purgeToNewest(ctx context.Context) error {
	bounds, err := r.bounds(ctx)
	if err != nil {
		return err
	}
	newest, index, err := r.findEnd(ctx, bounds.GetFirstIndex()+1, bounds.GetCommittedIndex(), objections{})
	switch {
	case err != nil:
		return err
	case index < 0:
		return errNothingToPurge
	case r.agreement.differsAfter(newest.mark):
		return ErrDiverged
	}
	history := ledger.Position{GroupID: bounds.GetGroupId(), Generation: bounds.GetGeneration().GetId()}
	if _, err := r.purge(ctx, newest.mark, history); err != nil {
		return err
	}
	r.options.Logger.Warn("the ledger was full, and was purged up to its newest snapshot; give its members larger disks",
		slog.Int64("index", newest.mark))
	return nil
}
