package entrylog_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
)

// TestAnEntryThatCannotBeRead is an error of the call that asks for it, with its place; the log goes on. A file that was truncated
// under its map is to the process what a sector is that the disk cannot read.
func TestAnEntryThatCannotBeRead(t *testing.T) {
	dir, o := t.TempDir(), options()
	o.DataFileSize = int64(16 * os.Getpagesize())
	l, _, err := entrylog.Open(vfs.OS(), dir, o)
	testkit.Must(t, err)
	appendTo(t, l, made(0, 100, 1))
	sync(t, l)
	testkit.Must(t, os.Truncate(filepath.Join(dir, "data", mappedfile.Name(0)), int64(os.Getpagesize())))
	if _, n, release, err := l.View(0, 2, 1<<10); err != nil || n == 0 {
		t.Errorf("the first entries: %d, %v", n, err)
	} else {
		release()
	}
	for range 2 {
		_, _, _, err = l.View(raft.Index(99), 1, 1<<20)
		if !errors.Is(err, entrylog.ErrDamaged) || !errors.Is(err, mappedfile.ErrUnreadable) || !strings.Contains(err.Error(), mappedfile.Name(0)) {
			t.Errorf("an entry that cannot be read: %v", err)
		}
	}
	appendTo(t, l, made(100, 1, 1))
	if _, n, release, err := l.View(100, 1, 1<<20); err != nil || n != 1 {
		t.Errorf("the next entry: %d, %v", n, err)
	} else {
		release()
	}
	closeLog(t, l)
}

// TestAnEndThatCannotBeRead is no torn end: entries there may have been acknowledged, and the node would vote without them.
func TestAnEndThatCannotBeRead(t *testing.T) {
	dir, left, o := t.TempDir(), t.TempDir(), options()
	o.DataFileSize = int64(16 * os.Getpagesize())
	l, _, err := entrylog.Open(vfs.OS(), dir, o)
	testkit.Must(t, err)
	appendTo(t, l, made(0, 100, 1))
	sync(t, l)
	if err := os.CopyFS(left, os.DirFS(dir)); err != nil { // the process was killed
		t.Fatal(err)
	}
	closeLog(t, l)
	_, r, err := entrylog.Open(testkit.Unreadable("data"), left, o)
	if !errors.Is(err, entrylog.ErrDamaged) || !errors.Is(err, mappedfile.ErrUnreadable) {
		t.Errorf("opened with %v, %+v", err, r)
	}
}
