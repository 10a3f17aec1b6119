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

// This file deals with objects that a bucket's own rules have made cold or have locked.

const (
	// After maxRefusals refused deletions in a row, a pass tries only one in so many, until one succeeds.
	maxRefusals = 100
	// lockedShown outlasts the time that a locked object waits for its next mark to become ripe.
	lockedShown = 48 * time.Hour
	// copyEvery is the least time between two copies of an epoch object, and between an idle master's looks at it.
	copyEvery = 24 * time.Hour
)

// noteSource is where the cause of a note is met, such as cold or locked objects.
type noteSource int

const (
	coldInExpiry noteSource = iota
	coldInListing
	coldEpoch
	lockedInExpiry
	rivalHistory
	noteSources
)

// tally counts objects that have the same trouble, and keeps the error of the first.
type tally struct {
	first *errdefs.Error
	count int
}

func (t *tally) add(err error) { t.first, t.count = cmp.Or(t.first, errdefs.As(err)), t.count+1 }

func (t *tally) addCold(l remote.Listing) {
	for n, err := range l.Damaged {
		if l.IsCold(n) {
			t.add(err)
		}
	}
}

// note replaces what the status says about a source, and logs trouble that is new.
func (s *session) note(source noteSource, t tally) {
	s.mu.Lock()
	defer s.unlock()
	was := s.notes[source]
	if s.notes[source] = (failure{}); t.first == nil {
		return
	}
	e := t.first.With("objects", t.count)
	if s.notes[source] = (failure{err: e, since: cmp.Or(was.since, time.Now())}); was.err == nil {
		s.o.Log.Warn("the archive has cold or locked objects; uploads go on",
			"reason", e.Reason, "error", cause(e), "remedy", e.Remedy)
	}
}

// shownNotes returns one note for each reason.
func (f *facts) shownNotes() (notes []*storagev1.ArchiveFailure) {
	for _, n := range f.notes {
		if n.err != nil && (len(notes) == 0 || notes[len(notes)-1].GetReason() != n.err.Reason) {
			notes = append(notes, n.shown())
		}
	}
	return notes
}

// delete removes an object unless the bucket has locked it. A locked object stays unneeded, so later passes try again.
func (p *pass) delete(ctx context.Context, n archive.Name, size int64) error {
	var err error = bucket.ErrLocked
	if p.refusals < maxRefusals || p.refusals%maxRefusals == 0 {
		err = p.objects.Delete(ctx, n)
	}
	switch {
	case err == nil:
		p.refusals = 0
		p.deleted(n, size)
	case errors.Is(err, bucket.ErrLocked):
		p.refusals++
		p.locked.add(err)
	default:
		return err
	}
	return nil
}

// noteLocked keeps the note of an earlier pass until the locked objects have been tried again.
func (p *pass) noteLocked() {
	if p.locked.count > 0 {
		p.lastLocked = time.Now()
	} else if time.Since(p.lastLocked) < p.o.scaled(lockedShown) {
		return
	}
	p.note(lockedInExpiry, p.locked)
}

// readEpoch returns the history in the first object of an epoch that can be read. Without one, it returns nil and the
// cold objects. Copies have earlier times than their originals, so the newest copy is tried first.
func (s *session) readEpoch(
	ctx context.Context, epochs []archive.Name, e epochs.Key,
) (_ epochs.History, cold tally, _ error) {
	for _, n := range epochs {
		if n.Epoch != e {
			continue
		}
		h, err := s.objects.ReadHistory(ctx, n)
		if !remote.Unreadable(err) {
			return h, tally{}, err
		} else if errors.Is(err, bucket.ErrCold) {
			cold.add(err)
		}
	}
	return nil, cold, nil
}

// epochKeeper is the task that copies the master's epoch object when it has turned cold. That object is as old as the
// master's start, and both the next master and a restore of the latest state need it.
type epochKeeper struct {
	*session
	// point is the time of the newest point when the object was last read.
	point, read, copied time.Time
}

func (e *epochKeeper) step(ctx context.Context) error {
	if time.Since(e.read) < checkEvery*e.o.Interval {
		return nil
	}
	point := e.shown.Load().progress.point
	if point.Equal(e.point) && time.Since(e.read) < copyEvery {
		return nil
	}
	var own []archive.Name
	var history epochs.History
	err := e.look(func(k *knowledge, l archive.Log) {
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
	_, cold, err := e.readEpoch(ctx, own, e.epoch)
	if err != nil {
		return err
	}
	if cold.count > 0 && time.Since(e.copied) >= copyEvery {
		e.note(coldEpoch, cold)
		// A later time would move the beginning of the archive, which distinguishes gaps from its start.
		n := archive.Name{Kind: archive.KindEpoch, Epoch: e.epoch, Time: own[0].Time - 1}
		if err := e.write(ctx, n, object.EncodeHistory(history)); err != nil {
			return err
		}
		e.copied = time.Now()
	} else if time.Since(e.copied) >= copyEvery { // The note stays for a day, as the rule will meet other objects too.
		e.note(coldEpoch, tally{})
	}
	e.point, e.read = point, time.Now()
	return nil
}
