package testkit

import (
	"errors"
	"os"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// ReadFile returns all bytes of a file.
func ReadFile(t testing.TB, fsys vfs.FS, name string) []byte {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	Must(t, err)
	size, err := f.Size()
	Must(t, err)
	data := make([]byte, size)
	if n, err := f.ReadAt(data, 0); n != len(data) {
		t.Fatalf("read %d of %d bytes: %v", n, size, err)
	}
	Must(t, f.Close())
	return data
}

// WriteFile creates a file or replaces its contents. It syncs nothing.
func WriteFile(t testing.TB, fsys vfs.FS, name string, data []byte) {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	Must(t, err)
	_, err = f.WriteAt(data, 0)
	Must(t, errors.Join(err, f.Close()))
}

// PatchFile overwrites bytes of an existing file, and syncs it.
func PatchFile(t testing.TB, fsys vfs.FS, name string, offset int64, data []byte) {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	Must(t, err)
	_, err = f.WriteAt(data, offset)
	Must(t, errors.Join(err, f.Sync(), f.Close()))
}
