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

// Past is what a node remembers of its archive, wherever archive.url points now. No method waits.
type Past interface {
	// Archived returns the range of the log that the archive has had.
	Archived() archive.Range
	// Extend notes that the master of an epoch has seen a range in the archive.
	Extend(epoch epochs.Key, seen archive.Range)
	// Doubt says that the bucket has none of the earlier epochs, so it may have lost older messages too.
	Doubt()
}

// measure updates the progress, and with it the node's note of its past. The caller holds the lock.
func (s *session) measure(k *knowledge, l archive.Log) {
	p := &s.progress
	p.measure(k, l)
	if s.o.Past != nil && p.measured && k.began() != 0 && p.packed >= l.First {
		s.o.Past.Extend(s.epoch, archive.Range{From: min(p.start, p.packed), To: p.packed})
	}
}

// GiveUp has the master record that the objects which are missing in some ranges will not come back. Its gaps get the
// time at which the archive began, as an operator's decision needs no alert.
func (a *Archiver) GiveUp(ctx context.Context, missing []archive.Range) error {
	s := a.session.Load()
	if s == nil || !s.master() {
		return errNotBegun
	}
	var history epochs.History
	var began int64
	err := s.look(func(k *knowledge, l archive.Log) { history, began = l.History, k.began() })
	if err != nil || began == 0 {
		return errNotBegun
	}
	if a.o.Parents != nil {
		if err := a.o.Parents.GiveUp(ctx, s.log(), missing, now()); err != nil {
			return err
		}
	}
	for _, r := range missing {
		for _, gap := range archive.PartsOf(history, archive.KindGap, r, began) {
			if err := s.write(ctx, gap, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// HasExpired reports whether every topic's messages up to a store time are older than their retention. It reports
// false before the node has read the topics.
func (a *Archiver) HasExpired(storeTime int64) bool {
	r := a.retentions.Load()
	_, longest := r.bounds()
	return r.topics != nil && now()-storeTime > longest
}

// hasMessages reports whether a master has archived more than tails.
func (k *knowledge) hasMessages() bool {
	return k.Had.From < k.Had.To || slices.ContainsFunc(k.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindPoint || n.Kind == archive.KindIndex
	})
}
