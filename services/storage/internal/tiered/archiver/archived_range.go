package archiver

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var errNotBegun = errdefs.New(errdefs.Unavailable, "ARCHIVE_NOT_BEGUN", "this node has not written to the archive yet").
	WithRemedy("repeat the command; `tandemctl status` says what keeps the master from its archive")

// RangeTracker is what a node remembers of its archive, wherever archive.url points now. No method waits.
type RangeTracker interface {
	// Archived returns the range of the log that the archive has had.
	Archived() archive.Range
	// Extend records that the master of an epoch has seen a range in the archive.
	Extend(epoch epochs.Key, seen archive.Range)
	// Recheck says that the bucket has none of the earlier epochs, so it may have lost older messages too.
	Recheck()
}

// updateProgress measures the progress, and extends the node's archived range. The caller holds the lock.
func (s *session) updateProgress(k *bucketInventory, l archive.Log) {
	p := &s.progress
	p.measure(k, l)
	if s.opts.ArchivedRange != nil && p.measured && k.archiveCreatedAt() != 0 && p.segmentsEnd >= l.First {
		s.opts.ArchivedRange.Extend(s.epoch, archive.Range{From: min(p.start, p.segmentsEnd), To: p.segmentsEnd})
	}
}

// GiveUpMissing has the master record that the objects which are missing in some ranges will not come back. Its gaps
// get the time at which the archive began, as an operator's decision needs no alert.
func (a *Archiver) GiveUpMissing(ctx context.Context, missing []archive.Range) error {
	s := a.session.Load()
	if s == nil || !s.isMaster() {
		return errNotBegun
	}
	var history epochs.History
	var began int64
	err := s.withInventory(func(k *bucketInventory, l archive.Log) { history, began = l.History, k.archiveCreatedAt() })
	if err != nil || began == 0 {
		return errNotBegun
	}
	if a.opts.ParentFinder != nil {
		if err := a.opts.ParentFinder.GiveUp(ctx, s.logIdentity(), missing, nowMillis()); err != nil {
			return err
		}
	}
	for _, r := range missing {
		for _, gap := range archive.PartsOf(history, archive.KindGap, r, began) {
			if err := s.uploadObject(ctx, gap, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// IsPastAllRetentions reports whether every topic's messages up to a store time are older than their retention. It
// reports false before the node has read the topics.
func (a *Archiver) IsPastAllRetentions(storeTime int64) bool {
	r := a.retentions.Load()
	_, longest := r.shortestAndLongest()
	return r.topics != nil && nowMillis()-storeTime > longest
}

// hasSegmentsOrPoints reports whether a master has archived more than tails.
func (k *bucketInventory) hasSegmentsOrPoints() bool {
	return k.Had.From < k.Had.To || slices.ContainsFunc(k.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindPoint || n.Kind == archive.KindIndex
	})
}
