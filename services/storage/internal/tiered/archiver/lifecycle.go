package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// This file deals with objects that a bucket's own rules have locked, or have moved to cold storage.

const (
	// After maxRefusals refused deletions in a row, a pass tries only one in so many, until one succeeds.
	maxRefusals = 100
	// lockedWarningTTL outlasts the time that a locked object waits for its next deletion marker to become due.
	lockedWarningTTL = 48 * time.Hour
	// epochCopyInterval is the least time between two copies of an epoch object, and between an idle master's checks.
	epochCopyInterval = 24 * time.Hour
)

// warningKind is the cause of a warning in the status, such as cold or locked objects.
type warningKind int

const (
	coldInExpiry warningKind = iota
	coldInListing
	coldEpoch
	lockedInExpiry
	divergentHistory
	warningKinds
)

// errorCount counts objects that have the same problem, and keeps the error of the first.
type errorCount struct {
	firstErr *errdefs.Error
	count    int
}

func (t *errorCount) add(err error) {
	t.firstErr, t.count = cmp.Or(t.firstErr, errdefs.As(err)), t.count+1
}

func (t *errorCount) addColdObjects(l remote.Listing) {
	for n, err := range l.Damaged {
		if l.IsCold(n) {
			t.add(err)
		}
	}
}

// setWarning replaces the warning of a kind in the status, and logs it if it is new.
func (s *session) setWarning(source warningKind, t errorCount) {
	s.mu.Lock()
	defer s.publishAndUnlock()
	was := s.warnings[source]
	if s.warnings[source] = (failure{}); t.firstErr == nil {
		return
	}
	e := t.firstErr.With("objects", t.count)
	if s.warnings[source] = (failure{err: e, since: cmp.Or(was.since, time.Now())}); was.err == nil {
		s.opts.Log.Warn("the archive has cold or locked objects; uploads go on",
			"reason", e.Reason, "error", errorText(e), "remedy", e.Remedy)
	}
}

// warningsToProto returns one warning for each reason.
func (f *statusData) warningsToProto() (all []*storagev1.ArchiveFailure) {
	for _, n := range f.warnings {
		if n.err != nil && (len(all) == 0 || all[len(all)-1].GetReason() != n.err.Reason) {
			all = append(all, n.toProto())
		}
	}
	return all
}

// delete removes an object unless the bucket has locked it. A locked object stays unneeded, so later passes try again.
func (p *expiryPass) delete(ctx context.Context, n archive.Name, size int64) error {
	var err error = bucket.ErrLocked
	if p.refusedDeletesInARow < maxRefusals || p.refusedDeletesInARow%maxRefusals == 0 {
		err = p.archive.Delete(ctx, n)
	}
	switch {
	case err == nil:
		p.refusedDeletesInARow = 0
		p.subtractSize(n, size)
	case errors.Is(err, bucket.ErrLocked):
		p.refusedDeletesInARow++
		p.lockedErrors.add(err)
	default:
		return err
	}
	return nil
}

// warnOfLockedObjects keeps the warning of an earlier pass until the locked objects have been tried again.
func (p *expiryPass) warnOfLockedObjects() {
	if p.lockedErrors.count > 0 {
		p.lockedObjectSeenAt = time.Now()
	} else if time.Since(p.lockedObjectSeenAt) < p.opts.toRealTime(lockedWarningTTL) {
		return
	}
	p.setWarning(lockedInExpiry, p.lockedErrors)
}

// readEpochHistory returns the history in the first object of an epoch that can be read. Without one, it returns nil
// and the cold objects. Copies have earlier times than their originals, so the newest copy is tried first.
func (s *session) readEpochHistory(
	ctx context.Context, epochs []archive.Name, e epochs.Key,
) (_ epochs.History, cold errorCount, _ error) {
	for _, n := range epochs {
		if n.Epoch != e {
			continue
		}
		h, err := s.archive.ReadHistory(ctx, n)
		if !remote.Unreadable(err) {
			return h, errorCount{}, err
		} else if errors.Is(err, bucket.ErrCold) {
			cold.add(err)
		}
	}
	return nil, cold, nil
}

// coldEpochObjectCopier is the task that copies the master's epoch object when it has turned cold. That object is as
// old as the master's start, and both the next master and a restore of the latest state need it.
type coldEpochObjectCopier struct {
	*session
	// pointTimeAtRead is the time of the newest restore point when the object was last read.
	pointTimeAtRead, readAt, copiedAt time.Time
}

func (e *coldEpochObjectCopier) step(ctx context.Context) error {
	if time.Since(e.readAt) < masterCheckIntervals*e.opts.UploadInterval {
		return nil
	}
	point := e.publishedStatus.Load().progress.newestPointTime
	if point.Equal(e.pointTimeAtRead) && time.Since(e.readAt) < epochCopyInterval {
		return nil
	}
	var own []archive.Name
	var history epochs.History
	err := e.withInventory(func(k *bucketInventory, l archive.Log) {
		history = l.History
		for _, n := range k.Names {
			if n.Kind == archive.KindEpoch && n.Epoch == e.epoch {
				own = append(own, n)
			}
		}
	})
	if err != nil {
		return err
	}
	slices.SortFunc(own, func(a, b archive.Name) int { return cmp.Compare(a.Time, b.Time) })
	_, cold, err := e.readEpochHistory(ctx, own, e.epoch)
	if err != nil {
		return err
	}
	if cold.count > 0 && time.Since(e.copiedAt) >= epochCopyInterval {
		e.setWarning(coldEpoch, cold)
		// A later time would move the beginning of the archive, which distinguishes gaps from its start.
		n := archive.Name{Kind: archive.KindEpoch, Epoch: e.epoch, Time: own[0].Time - 1}
		if err := e.uploadObject(ctx, n, object.EncodeHistory(history)); err != nil {
			return err
		}
		e.copiedAt = time.Now()
	} else if time.Since(e.copiedAt) >= epochCopyInterval { // The warning stays for a day, as other objects turn cold too.
		e.setWarning(coldEpoch, errorCount{})
	}
	e.pointTimeAtRead, e.readAt = point, time.Now()
	return nil
}
