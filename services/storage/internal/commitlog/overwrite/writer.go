package overwrite

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// busyTry is how long one try to write waits for readers; other readers wait meanwhile.
const busyTry = 20 * time.Millisecond

// Writer replaces bytes in the files of one log. Wait and Writes may be called concurrently, the other methods by one goroutine at a time.
type Writer struct {
	FS    vfs.FS
	Root  string        // folder of the storage
	Grace time.Duration // longest wait for readers
	Log   *slog.Logger

	writing sync.RWMutex // held while bytes are written
	writes  atomic.Int64 // is odd during a write
}

// Result says what Overwrite did.
type Result struct {
	Changed int64  // how many bytes differed; with 0, nothing was written
	Kept    string // file below repair/ with the old bytes
}

// Overwrite carries out r in f. It keeps the old bytes, writes the intent file, replaces and syncs the bytes while the
// file has no readers, and removes the intent file. All kept ranges together may take keep bytes. After an error with
// fatal the content of the disk is unknown; any other error has changed nothing: ErrFull, vfs.ErrNoSpace,
// mappedfile.ErrBusy, or an error of the disk while it kept the old bytes.
func (m *Writer) Overwrite(f *mappedfile.File, r Repair, keep int64) (d Result, fatal bool, err error) {
	old := make([]byte, len(r.Data))
	if n, err := f.ReadAt(old, r.From-f.Start()); n < len(old) {
		return d, false, fmt.Errorf("read what is to be replaced: %w", err)
	}
	for i := range old {
		if r.Data[i] != old[i] {
			d.Changed++
		}
	}
	if d.Changed == 0 {
		return d, false, nil
	}
	if err := f.Reserve(); err != nil {
		return Result{}, false, err
	}
	kept, err := Save(m.FS, m.Root, r.From, old, keep)
	if err != nil {
		return Result{}, false, err
	}
	d.Kept, r.Kept = kept.Name, kept.Name
	if err := WriteIntent(m.FS, m.Root, r); err != nil {
		return Result{}, !vfs.IsScarce(err), err
	}
	if fatal, err := m.write(f, r); err != nil {
		return Result{}, fatal, err
	}
	m.Log.Info("bytes of the log replaced", slog.Int64("from", r.From), slog.Int64("to", r.To),
		slog.Int64("changed", d.Changed), slog.String("kept_in", d.Kept))
	return d, false, nil
}

// write replaces the bytes of r, which was announced.
func (m *Writer) write(f *mappedfile.File, r Repair) (fatal bool, err error) {
	err = m.withoutReaders(f, func() error {
		_, err := f.WriteAt(r.Data, r.From-f.Start())
		return err
	})
	if errors.Is(err, mappedfile.ErrBusy) {
		if werr := RemoveIntent(m.FS, m.Root); werr != nil {
			return true, werr
		}
		return false, err
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = RemoveIntent(m.FS, m.Root)
	}
	return true, err
}

// withoutReaders calls write while the file has no readers. New readers wait during each short try. They are let
// through between tries, as they may hold views while they ask for more.
func (m *Writer) withoutReaders(f *mappedfile.File, write func() error) error {
	deadline := time.Now().Add(m.Grace)
	for {
		err := m.tryWithoutReaders(f, write)
		if !errors.Is(err, mappedfile.ErrBusy) || time.Now().After(deadline) {
			return err
		}
	}
}

func (m *Writer) tryWithoutReaders(f *mappedfile.File, write func() error) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.writes.Add(1)
	defer m.writes.Add(1)
	if err := f.Drain(min(busyTry, m.Grace)); err != nil {
		return err
	}
	defer f.Admit()
	return write()
}

// Writes returns the counter that a reader passes to Wait.
func (m *Writer) Writes() int64 { return m.writes.Load() }

// Wait is called by a reader that got no lease. If a write has been under way since Writes returned seen, it waits for the end of that
// write and returns true.
func (m *Writer) Wait(seen int64) bool {
	if seen%2 == 0 && m.writes.Load() == seen {
		return false
	}
	m.writing.RLock()
	defer m.writing.RUnlock()
	return true
}

// Finish carries out a repair that a crash interrupted, unless another program has written there since.
func (m *Writer) Finish(q *mappedfile.Queue) error {
	r, err := Pending(m.FS, m.Root)
	if errors.Is(err, durable.ErrCorrupt) {
		m.Log.Error("note of a repair is broken and is dropped: check the log", "error", err)
		return RemoveIntent(m.FS, m.Root)
	}
	if err != nil || r == nil {
		return err
	}
	if f := q.Find(r.From); f != nil && r.To <= f.End() {
		have := make([]byte, len(r.Data))
		if n, err := f.ReadAt(have, r.From-f.Start()); n < len(have) {
			return errors.Join(err, io.ErrUnexpectedEOF)
		}
		half, err := IsPartlyWritten(m.FS, m.Root, *r, have, f.End())
		if err != nil {
			return err
		}
		if half {
			if _, err := f.WriteAt(r.Data, r.From-f.Start()); err != nil {
				return fmt.Errorf("finish repair: %w", err)
			}
			m.Log.Warn("interrupted repair finished", "from", r.From, "to", r.To)
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return RemoveIntent(m.FS, m.Root)
}
