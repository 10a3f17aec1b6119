//go:build !portable

package vfs_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// TestNoFreeDescriptor: a few files are opened from the reserve, the next one is refused by name, and a folder can be synced all
// the time.
func TestNoFreeDescriptor(t *testing.T) {
	fsys, dir := vfs.OS(), t.TempDir()
	testkit.Must(t, fsys.SyncDir(dir)) // takes the reserve
	lift := testkit.LimitDescriptors(t, 0)
	var files []vfs.File
	var err error
	for i := 0; err == nil; i++ {
		var f vfs.File
		if f, err = fsys.OpenFile(filepath.Join(dir, strconv.Itoa(i)), os.O_RDWR|os.O_CREATE, 0o644); err == nil {
			files = append(files, f)
		}
	}
	if len(files) == 0 || !errors.Is(err, vfs.ErrNoDescriptor) || !vfs.IsScarce(err) {
		t.Errorf("%d files opened, then %v", len(files), err)
	}
	for range 10 {
		testkit.Must(t, fsys.SyncDir(dir))
		_, err := fsys.ReadDir(dir)
		testkit.Must(t, err)
	}
	for _, f := range files {
		testkit.Must(t, f.Close())
	}
	f, err := fsys.OpenFile(filepath.Join(dir, "again"), os.O_RDWR|os.O_CREATE, 0o644) // what was closed went to the reserve
	testkit.Must(t, err)
	testkit.Must(t, f.Close())
	lift()
}

// TestNoAddressSpace: a mapping that the process has no room for is refused by name.
func TestNoAddressSpace(t *testing.T) {
	fsys := vfs.OS()
	f, err := fsys.OpenFile(filepath.Join(t.TempDir(), "large"), os.O_RDWR|os.O_CREATE, 0o644)
	testkit.Must(t, err)
	err = f.Truncate(1 << 43)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, f.Close()) }()
	var was unix.Rlimit
	testkit.Must(t, unix.Getrlimit(unix.RLIMIT_AS, &was))
	testkit.Must(t, unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: 1 << 42, Max: was.Max}))
	m, err := f.Map(1 << 43)
	testkit.Must(t, unix.Setrlimit(unix.RLIMIT_AS, &was))
	if err == nil {
		testkit.Must(t, m.Close())
	}
	if !errors.Is(err, vfs.ErrNoMemory) || !vfs.IsScarce(err) {
		t.Errorf("mapped with %v", err)
	}
}
