package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// reserveSize is the size of a new reserve, in bytes.
const reserveSize = 16 << 10

// Reserve is a file whose blocks let one other small file be replaced on a full disk. The blocks never go back to the
// file system, where another writer could take them: the reserve gets the new content, and the two files trade places.
type Reserve struct {
	FS   vfs.FS
	Path string
}

// Keep creates the reserve if it is missing.
func (r Reserve) Keep() error {
	if _, err := r.FS.Stat(r.Path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return WriteFile(r.FS, r.Path, make([]byte, reserveSize))
}

// WriteFile is the function WriteFile, with the reserve if the disk is full.
func (r Reserve) WriteFile(name string, data []byte) error {
	return r.mend(WriteFile(r.FS, name, data), name, data)
}

// WriteChecked is the function WriteChecked, with the reserve if the disk is full. The backup then stays as it is.
func (r Reserve) WriteChecked(name string, data []byte) error {
	return r.mend(WriteChecked(r.FS, name, data), name, seal(data))
}

// mend takes the outcome of an ordinary write, and returns it unless the reserve can help.
func (r Reserve) mend(failure error, name string, content []byte) error {
	if !errors.Is(failure, vfs.ErrNoSpace) {
		return failure
	}
	switch err := r.exchange(name, content); {
	case errors.Is(err, fs.ErrNotExist):
		return failure
	case err != nil:
		return fmt.Errorf("replace %s by its reserve: %w", filepath.Base(name), err)
	}
	return nil
}

func (r Reserve) exchange(name string, content []byte) error {
	// A process that was killed may have left an exchange unsynced. On the disk, the reserve is then still the other file.
	if err := r.syncDirs(name); err != nil {
		return err
	}
	f, err := r.FS.OpenFile(r.Path, os.O_RDWR|vfs.Brief, 0)
	if err != nil {
		return err
	}
	if err := resize(f, int64(len(content))); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := fill(f, content); err != nil {
		return err
	}
	// The reserve is used up if the file is written for the first time, or if this file system cannot exchange files.
	if err = r.FS.Exchange(r.Path, name); errors.Is(err, fs.ErrNotExist) || errors.Is(err, errors.ErrUnsupported) {
		err = r.FS.Rename(r.Path, name)
	}
	if err != nil {
		return err
	}
	return r.syncDirs(name)
}

func (r Reserve) syncDirs(name string) error {
	if err := syncDirOf(r.FS, name); err != nil || filepath.Dir(name) == filepath.Dir(r.Path) {
		return err
	}
	return syncDirOf(r.FS, r.Path)
}
