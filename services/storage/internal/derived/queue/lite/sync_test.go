package lite

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// countedFS counts syncs, and its files claim to have descriptors.
type countedFS struct {
	vfs.FS
	syncs atomic.Int32
}

func (c *countedFS) SyncDir(dir string) error {
	c.syncs.Add(1)
	return c.FS.SyncDir(dir)
}

func (c *countedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	return countedFile{f, c}, err
}

type countedFile struct {
	vfs.File
	fsys *countedFS
}

func (countedFile) Fd() (uintptr, bool) { return 0, true }

func (f countedFile) Sync() error {
	f.fsys.syncs.Add(1)
	return f.File.Sync()
}

func TestAnExportOfManyQueuesSyncsOnceAndKeepsItsDeadline(t *testing.T) {
	table, disk := newTable(t)
	fsys := &countedFS{FS: disk}
	table.fsys = fsys
	var log []entry
	for i := range fewFolders + 1 {
		log = append(log, entry{rocketmq.LiteQueue("p", strconv.Itoa(i)), 0})
	}
	readLog(table, log, 0)
	isComplete := func() bool {
		_, err := disk.Stat("/s/tandem/lite/" + exportedFile)
		return err == nil
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	table.syncFS = func(int) error {
		cancel()
		<-t.Context().Done()
		return nil
	}
	if err := table.Export(ctx, 10*queuefile.UnitSize); !errors.Is(err, context.Canceled) || isComplete() {
		t.Fatalf("with a sync that hangs: %v, complete: %v", err, isComplete())
	}

	calls := 0
	table.syncFS = func(int) error {
		calls++
		return nil
	}
	testkit.Must(t, table.Export(t.Context(), 10*queuefile.UnitSize))
	if calls != 1 || fsys.syncs.Load() > 10 || !isComplete() {
		t.Errorf("%d syncs of the file system and %d others, complete: %v", calls, fsys.syncs.Load(), isComplete())
	}
}

func TestAnExportRewritesWhatAPowerLossHasLeftOut(t *testing.T) {
	const perFile = 100
	for _, lost := range []string{"units", "file"} {
		table, disk := newTable(t)
		var log []entry
		for i := range int64(perFile + 1) {
			log = append(log, entry{rocketmq.LiteQueue("p", "a"), i})
		}
		readLog(table, log, 0)
		testkit.Must(t, table.Export(t.Context(), perFile*queuefile.UnitSize))
		name := filepath.Join(table.folder(log[0].name), mappedfile.Name(0))
		want, err := durable.ReadFile(disk, name)
		testkit.Must(t, err)
		if lost == "file" {
			testkit.Must(t, disk.Remove(name))
		} else {
			f, err := disk.OpenFile(name, os.O_RDWR, 0)
			testkit.Must(t, err)
			_, err = f.WriteAt(make([]byte, 512), 512)
			testkit.Must(t, errors.Join(err, f.Close()))
		}
		testkit.Must(t, table.Export(t.Context(), perFile*queuefile.UnitSize))
		if got, err := durable.ReadFile(disk, name); !bytes.Equal(got, want) {
			t.Errorf("the lost %s did not come back: %v", lost, err)
		}
	}
}
