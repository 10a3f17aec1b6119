package entrylog_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// appendSized reserves room for the next entry, as a node does, and appends it.
func appendSized(l *entrylog.Log, size int) error {
	payload := entry.New(0, make([]byte, size))
	if err := l.Reserve(1, int64(len(payload))); err != nil {
		return err
	}
	return l.Append([]raft.Entry{{Index: l.Last() + 1, Term: 1, Size: len(payload), Payload: payload}})
}

func TestAppendsGoOnWhileACheckpointHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	fsys, o := memfs.New(), options()
	o.DataFileSize, o.Async = 80<<20, true
	l, _ := open(t, fsys, o)
	appendTo(t, l, made(0, 1, 1))
	hang, noted := testkit.HangSyncs(t, fsys), make(chan error)
	go func() { noted <- l.Checkpoint(0) }()
	hang.Await()
	hang.Meanwhile("70 MiB of appends", func() (err error) {
		for i := 0; i < 70 && err == nil; i++ {
			err = appendSized(l, 1<<20)
		}
		return err
	})
	hang.End()
	testkit.WantError(t, <-noted, nil)
	closeLog(t, l)
}

// TestTheNextFilesNeedNoSync: each append comes while syncs hang, and between two of them the disk works.
func TestTheNextFilesNeedNoSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, o := memfs.New(), options()
		o.DataFileSize = 64 << 10
		l, _ := open(t, fsys, o)
		ctx, stop := context.WithCancel(t.Context())
		go l.RunAhead(ctx)
		appendTo(t, l, made(0, 1, 1))
		for l.End() < 3*o.DataFileSize {
			hang := testkit.HangSyncs(t, fsys)
			hang.Meanwhile("an append", func() error { return appendSized(l, 400) })
			hang.End()
			synctest.Wait()
		}
		stop()
		synctest.Wait()
		sync(t, l)
		left, _ := open(t, powerLoss(fsys), o)
		testkit.WantError(t, same(contents(t, left), contents(t, l)), nil)
		closeLog(t, left)
		closeLog(t, l)
	})
}

// killedOnDisk returns what a killed process leaves on a real disk: five entries in a file whose rest is only reserved.
func killedOnDisk(t *testing.T, o entrylog.Options) (dir string, data vfs.File, end int64) {
	t.Helper()
	own, dir := t.TempDir(), t.TempDir()
	l, _, err := entrylog.Open(vfs.OS(), own, options())
	testkit.WantError(t, err, nil)
	defer closeLog(t, l)
	appendTo(t, l, made(0, 5, 1))
	testkit.WantError(t, os.CopyFS(dir, os.DirFS(own)), nil)
	data, err = vfs.OS().OpenFile(filepath.Join(dir, "data", mappedfile.Name(0)), os.O_RDWR, 0)
	testkit.WantError(t, err, nil)
	t.Cleanup(func() { testkit.WantError(t, data.Close(), nil) })
	testkit.WantError(t, data.Allocate(o.DataFileSize), nil)
	return dir, data, l.End()
}

// TestAStartReadsNoReservedSpace: pages that were read would count as data afterwards.
func TestAStartReadsNoReservedSpace(t *testing.T) {
	o := options()
	o.DataFileSize = 128 << 20
	dir, data, _ := killedOnDisk(t, o)
	l, _, err := entrylog.Open(vfs.OS(), dir, o)
	testkit.WantError(t, err, nil)
	defer closeLog(t, l)
	if end := vfs.DataEnd(data, o.DataFileSize); data.InPlace() && end > o.DataFileSize/2 {
		t.Errorf("the start has read up to %d", end)
	}
}

func TestAStartFindsBytesBehindReservedSpace(t *testing.T) {
	o := options()
	o.DataFileSize = 8 << 20
	dir, data, end := killedOnDisk(t, o)
	_, err := data.WriteAt([]byte("torn"), 6<<20)
	testkit.WantError(t, err, nil)
	l, r, err := entrylog.Open(vfs.OS(), dir, o)
	testkit.WantError(t, err, nil)
	defer closeLog(t, l)
	all := make([]byte, o.DataFileSize)
	if _, err = data.ReadAt(all, 0); err != nil || !r.TailCleared || r.Last != 4 || int64(mappedfile.Used(all)) != end {
		t.Errorf("%d bytes are used, want %d: %+v, %v", mappedfile.Used(all), end, r, err)
	}
}
