package testkit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Unreadable returns a disk that can read only the first page of each mapped file in folders of that name. They are truncated under
// their maps, which to a process is a sector that cannot be read.
func Unreadable(folder string) vfs.FS { return unreadable{vfs.OS(), folder} }

type unreadable struct {
	vfs.FS

	folder string
}

func (u unreadable) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := u.FS.OpenFile(name, flag, perm)
	if err == nil && filepath.Base(filepath.Dir(name)) == u.folder {
		f = unreadableFile{f}
	}
	return f, err
}

type unreadableFile struct{ vfs.File }

func (u unreadableFile) Map(size int64) (vfs.Mapping, error) {
	m, err := u.File.Map(size)
	return m, errors.Join(err, u.Truncate(int64(os.Getpagesize())))
}

// Allocate leaves the file short.
func (u unreadableFile) Allocate(int64) error { return nil }
