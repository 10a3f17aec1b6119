package commitlog_test

import (
	"bytes"
	"io/fs"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

func writesLog(op memfs.Op) bool {
	return (op.Kind == memfs.KindWrite || op.Kind == memfs.KindWritev) && strings.Contains(op.Name, "commitlog")
}

func TestTheLogIsWrittenOnce(t *testing.T) {
	for name, add := range ways() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const messages, size = 50, 1000
				var written atomic.Int64
				fsys := memfs.New()
				fsys.SetHook(func(op memfs.Op) memfs.Action {
					if writesLog(op) {
						written.Add(op.N)
					}
					return memfs.Proceed
				})
				l, _ := open(t, fsys, options())
				stop := run(t, l)
				for i := range messages {
					testkit.Must(t, add(l, sized(i, size)))
					synctest.Wait()
				}
				testkit.Must(t, stop())
				closeLog(t, l, true)
				if each := written.Load() / messages; each < size || each > size+record.BlankSize {
					t.Errorf("%d bytes were written for each record of %d", each, size)
				}
			})
		})
	}
}

// TestAGroupGoesOnAfterAFullDisk fails each write of a group that spans three files, after it has had its effect.
func TestAGroupGoesOnAfterAFullDisk(t *testing.T) {
	batches := func() (all []*commitlog.Batch) {
		cursors := []*commitlog.Cursor{commitlog.NewCursor(0), commitlog.NewCursor(7)}
		for i := range 20 {
			all = append(all, &commitlog.Batch{Records: [][]byte{sized(i, 400), sized(i, 600)}, Cursor: cursors[i%2]})
		}
		return all
	}
	singly, _ := open(t, memfs.New(), options())
	defer closeLog(t, singly, true)
	for _, b := range batches() {
		_, err := singly.Append(b)
		testkit.Must(t, err)
	}
	for failing, want := range []int{0, 8, 8, 16, 16} { // Every second write is a blank record.
		fsys, group, writes := memfs.New(), batches(), 0
		l, _ := open(t, fsys, options())
		fsys.SetHook(func(op memfs.Op) memfs.Action {
			if writesLog(op) {
				if writes++; writes == failing+1 {
					return memfs.FailAfter(vfs.ErrNoSpace)
				}
			}
			return memfs.Proceed
		})
		n, err := l.AppendGroup(group)
		testkit.WantError(t, err, vfs.ErrNoSpace)
		if n != want || n > 0 && l.End() != group[n-1].At.Next {
			t.Fatalf("write %d: %d batches up to %d, want %d", failing, n, l.End(), want)
		}
		recovered, _ := open(t, killed(fsys), options())
		if got := bytes.Count(contents(t, recovered), []byte("Topic")); got != 2*n {
			t.Errorf("write %d: %d records are recovered, want %d", failing, got, 2*n)
		}
		closeLog(t, recovered, true)
		_, err = l.AppendGroup(group[n:])
		testkit.Must(t, err)
		if !bytes.Equal(contents(t, l), contents(t, singly)) {
			t.Errorf("write %d: the log differs from one that was written singly", failing)
		}
		closeLog(t, l, true)
	}
}

// copyingDisk needs room for each byte that is written to the log, as a copy-on-write file system does.
type copyingDisk struct {
	vfs.FS
	room int
}

type copiedFile struct {
	vfs.File
	disk *copyingDisk
}

func (d *copyingDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.Contains(name, "commitlog") {
		return f, err
	}
	return copiedFile{f, d}, nil
}

func (f copiedFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p[:min(len(p), f.disk.room)], off)
	if f.disk.room -= n; err == nil && n < len(p) {
		err = vfs.ErrNoSpace
	}
	return n, err
}

func (f copiedFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	return f.WriteAt(bytes.Join(bufs, nil), off)
}

func (f copiedFile) Zero(off, n int64) error {
	_, err := f.WriteAt(make([]byte, n), off)
	return err
}

func TestAGroupOnAFullCopyOnWriteDisk(t *testing.T) {
	const size = 500
	fsys, cursor := memfs.New(), commitlog.NewCursor(0)
	disk := &copyingDisk{fsys, math.MaxInt}
	l, _ := open(t, disk, options())
	var group []*commitlog.Batch
	for i := range 12 {
		group = append(group, &commitlog.Batch{Records: [][]byte{sized(i, size)}, Cursor: cursor})
	}
	stored := 0
	checkRecovery := func() {
		recovered, _ := open(t, killed(fsys), options())
		defer closeLog(t, recovered, true)
		if want := int64(stored * size); recovered.End() != want || cursor.Next() != int64(stored) {
			t.Fatalf("%d are stored, but %d bytes are recovered, and the queue ends at %d",
				stored, recovered.End(), cursor.Next())
		}
	}
	for _, step := range []struct{ batches, room int }{{12, 1200}, {5, 0}, {5, 700}, {2, 1100}, {3, size}} {
		disk.room = step.room
		n, err := l.AppendGroup(group[stored:][:step.batches])
		if n < step.batches {
			testkit.WantError(t, err, vfs.ErrNoSpace)
		} else {
			testkit.Must(t, err)
		}
		stored += n
		checkRecovery()
	}
	disk.room = math.MaxInt
	closeLog(t, l, true) // It erases what the failed writes have left, and nothing else.
	checkRecovery()
}
