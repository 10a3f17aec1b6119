package check

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// folderCheckInterval is the pause between two checks of the folder.
const folderCheckInterval = 2 * time.Second

// ErrFolderGone says that the folder is not the one that was opened. Metadata: folder, missing.
var ErrFolderGone = errdefs.New(errdefs.DataLoss, "FOLDER_GONE", "the folder of this storage was removed or replaced while it ran").
	WithRemedy("find out by whom; bring the folder back and start again. Where it is lost: start this node as a slave in an empty folder, " +
		"and if it was the master, promote another node first")

// FolderWatch is a file system which notices that the folder of a running storage was removed or replaced.
//
// A process with open and mapped files would otherwise go on, and confirm messages that nobody can find again. The
// watch checks the folder and its lock file periodically, and when a write misses a path. Once they are gone, Run and
// all calls that take a path fail with ErrFolderGone. Writes to open files go on until the service stops.
type FolderWatch struct {
	vfs.FS
	root       string
	lockFileID atomic.Uint64 // id of the lock file
	started    atomic.Bool
	sawLogDir  atomic.Bool // commitlog/ has existed; it is made with the log's first file
	goneErr    atomic.Pointer[errdefs.Error]
}

// NewFolderWatch makes a watch of the folder root, which need not exist yet.
func NewFolderWatch(fsys vfs.FS, root string) *FolderWatch { return &FolderWatch{FS: fsys, root: root} }

func (g *FolderWatch) lockFilePath() string { return filepath.Join(g.root, "lock") }

// Start begins the watch: the folder is open and its lock file locked.
func (g *FolderWatch) Start() error {
	info, err := g.Stat(g.lockFilePath())
	if err != nil {
		return err
	}
	g.lockFileID.Store(info.ID)
	g.started.Store(true)
	return nil
}

// Run checks the folder until ctx ends, or returns ErrFolderGone.
func (g *FolderWatch) Run(ctx context.Context) error {
	t := time.NewTicker(folderCheckInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if err := g.checkFolder(); err != nil {
			return err
		}
	}
}

// checkFolder returns ErrFolderGone when the folder is gone. It leaves other errors to the folder's users.
func (g *FolderWatch) checkFolder() error {
	if e := g.goneErr.Load(); e != nil {
		return e
	}
	if !g.started.Load() {
		return nil
	}
	logDir := filepath.Join(g.root, "commitlog")
	for _, name := range []string{g.root, g.lockFilePath(), logDir} {
		info, err := g.Stat(name)
		switch {
		case errors.Is(err, fs.ErrNotExist) && (name != logDir || g.sawLogDir.Load()):
		case err == nil && name == g.lockFilePath() && info.ID != g.lockFileID.Load():
		case err == nil && name == logDir:
			g.sawLogDir.Store(true)
			continue
		default:
			continue
		}
		g.goneErr.CompareAndSwap(nil,
			ErrFolderGone.With("folder", absolutePath(g.root)).With("missing", filepath.Base(name)))
		return g.goneErr.Load()
	}
	return nil
}

func absolutePath(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

// explainMissing replaces fs.ErrNotExist by ErrFolderGone if the whole folder is gone.
func (g *FolderWatch) explainMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		if gone := g.checkFolder(); gone != nil {
			return gone
		}
	}
	return err
}

// Err returns ErrFolderGone once the watch has noticed that the folder is gone.
func (g *FolderWatch) Err() error {
	if e := g.goneErr.Load(); e != nil {
		return e
	}
	return nil
}

// OpenFile implements vfs.FS.
func (g *FolderWatch) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if err := g.Err(); err != nil {
		return nil, err
	}
	f, err := g.FS.OpenFile(name, flag, perm)
	if flag&os.O_CREATE != 0 {
		err = g.explainMissing(err)
	}
	return f, err
}

// MkdirAll implements vfs.FS.
func (g *FolderWatch) MkdirAll(dir string, perm fs.FileMode) error {
	if err := g.checkFolder(); err != nil { // The call would otherwise create the removed folder again.
		return err
	}
	return g.FS.MkdirAll(dir, perm)
}

// Rename implements vfs.FS.
func (g *FolderWatch) Rename(oldName, newName string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.explainMissing(g.FS.Rename(oldName, newName))
}

// Remove implements vfs.FS.
func (g *FolderWatch) Remove(name string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.FS.Remove(name)
}

// RemoveAll implements vfs.FS.
func (g *FolderWatch) RemoveAll(name string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.FS.RemoveAll(name)
}

// SyncDir implements vfs.FS.
func (g *FolderWatch) SyncDir(dir string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.explainMissing(g.FS.SyncDir(dir))
}

// Lock implements vfs.FS.
func (g *FolderWatch) Lock(name string) (io.Closer, error) {
	if err := g.Err(); err != nil {
		return nil, err
	}
	return g.FS.Lock(name)
}
