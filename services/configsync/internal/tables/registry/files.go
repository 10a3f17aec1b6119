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

// TableState describes a table and its files, for the status and the metrics.
type TableState struct {
	LoadedFrom      disk.LoadSource // where Open has read the table from
	ReplayedRecords int             // the journal records that Open has replayed

	Version             entry.Version
	EntryCount          int
	BrokenErr           error         // why the table is broken, or nil
	VersionInFile       entry.Version // the version in the JSON file
	FileSavedAt         time.Time     // when this process last wrote the JSON file
	SaveError           error         // the result of the last attempt to write it
	CurrentSegmentBytes int64         // the size of the journal's current segment

	// These say when the current write of the journal, and of the JSON file, began. They are zero between writes.
	JournalWriteBegan, FileWriteBegan time.Time
}

// A write that takes longer shows a disk that hangs. A JSON file may have a hundred megabytes.
const journalStallTime, flushStallTime = 10 * time.Second, time.Minute

// IsWriteStalled reports whether a write has been under way for too long.
func (k TableState) IsWriteStalled(now time.Time) bool {
	return !k.JournalWriteBegan.IsZero() && now.Sub(k.JournalWriteBegan) > journalStallTime ||
		!k.FileWriteBegan.IsZero() && now.Sub(k.FileWriteBegan) > flushStallTime
}

// State returns the state of a table and its files.
func (r *Registry) State(kind entry.Kind) TableState {
	s := r.stores[kind]
	s.stateMu.Lock()
	state := s.state
	s.stateMu.Unlock()
	t := s.table.Load()
	state.Version, state.EntryCount, state.BrokenErr = t.Version(), t.Len(), s.checkComplete()
	return state
}

func (s *tableStore) updateState(f func(*TableState)) {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	f(&s.state)
}

// bytesPerSaveInterval is how much of a JSON file is rewritten in one FileSaveInterval, on average.
const bytesPerSaveInterval = 512 << 10

// isFileSaveDue reports whether it is time to rewrite the JSON file. The journal has all changes, so a large file can
// wait in proportion to its size, unless the journal has grown by as much. It must not be called during a save.
func (s *tableStore) isFileSaveDue() bool {
	state, size := s.registry.State(s.kind), int64(s.jsonFileSize)+s.segmentSizeAtSave
	intervals := time.Duration(size / bytesPerSaveInterval)
	return intervals <= 1 || state.SaveError != nil || state.CurrentSegmentBytes-s.segmentSizeAtSave > size ||
		time.Since(state.FileSavedAt) >= s.registry.opts.FileSaveInterval*intervals
}

// saveFileIfChanged writes the JSON file if the table has changed. It must not be called concurrently. Readers and
// changes go on while the file is written.
func (s *tableStore) saveFileIfChanged(ctx context.Context) error {
	select {
	case s.diskLock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	s.updateState(func(k *TableState) { k.FileWriteBegan = time.Now() })
	defer s.updateState(func(k *TableState) { k.FileWriteBegan = time.Time{} })
	t, due, err := s.beginFileSave()
	<-s.diskLock
	if err == nil && !due {
		return nil
	}
	if err == nil {
		err = s.replaceFile(t)
	}
	if err != nil {
		err = fmt.Errorf("save %s: %w", s.kind.FileName(), err)
	}
	if errors.Is(err, journal.ErrFault) {
		err = s.registry.recordDiskFault(err)
	}
	s.updateState(func(k *TableState) {
		k.SaveError = err
		if err == nil {
			k.FileSavedAt, k.VersionInFile = time.Now(), t.Version()
		}
	})
	return err
}

func (s *tableStore) beginFileSave() (t *table.Table, due bool, err error) {
	t = s.table.Load()
	// The journal must not get an inherited state version, or the next start would take it for an epoch.
	if s.brokenErr.Load() != nil || !s.disk.NeedsSave(t) || s.hasForeignEpoch(t) {
		return t, false, nil
	}
	if err := s.registry.checkUsable(); err != nil {
		return t, true, err
	}
	if err := s.disk.RotateJournalFor(t); err != nil {
		return t, true, err
	}
	s.segmentSizeAtSave = s.disk.CurrentSegmentSize()
	s.updateState(func(k *TableState) { k.CurrentSegmentBytes = s.segmentSizeAtSave })
	return t, true, nil
}

func (s *tableStore) replaceFile(t *table.Table) error {
	if err := s.disk.WriteLMQCopy(t); err != nil { // It comes first, so that a failure is retried.
		return err
	}
	data := jsonfile.AppendFile(make([]byte, 0, s.jsonFileSize+s.jsonFileSize/8), t)
	s.jsonFileSize = len(data)
	if err := s.disk.WriteTemp(data); err != nil {
		return err
	}
	s.diskLock <- struct{}{}
	defer func() { <-s.diskLock }()
	return s.disk.FinishSave(t)
}
