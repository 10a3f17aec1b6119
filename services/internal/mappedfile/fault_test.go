package mappedfile_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// torn makes a file of two pages' size, and more, whose bytes from its middle on cannot be read any more: it was truncated under its
// map, which is the same to a process as a sector that the disk cannot read.
func torn(t *testing.T, o mappedfile.Options) (f *mappedfile.File, half int64) {
	t.Helper()
	half = int64(4 * os.Getpagesize())
	o.FileSize, o.Mapped, o.Reserve = 2*half, true, true
	dir := t.TempDir()
	q := open(t, vfs.OS(), dir, o)
	f, err := q.Create(0)
	testkit.Must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("a"), int(2*half)), 0)
	testkit.Must(t, err)
	testkit.Must(t, os.Truncate(filepath.Join(dir, mappedfile.Name(0)), half))
	t.Cleanup(func() { testkit.Must(t, q.Close()) })
	return f, half
}

// TestAPageThatCannotBeRead is an error with its place, and can be read again when it was written.
func TestAPageThatCannotBeRead(t *testing.T) {
	var reported [][2]int64
	f, half := torn(t, mappedfile.Options{Unreadable: func(err error, from, to int64) {
		if !errors.Is(err, mappedfile.ErrUnreadable) {
			t.Error(err)
		}
		reported = append(reported, [2]int64{from, to})
	}})
	page := int64(os.Getpagesize())
	f.Touch(half-1, 2)
	f.Touch(half-1, 2)
	if len(reported) != 1 || reported[0] != [2]int64{half, half + page} {
		t.Errorf("reported %v, want once [%d, %d)", reported, half, half+page)
	}
	if b := f.Bytes(); b[half-1] != 'a' || b[half] != 0 {
		t.Errorf("%q and %q", b[half-1], b[half])
	}
	if err := f.Unreadable(0, half); err != nil {
		t.Errorf("the part that can be read: %v", err)
	}
	err := f.Unreadable(half-10, 20)
	if e := errdefs.As(err); e == nil || e.Reason != mappedfile.ErrUnreadable.Reason || e.Meta["offset"] != "16384" && page == 4096 || e.Meta["file"] == "" {
		t.Errorf("got %v", err)
	}
	b := make([]byte, 2)
	if n, err := f.ReadAt(b, half-1); n != 2 || err != nil || b[0] != 'a' || b[1] != 0 {
		t.Errorf("read %d %q: %v", n, b, err)
	}
	_, err = f.WriteAt([]byte("b"), half+5)
	testkit.Must(t, err)
	if err := f.Unreadable(half, page); err != nil || f.Bytes()[half+5] != 'b' {
		t.Errorf("after a write: %q, %v", f.Bytes()[half+5], err)
	}
	_, err = f.ReadAt(b[:1], half+5)
	testkit.Must(t, err)
	if b[0] != 'b' {
		t.Errorf("the file has %q", b[0])
	}
}

// TestGuardGoesOn behind each page that cannot be read, and lets other panics through.
func TestGuardGoesOn(t *testing.T) {
	f, half := torn(t, mappedfile.Options{})
	at, sum := int64(0), 0
	mappedfile.Guard([]*mappedfile.File{f}, func() {
		for ; at < 2*half; at++ {
			sum += int(f.Bytes()[at])
		}
	})
	if sum != int(half)*'a' {
		t.Errorf("a sum of %d", sum)
	}
	defer func() {
		if recover() != "mine" {
			t.Error("another panic was kept")
		}
	}()
	mappedfile.Guard(nil, func() { panic("mine") })
}

// TestDiscardOnAFullDisk: where zeros cannot be written, those that follow write them.
func TestDiscardOnAFullDisk(t *testing.T) {
	disk := memfs.New()
	fsys := &copying{FS: disk}
	o := options(true)
	q := filled(t, fsys, "/q", o, 1)
	f := q.First()
	if f.InPlace() {
		t.Error("a file that is not overwritten in place")
	}
	full := func(on bool) {
		disk.SetHook(func(op memfs.Op) memfs.Action {
			if on && op.Kind.Mutates() {
				return memfs.FailBefore(vfs.ErrNoSpace)
			}
			return memfs.Proceed
		})
	}
	full(true)
	testkit.Must(t, f.Discard(100, 400))
	testkit.WantError(t, f.Settle(), vfs.ErrNoSpace)
	_, err := f.WriteAt([]byte("new"), 100)
	testkit.WantError(t, err, vfs.ErrNoSpace)
	full(false)
	n, err := f.WriteAt([]byte("new"), 100)
	testkit.Must(t, err)
	if n != 3 {
		t.Errorf("%d bytes written", n)
	}
	b := content(t, f)
	if string(b[:100])+string(b[500:]) != string(letters(0)[400:]) || string(b[100:103]) != "new" || bytes.Count(b[103:500], []byte{0}) != 397 {
		t.Errorf("%q", b[90:510])
	}
	testkit.Must(t, f.Settle())
	if string(content(t, f)) != string(b) {
		t.Error("nothing was left to do")
	}
	testkit.Must(t, f.Discard(103, 400))
	testkit.Must(t, f.Settle())
	testkit.Must(t, q.Close())
}

// copying is a file system that takes a new block for each write.
type copying struct{ vfs.FS }

func (c *copying) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return copyingFile{f}, nil
}

type copyingFile struct{ vfs.File }

func (copyingFile) InPlace() bool { return false }

func TestTouchAllocatesNothing(t *testing.T) {
	q := filled(t, memfs.New(), "/q", options(true), 1)
	f := q.First()
	if allocs := testing.AllocsPerRun(100, func() { f.Touch(100, 5000) }); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func BenchmarkTouch(b *testing.B) {
	q := filled(b, memfs.New(), "/q", options(true), 1)
	f := q.First()
	for b.Loop() {
		f.Touch(100, 200)
	}
}

// TestRenewLeavesWhatCannotBeRead as it is: another try may read it.
func TestRenewLeavesWhatCannotBeRead(t *testing.T) {
	dir, page := t.TempDir(), int64(os.Getpagesize())
	o := mappedfile.Options{FileSize: 4 * page, Mapped: true}
	q := open(t, vfs.OS(), dir, o)
	_, err := q.Create(0)
	testkit.Must(t, err)
	testkit.Must(t, q.Close())
	q = open(t, testkit.Unreadable(filepath.Base(dir)), dir, o)
	testkit.Must(t, q.Renew(10, 4*page-10))
	for pos := page; pos < 4*page; pos += page {
		testkit.WantError(t, q.First().Unreadable(pos, 1), mappedfile.ErrUnreadable)
	}
	testkit.Must(t, q.Close())
}
