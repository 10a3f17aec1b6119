package catalogue

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// ErrBehind says that the archive has neither a segment nor a gap for bytes that the node no longer has.
var ErrBehind = errdefs.New(errdefs.Unavailable, "ARCHIVE_BEHIND_LOG",
	"the archive does not reach this node's log yet, so consumers of older messages wait").
	WithRemedy("let the master catch up; it needs the same archive.url, and `tandemctl status` says what it lacks")

var (
	errMissing = errdefs.New(errdefs.DataLoss, "ARCHIVE_OBJECT_MISSING",
		"an object is missing although it has not expired, so consumers of its messages wait").
		WithRemedy("correct archive.url, or put the missing objects there, also those of a log from which this one was " +
			"restored; if they are lost or were deleted on purpose, run `tandemctl archive give-up`")
	errHole         = errMissing.WithMsg("the archive lacks older messages that it has had, so their consumers wait")
	errDamagedIndex = errdefs.New(errdefs.DataLoss, "ARCHIVE_INDEX_DAMAGED",
		"the list of a segment's messages is damaged, so their consumers wait").
		WithRemedy("put the original object back, or reset the consumers' offsets to a later time")
	errDisk = errdefs.New(errdefs.Unavailable, "ARCHIVE_CATALOGUE_FAILS",
		"the catalogue of the archive cannot be kept on the local disk, so consumers of old messages may wait").
		WithRemedy("make room on the disk, or check it")
)

// faultCause says why an object cannot be read. Pages store its value.
type faultCause int64

const (
	causeMissing faultCause = iota
	causeDamaged
	causeCold
	// causeRecords comes without a fault. The objects are valid, but some records were damaged before their upload.
	causeRecords
)

func causeOf(err error) faultCause {
	switch {
	case errors.Is(err, object.ErrDamaged):
		return causeDamaged
	case errors.Is(err, bucket.ErrCold):
		return causeCold
	}
	return causeMissing
}

func faultError(n archive.Name, cause faultCause) *errdefs.Error {
	switch cause {
	case causeMissing:
		if n.Time == 0 { // Not even the name of an object is known.
			return errHole.With("from", n.From).With("to", n.To)
		}
		return errMissing.With("object", n)
	case causeCold:
		return bucket.ErrCold.With("object", n)
	default:
		return errDamagedIndex.With("object", n)
	}
}

const (
	// failureGrace is how long a failure that may pass by itself is not shown.
	failureGrace = 10 * time.Second
	// quietTime is how long damage that a read has met is shown, and how long a reason is not logged again.
	quietTime = 10 * time.Minute
	// fetchFailureTTL is how long a reader's failed request is shown. It outlasts the timeout of the reader's next
	// request. If the reader has left, no request shows that the bucket is back.
	fetchFailureTTL = 90 * time.Second
)

// failureSource is a source of failures. The status shows the first one that has any.
type failureSource int

const (
	taskIndex  failureSource = iota // this task blocks retention, so a lasting fault must not hide its failure
	taskFault                       // what the view has found
	taskDamage                      // a read has met damage
	taskFetch
	tasks
)

type failure struct {
	err         *errdefs.Error
	since, last time.Time
}

func (f failure) isShown(t failureSource) bool {
	if f.err == nil {
		return false
	}
	lasts := f.last.Sub(f.since) >= failureGrace
	switch t {
	case taskIndex:
		return lasts
	case taskDamage:
		return time.Since(f.last) < quietTime
	case taskFetch:
		return lasts && time.Since(f.last) < fetchFailureTTL
	default:
		return true
	}
}

// recordTaskResult records how a task's last step went.
func (c *Catalogue) recordTaskResult(t failureSource, err error) {
	e := errdefs.As(err)
	if e == nil && err != nil {
		e = bucket.ErrUnavailable.Wrap(err)
	}
	c.mu.Lock()
	f := &c.failures[t]
	if e == nil || time.Since(f.last) > 2*quietTime && t != taskFault {
		*f = failure{}
	}
	if e != nil {
		*f = failure{e, cmp.Or(f.since, time.Now()), time.Now()}
	}
	// A lasting failure is logged once.
	log := f.isShown(t) && time.Since(c.failureLoggedAt[e.Reason]) > 2*quietTime
	if f.isShown(t) {
		c.failureLoggedAt[e.Reason] = time.Now()
	}
	c.mu.Unlock()
	if log {
		c.opts.Log.Warn("old messages cannot be read from the archive",
			"reason", e.Reason, "error", e.WithRemedy("").Error(), "remedy", e.Remedy)
	}
}

// observeFetch takes the result of a reader's request for an object. The indexer finds out why one is missing.
func (c *Catalogue) observeFetch(ctx context.Context, n archive.Name, err error) {
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, bucket.ErrNoObject):
		c.mu.Lock()
		c.segmentsMissingObjects[n.Range] = true
		c.mu.Unlock()
		c.wakeIndexer.Send()
	case errors.Is(err, object.ErrDamaged):
		c.recordTaskResult(taskDamage, errdefs.As(err).
			WithRemedy("put the original object back, or skip its messages; for a pack, run `tandemctl archive give-up`"))
	default:
		c.recordTaskResult(taskFetch, err)
	}
}

// Failure returns why old messages cannot be read, or nil. It makes no request.
func (c *Catalogue) Failure() *storagev1.ArchiveFailure {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t, f := range c.failures {
		if f.isShown(failureSource(t)) {
			return &storagev1.ArchiveFailure{
				Reason: f.err.Reason, Message: f.err.WithRemedy("").Error(), Remedy: f.err.Remedy,
				Since: timestamppb.New(f.since),
			}
		}
	}
	return nil
}
