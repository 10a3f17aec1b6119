package lite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// fewFolders is up to how many folders are synced one by one. A sync of the file system also waits for what other
// programs have written.
const fewFolders = 64

// syncFolders makes the folders of the queues durable, also what an earlier Export has left unfinished.
func (t *Table) syncFolders(ctx context.Context, all []*Queue) error {
	if len(all) > fewFolders {
		if did, err := t.syncFileSystem(ctx, t.folder(all[0].Name)); did || err != nil {
			return err
		}
	}
	return queuefile.ForEachParallel(len(all), func(i int) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return t.syncFolder(t.folder(all[i].Name))
	})
}

func (t *Table) syncFolder(dir string) error {
	infos, err := t.fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		f, err := t.fsys.OpenFile(filepath.Join(dir, info.Name), os.O_RDWR|vfs.Brief, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return errors.Join(t.fsys.SyncDir(dir), t.fsys.SyncDir(filepath.Dir(dir)))
}

// syncFileSystem syncs the file system of a folder's first file. It reports false if that file has no descriptor. The
// system call cannot be interrupted, so it is left behind when ctx ends.
func (t *Table) syncFileSystem(ctx context.Context, dir string) (did bool, _ error) {
	infos, err := t.fsys.ReadDir(dir)
	if err != nil || len(infos) == 0 {
		return false, err
	}
	f, err := t.fsys.OpenFile(filepath.Join(dir, infos[0].Name), os.O_RDONLY|vfs.Brief, 0)
	if err != nil {
		return false, err
	}
	fd, ok := f.Fd()
	if !ok {
		return false, f.Close()
	}
	done := make(chan error, 1)
	go func() { done <- errors.Join(t.syncFS(int(fd)), f.Close()) }()
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return true, fmt.Errorf("sync the folders of lite topics: %w", err)
	}
	return true, nil
}
