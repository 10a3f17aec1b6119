package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// OverwriteChecked is WriteChecked for a full disk: it uses the blocks that name and its backup have. name must be
// valid. The backup gets the data first, so that a crash leaves the old data in name, or the new data in one of them.
// The error is vfs.IsScarce, and name is unchanged, where that takes more space or there is no backup.
func OverwriteChecked(fsys vfs.FS, name string, data []byte) error {
	sealed := seal(data)
	for _, file := range []string{name + backupSuffix, name} {
		if err := overwrite(fsys, file, sealed); err != nil {
			return fmt.Errorf("overwrite %s: %w", filepath.Base(file), err)
		}
	}
	return nil
}

func overwrite(fsys vfs.FS, name string, data []byte) error {
	// A write that has failed may have renamed the file without a sync.
	if err := syncDirOf(fsys, name); err != nil {
		return err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|vfs.Brief, 0)
	if errors.Is(err, os.ErrNotExist) {
		return vfs.ErrNoSpace.With("file", name)
	}
	if err != nil {
		return err
	}
	if !f.InPlace() { // it would need new blocks, and could fail halfway
		return errors.Join(vfs.ErrNoSpace.With("file", name), f.Close())
	}
	if err := resize(f, int64(len(data))); err != nil {
		return errors.Join(err, f.Close())
	}
	return fill(f, data)
}

// resize gives f a length that has its blocks, or leaves it as it is.
func resize(f vfs.File, size int64) error {
	old, err := f.Size()
	if err != nil {
		return err
	}
	if size <= old {
		return f.Truncate(size)
	}
	if _, err := f.WriteAt(make([]byte, size-old), old); err != nil {
		return errors.Join(err, f.Truncate(old))
	}
	return nil
}
