package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

// KindState describes a table and its files, for the status and the metrics.
type KindState struct {
	Source   disk.Source // where Open has read the table from
	Replayed int         // the journal records that Open has replayed

	Version      entry.Version
	Entries      int
	Incomplete   error         // why the table is broken, or nil
	SavedVersion entry.Version // the version in the JSON file
	LastSave     time.Time     // when this process last wrote the JSON file
	SaveError    error         // the result of the last attempt to write it
	JournalBytes int64         // the size of the journal's current segment

	// These say when the current write of the journal, and of the JSON file, began. They are zero between writes.
	Recording, Flushing time.Time
}

// A write that takes longer shows a disk that hangs. A JSON file may have a hundred megabytes.
const recordPatience, flushPatience = 10 * time.Second, time.Minute

// Stalled reports whether a write has been under way for too long.
func (k KindState) Stalled(now time.Time) bool {
	return !k.Recording.IsZero() && now.Sub(k.Recording) > recordPatience ||
		!k.Flushing.IsZero() && now.Sub(k.Flushing) > flushPatience
}

// State returns the state of a table and its files.
func (r *Registry) State(kind entry.Kind) KindState {
	s := r.stores[kind]
	s.stateMu.Lock()
	state := s.state
	s.stateMu.Unlock()
	t := s.table.Load()
	state.Version, state.Entries, state.Incomplete = t.Version(), t.Len(), s.checkComplete()
	return state
}

func (s *store) note(f func(*KindState)) {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	f(&s.state)
}

// turn takes the writer's lock, unless ctx ends first.
func (s *store) turn(ctx context.Context) error {
	select {
	case s.writer <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// flush writes the JSON file if the table has changed. It must not be called concurrently. Readers and changes go on
// while the file is written.
func (s *store) flush(ctx context.Context) error {
	if err := s.turn(ctx); err != nil {
		return err
	}
	s.note(func(k *KindState) { k.Flushing = time.Now() })
	defer s.note(func(k *KindState) { k.Flushing = time.Time{} })
	t, due, err := s.begin()
	<-s.writer
	if err == nil && !due {
		return nil
	}
	if err == nil {
		err = s.replace(t)
	}
	if err != nil {
		err = fmt.Errorf("save %s: %w", s.kind.File(), err)
	}
	if errors.Is(err, journal.ErrFault) {
		err = s.r.fail(err)
	}
	s.note(func(k *KindState) {
		k.SaveError = err
		if err == nil {
			k.LastSave, k.SavedVersion = time.Now(), t.Version()
		}
	})
	return err
}

func (s *store) begin() (t *table.Table, due bool, err error) {
	t = s.table.Load()
	// The journal must not get an inherited state version, or the next start would take it for an epoch.
	if s.broken.Load() != nil || !s.disk.Due(t) || s.isInherited(t) {
		return t, false, nil
	}
	if err := s.r.usable(); err != nil {
		return t, true, err
	}
	return t, true, s.disk.Begin(t)
}

func (s *store) replace(t *table.Table) error {
	if err := s.disk.WriteCopy(t); err != nil { // first, so that the table stays due if this fails
		return err
	}
	data := jsonfile.AppendFile(make([]byte, 0, s.size+s.size/8), t)
	s.size = len(data)
	if err := s.disk.WriteTemp(data); err != nil {
		return err
	}
	s.writer <- struct{}{}
	defer func() { <-s.writer }()
	return s.disk.End(t)
}
