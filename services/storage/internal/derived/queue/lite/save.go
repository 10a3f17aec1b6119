package lite

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/rangelock"
)

const (
	// saveChunk is how many queues Save handles between two holds of the table's lock.
	saveChunk = 512
	// minRoom is the least number of units that an extent has room for.
	minRoom = 4
	// slack is what the file of units may have beyond twice of what is needed, bytes.
	slack = 256 << 10
	// maxPadding and maxBuffer bound the zeros between two extents that are written together, and their sum, bytes.
	maxPadding, maxBuffer = 4 << 10, 1 << 20
)

// unitFile holds extents. New ones are added at its end.
type unitFile struct {
	f     vfs.File
	name  string
	size  int64
	dirty bool
	users atomic.Int32 // the table, and readers
}

// release closes the file after its last user.
func (f *unitFile) release() error {
	if f.users.Add(-1) > 0 {
		return nil
	}
	return f.f.Close()
}

func (t *Table) dir() string { return filepath.Join(t.root, "tandem", "lite") }

func unitsName(number int64) string { return "units-" + strconv.FormatInt(number, 10) }

func (t *Table) openUnits(flag int) error {
	name := filepath.Join(t.dir(), unitsName(t.number))
	f, err := t.fsys.OpenFile(name, os.O_RDWR|flag, vfs.FileMode)
	if err != nil {
		return fmt.Errorf("open the units of lite topics: %w", err)
	}
	t.file = &unitFile{f: rangelock.New().Guard(f), name: name}
	t.file.users.Store(1)
	return nil
}

// Stored reports whether the table has a file.
func (t *Table) Stored() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.hasFile
}

// Changed reports whether there is anything to save.
func (t *Table) Changed() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.changed
}

// Save makes the table durable, if it has changed. Readers and Commit go on meanwhile. After queuefile.ErrSync it must
// not be called again.
func (t *Table) Save() error {
	defer t.lockFiles()()
	return t.save()
}

func (t *Table) save() (err error) {
	t.mu.Lock()
	h, needed, due := t.head, t.needed, t.changed || t.saved.rebuilding()
	t.changed = false
	t.mu.Unlock()
	if !due {
		return nil
	}
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.changed, t.hasFile = t.changed || err != nil, t.hasFile || err == nil
	}()
	if err := durable.MkdirAll(t.fsys, t.dir()); err != nil {
		return err
	}
	if t.file != nil && (needed == 0 || t.file.size > 2*needed+slack) { // all queues move to a new file
		t.file, t.older = nil, append(t.older, t.file)
	}
	var rows []byte
	for chunk := range slices.Chunk(t.all(), saveChunk) {
		if rows, err = t.saveQueues(chunk, rows); err != nil {
			return err
		}
	}
	if err := t.syncUnits(&h); err != nil {
		return err
	}
	t.mu.RLock()
	h.lastEnded = t.lastEnded // the rows may lack queues that have ended since h was taken
	t.mu.RUnlock()
	if err := durable.WriteFile(t.fsys, filepath.Join(t.dir(), tableFile), encode(h, rows)); err != nil {
		return fmt.Errorf("save the table of lite topics: %w", err)
	}
	t.saved = h
	return t.removeOlder()
}

// syncUnits makes the file of units durable, and names it in h.
func (t *Table) syncUnits(h *head) error {
	h.number, h.size = t.number, 0
	f := t.file
	if f == nil {
		return nil
	}
	if h.size = f.size; !f.dirty {
		return nil
	}
	if err := f.f.Truncate(f.size); err != nil {
		return fmt.Errorf("write the units of lite topics: %w", err)
	}
	if err := errors.Join(f.f.Sync(), t.fsys.SyncDir(t.dir())); err != nil {
		return queuefile.ErrSync.With("file", unitsName(t.number)).Wrap(err)
	}
	f.dirty = false
	return nil
}

func (t *Table) removeOlder() (err error) {
	for _, f := range t.older {
		err = errors.Join(err, t.fsys.Remove(f.name), f.release())
	}
	t.older = nil
	return err
}

// saveQueues writes the units of some queues, and appends their rows.
func (t *Table) saveQueues(queues []*Queue, rows []byte) ([]byte, error) {
	states := make([]state, len(queues))
	t.mu.RLock()
	for i, q := range queues {
		if !q.ended.Load() {
			states[i] = q.state
		}
	}
	t.mu.RUnlock()
	if err := t.writeUnits(states); err != nil {
		return nil, err
	}
	t.mu.Lock()
	for i, q := range queues {
		if s := &states[i]; !q.ended.Load() && s.Min < s.Max {
			t.unsaved, t.needed = t.unsaved-len(s.tail), t.needed+s.size()-q.size()
			q.extent, q.tail = s.extent, append([]queuefile.Unit(nil), q.tail[len(s.tail):]...)
		}
	}
	t.mu.Unlock()
	for i := range states {
		if states[i].Name != "" {
			rows = appendRow(rows, &states[i])
		}
	}
	return rows, nil
}

// writeUnits writes what the file lacks of some queues. After an error, their new extents are free again.
func (t *Table) writeUnits(states []state) (err error) {
	w, size := writer{t: t}, int64(0)
	if t.file != nil {
		size = t.file.size
	}
	for i := 0; i < len(states) && err == nil; i++ {
		err = w.save(&states[i])
	}
	if err == nil {
		err = w.flush()
	}
	if err != nil && t.file != nil {
		t.file.size = size
	}
	return err
}

// writer writes units. It gathers the new extents, which follow each other, into few writes.
type writer struct {
	t      *Table
	pos    int64
	buffer []byte
}

// save writes the units that the file lacks of a queue, and sets its extent.
func (w *writer) save(s *state) error {
	t := w.t
	if s.Min == s.Max {
		return nil
	}
	if s.file != nil && s.file == t.file && s.Max <= s.base+s.capacity {
		if len(s.tail) == 0 {
			return nil
		}
		return s.bytes(s.savedEnd(), s.Max, func(at int64, b []byte) error { return w.write(b, s.posOf(at)) })
	}
	if t.file == nil {
		t.number++
		if err := t.openUnits(os.O_CREATE | os.O_TRUNC); err != nil {
			return err
		}
	}
	x := extent{file: t.file, pos: t.file.size, base: s.Min, capacity: max(2*(s.Max-s.Min), minRoom)}
	t.file.size += x.size()
	err := s.bytes(s.Min, s.Max, func(at int64, b []byte) error { return w.add(b, x.posOf(at)) })
	s.extent = x
	return err
}

// add writes a part of a new extent.
func (w *writer) add(b []byte, pos int64) error {
	padding := pos - w.pos - int64(len(w.buffer))
	if len(w.buffer) == 0 || len(w.buffer) > maxBuffer || padding > maxPadding {
		if err := w.flush(); err != nil {
			return err
		}
		w.pos, padding = pos, 0
	}
	w.buffer = append(append(w.buffer, make([]byte, padding)...), b...)
	return nil
}

func (w *writer) flush() error {
	b := w.buffer
	if w.buffer = b[:0]; len(b) == 0 {
		return nil
	}
	return w.write(b, w.pos)
}

func (w *writer) write(b []byte, pos int64) error {
	w.t.file.dirty = true
	if _, err := w.t.file.f.WriteAt(b, pos); err != nil {
		return fmt.Errorf("write the units of lite topics: %w", err)
	}
	return nil
}

// Close closes the files, and saves nothing. Reads may fail afterwards.
func (t *Table) Close() (err error) {
	defer t.lockFiles()()
	for _, f := range append(t.older, t.file) {
		if f != nil {
			f.users.Add(1) // so that no late reader closes it again
			err = errors.Join(err, f.f.Close())
		}
	}
	t.file, t.older = nil, nil
	return err
}
