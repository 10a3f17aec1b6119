package entrylog

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

const (
	spareFile = meta.Dir + "/reserve"
	spareSize = 256 << 10 // a few small files, also where blocks are large
)

// spare is disk space that is set aside in a file without content. A full disk could otherwise neither vote, nor note
// the purge or the truncation that would make room.
type spare struct {
	mu   sync.Mutex
	held atomic.Bool
}

// KeepSpare sets the space aside unless it is, if there is room. Call it now and then.
func (l *Log) KeepSpare() {
	if l.spare.held.Load() || l.usable() != nil {
		return
	}
	l.spare.mu.Lock()
	defer l.spare.mu.Unlock()
	l.takeSpare()
}

// takeSpare reports no error: the log works without the space, and the next call tries again. A failed sync
// ends the log.
func (l *Log) takeSpare() {
	name := path(l.root, spareFile)
	if info, err := l.fsys.Stat(name); err == nil && info.Size == spareSize {
		l.spare.held.Store(true)
		return
	}
	if free, err := l.fsys.FreeSpace(l.root); err != nil || free < spareSize {
		return
	}
	f, err := l.fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|vfs.Brief, vfs.FileMode)
	if err != nil {
		return
	}
	if err = f.Allocate(spareSize); err == nil { // it must outlast a loss of power: the disk may be full by then
		err = l.survive(errors.Join(f.Sync(), l.fsys.SyncDir(path(l.root, meta.Dir))))
	}
	l.spare.held.Store(errors.Join(err, f.Close()) == nil)
}

// withSpare calls write, which replaces small files, and on a full disk once more with the space that was set aside.
func (l *Log) withSpare(write func() error) error {
	err := write()
	if !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	l.spare.mu.Lock()
	defer l.spare.mu.Unlock()
	if l.fsys.Remove(path(l.root, spareFile)) != nil {
		return err
	}
	l.spare.held.Store(false)
	defer l.takeSpare() // before anything else takes the space
	return write()
}
