package queue

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// pendingSyncs is what has to be made durable.
type pendingSyncs struct {
	files []fileSync
	dirs  []string
}

// fileSync is a range of a queue's bytes that has to be synced.
type fileSync struct {
	q        *Queue
	files    queuefile.FileRange
	from, to int64
}

func (r fileSync) sync() error { return r.q.files.Sync(r.files, r.from, r.to) }

// Run flushes and tidies at the intervals that it does not skip, until ctx ends; then it returns nil. The error of a
// flush that failed ends it, unless the disk is only full.
func (s *Set) Run(ctx context.Context) error {
	t := time.NewTicker(s.o.FlushInterval)
	defer t.Stop()
	retry := time.NewTicker(spaceRetry)
	defer retry.Stop()
	full := false
	skipped := 0
	sizesSavedAt := time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-retry.C:
			if !s.LacksSpace() {
				continue
			}
		case <-t.C:
			if err := s.tendSizes(ctx, &sizesSavedAt); err != nil {
				return err
			}
			if skipped < s.allowedSkips() {
				skipped++
				continue
			}
			skipped = 0
		}
		err := s.Flush()
		if err == nil {
			err = s.Tidy()
		}
		if vfs.IsScarce(err) {
			if !full {
				s.o.Log.Warn("no space for queue units or their summary, a restart will read more of the log",
					slog.Any("error", err))
			}
			full = true
			continue
		}
		if err != nil && !errors.Is(err, ErrClosed) {
			return err
		}
		full = false
	}
}

// Flush makes all visible units durable and then writes the summary, when something has changed.
func (s *Set) Flush() error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	return s.flush()
}

func (s *Set) flush() error {
	s.writing.Lock()
	if err := s.spill(); err != nil {
		s.observeFullDisk(err)
		s.writing.Unlock()
		return err
	}
	work := s.takeDirty()
	var u *summary.Summary
	first, dropped := s.first, s.dropPending && s.settled
	if s.dispatched != None && (s.dispatched != s.saved || dropped || s.lite.Changed()) {
		u = s.summarize()
	}
	stamp := s.lastStoreTime
	if s.firstUnbuilt > 0 || s.lite.Len() > 0 { // after a crash, RocketMQ has to read the log again from there
		stamp = 0
	}
	s.writing.Unlock()

	if err := s.syncAll(work); err != nil {
		s.writing.Lock()
		defer s.writing.Unlock()
		return s.fail(err)
	}
	if err := s.saveLite(); err != nil {
		s.observeFullDisk(err)
		return err
	}
	s.lacksSpace.Store(false)
	if u != nil {
		u.Lite = s.lite.Stored()
		if err := u.Save(s.fsys, s.root); err != nil {
			return err
		}
		s.saved = u.Dispatched
		if s.o.Checkpoint != nil && stamp > 0 {
			s.o.Checkpoint.SetLogics(stamp)
		}
		if dropped {
			return s.finishDrop(u, first)
		}
	}
	return nil
}

// fail makes the set refuse everything from here on. s.writing is held.
func (s *Set) fail(err error) error {
	if s.err == nil {
		s.err = err
	}
	return err
}

// summarize returns the summary of all visible units. s.writing is held.
func (s *Set) summarize() *summary.Summary {
	u := &summary.Summary{
		FileSize: s.fileSize, Dispatched: s.dispatched, FirstUnbuilt: s.firstUnbuilt, Light: s.light && s.usesLight(),
	}
	u.Lite = s.lite.Stored()
	if m := s.batched.Load(); m != nil {
		u.Batched = slices.Sorted(maps.Keys(*m))
	}
	for _, q := range s.all() {
		if q.known && !q.foreign {
			u.Queues = append(u.Queues, summary.Extent{Topic: q.topic, ID: q.id, Min: q.min, Max: q.max})
		}
	}
	return u
}

// takeDirty collects what was written since the last time. s.writing is held.
func (s *Set) takeDirty() pendingSyncs {
	var w pendingSyncs
	for _, q := range s.dirty {
		w.files = append(w.files, fileSync{q, q.files.ActiveRange, q.unsynced * UnitSize, max(q.written-1, q.unsynced) * UnitSize})
		q.dirty = false
	}
	s.dirty = s.dirty[:0]
	seen := map[string]bool{}
	for _, q := range s.all() {
		if files := q.files.ActiveRange; q.files.NewlyUnpacked {
			w.files, q.files.NewlyUnpacked = append(w.files, fileSync{q, files, files.Lo, files.Hi}), false
		}
		if !q.files.DirChanged {
			continue
		}
		q.files.DirChanged = false
		for _, dir := range []string{q.files.Dir(), filepath.Dir(q.files.Dir()), s.dir, s.root} {
			if !seen[dir] {
				seen[dir] = true
				w.dirs = append(w.dirs, dir)
			}
		}
	}
	return w
}

// syncAll makes files and names durable. What was removed in the meantime needs it no more.
func (s *Set) syncAll(w pendingSyncs) error {
	later := make([]bool, len(w.files)) // there were no descriptors for several files at once
	err := queuefile.ForEachParallel(len(w.files), func(i int) error {
		err := w.files[i].sync()
		if later[i] = errors.Is(err, vfs.ErrNoDescriptor); later[i] {
			return nil
		}
		return err
	})
	for i, r := range w.files {
		if later[i] && err == nil {
			err = r.sync()
		}
	}
	if err != nil {
		return err
	}
	return queuefile.ForEachParallel(len(w.dirs), func(i int) error {
		if err := s.fsys.SyncDir(w.dirs[i]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return ErrSync.With("folder", filepath.Base(w.dirs[i])).Wrap(err)
		}
		return nil
	})
}

// Close flushes and closes all files. Run must have returned. Queues answer with errors afterwards.
func (s *Set) Close() error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	err := s.flush()
	if errors.Is(err, ErrClosed) {
		return nil
	}
	if err == nil {
		err = s.saveSizes()
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.err = ErrClosed
	for _, q := range s.all() {
		q.mu.RLock()
		q.grown.Close(ErrClosed)
		q.mu.RUnlock()
	}
	if err := errors.Join(err, s.pool.Close(), s.packedFile.Close(), s.lite.Close(), s.metrics.Close()); err != nil {
		return fmt.Errorf("close consume queues: %w", err)
	}
	return nil
}
