package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of this package. An error of the ledger keeps its own class and reason.
var (
	// ErrForgotten is the answer to a retry that the record of applied commands no longer covers.
	ErrForgotten = errdefs.New(errdefs.FailedPrecondition, "COMMAND_FORGOTTEN",
		"the id is too old to tell whether its command was applied; it was not applied again").
		WithRemedy("read the state, and submit the command with a new id if it is still needed")
	// ErrNoSnapshot ends Run if the entries that the replica needs are purged, and no complete snapshot replaces them.
	ErrNoSnapshot = errdefs.New(errdefs.DataLoss, "NO_SNAPSHOT",
		"the ledger has deleted entries that this replica needs, and has no complete snapshot that covers them").
		WithRemedy("remove fileReservedTime and maxLogSize from the ledger's settings, and do not purge it by hand; " +
			"then call Snapshot at a replica that still runs")
	// ErrSnapshotTooLarge says that a snapshot was given up at Options.MaxSnapshotSize.
	ErrSnapshotTooLarge = errdefs.New(errdefs.ResourceExhausted, "SNAPSHOT_TOO_LARGE",
		"the snapshot is larger than its limit, so it was not saved, and nothing was purged").
		WithRemedy("raise Options.MaxSnapshotSize at all replicas, or keep less state")
	// ErrBusy refuses a command that could not be applied before its deadline. The command was not stored.
	ErrBusy = errdefs.New(errdefs.ResourceExhausted, "REPLICA_BUSY",
		"the replica has more commands than it can apply in time, so this one was not stored").
		WithRemedy("try again later, or submit fewer commands")
	// ErrTooOld ends Run at a command for which Apply has returned TooOld().
	ErrTooOld = errdefs.New(errdefs.FailedPrecondition, "MACHINE_TOO_OLD",
		"this release of the application does not understand a command").
		WithRemedy("upgrade this replica, and it goes on at that command")
	// ErrDiverged says that two replicas have had different results. No snapshot is completed, and nothing is purged.
	ErrDiverged = errdefs.New(errdefs.DataLoss, "REPLICAS_DIVERGED",
		"two replicas have had different results for the same commands, so nothing is purged").
		WithRemedy("make Apply act alike everywhere, and start each replica that was wrong with an empty directory")
	// ErrStopped is the answer to calls after Run has returned. It wraps Run's error.
	ErrStopped = errdefs.New(errdefs.Unavailable, "REPLICA_STOPPED", "the replica has stopped")
)

var (
	errResultForgotten = ErrForgotten.WithMsg("the command was applied, but its result is no longer recorded").
				WithRemedy("do not submit it again")
	errForeignID = errdefs.Invalid("id", "is of another ledger, or from before a recovery; the command was not applied").
			WithRemedy("submit the command only with a new id from now on")
	errDamaged = errdefs.New(errdefs.DataLoss, "SNAPSHOT_DAMAGED", "the snapshot is incomplete or damaged")
	errNewer   = errdefs.New(errdefs.FailedPrecondition, "NEWER_FORMAT",
		"a newer version of the package replica has written this entry").WithRemedy("upgrade this replica")
	errRefused = errdefs.New(errdefs.FailedPrecondition, "SNAPSHOT_REFUSED", "the Machine could not restore a snapshot").
			WithRemedy("run a release that can read it, or call Snapshot at a replica whose snapshots this one can read")
	errDirectory = errdefs.New(errdefs.FailedPrecondition, "DIRECTORY_UNUSABLE", "the snapshot could not be saved").
			WithRemedy("give Options.Dir room for three snapshots, and start the replica again")
	errRecovered = ledger.ErrGenerationChanged.
			WithMsg("the ledger was recovered while the snapshot was appended, so nothing was purged").
			WithRemedy("take another snapshot")
)

func unknownOutcome(id commandID, cause error) error {
	return ledger.ErrAppendUnknown.WithMsg("it is not known whether the command is applied").
		WithRemedy("submit it again with the id %s; with an empty or new id it may be applied twice", id).
		With("id", id).Wrap(cause)
}

// explained returns the error of a context with the reason why the call has taken so long, if that is known.
func explained(err, reason error) error {
	if reason == nil || err != context.DeadlineExceeded { //nolint:errorlint // A wrapped one has its explanation.
		return err
	}
	return fmt.Errorf("%w: %w", err, reason)
}

// passing reports whether a call of the ledger may succeed when it is repeated.
func passing(err error) bool {
	for _, known := range []error{ledger.ErrNotLeader, ledger.ErrAppendUnknown, ledger.ErrWindowPassed} {
		if errors.Is(err, known) {
			return true
		}
	}
	switch errdefs.ClassOf(err) {
	case errdefs.Unavailable, errdefs.ResourceExhausted, errdefs.DeadlineExceeded, errdefs.Aborted:
		return !attempt.Refused(err) && !errors.Is(err, ErrSnapshotTooLarge)
	default:
		return false
	}
}

func newPauses() backoff.Backoff {
	return backoff.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
}

// persist repeats a call of the ledger through an outage, until ctx ends or the replica stops.
func persist[T any](ctx context.Context, r *Replica, call func() (T, error)) (T, error) {
	pauses := newPauses()
	for {
		answer, err := call()
		r.noteFailure(err)
		if err == nil || !passing(err) || !pauses.Wait(ctx) {
			return answer, err
		}
		if stopped := r.stopped(); stopped != nil {
			return answer, stopped
		}
	}
}
