package commitlog_test

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

const (
	root     = "/store"
	fileSize = 8 << 10
	boot     = "boot-1"
)

func options() commitlog.Options {
	return commitlog.Options{FileSize: fileSize, BootID: boot, Grace: 50 * time.Millisecond, Now: fixedTime}
}

func fixedTime() time.Time { return time.UnixMilli(1_700_000_000_000) }

func syncOptions() commitlog.Options {
	o := options()
	o.SyncFlush = true
	return o
}

func open(t testing.TB, fsys vfs.FS, o commitlog.Options) (*commitlog.Log, *commitlog.Recovery) {
	t.Helper()
	l, r, err := commitlog.Open(fsys, root, o)
	if err != nil {
		t.Fatal(err)
	}
	return l, r
}

func closeLog(t testing.TB, l *commitlog.Log, clean bool) {
	t.Helper()
	testkit.Must(t, l.Close(clean))
}

// numbered makes an encoded record whose body has the given size; its bytes depend on i.
func numbered(i, body int) []byte {
	host := netip.MustParseAddrPort("10.0.0.1:10911")
	props := record.AppendProperty(nil, "KEYS", fmt.Sprintf("key-%d", i))
	return record.Append(nil, &record.Draft{
		Topic: "Topic", QueueID: 3, BornTimestamp: 1_700_000_000_000, BornHost: host, StoreHost: host,
		Body: bytes.Repeat([]byte{byte('a' + i%26)}, body), Properties: props,
	}, true)
}

// overhead is the size of a record with an empty body.
func overhead(i int) int { return len(numbered(i, 0)) }

// sized makes a record of exactly size bytes.
func sized(i, size int) []byte { return numbered(i, size-overhead(i)) }

func appendOne(l *commitlog.Log, rec []byte) (commitlog.Appended, error) {
	return l.Append(&commitlog.Batch{Records: [][]byte{rec}, Cursor: commitlog.NewCursor(0)})
}

func put(t testing.TB, l *commitlog.Log, rec []byte) commitlog.Appended {
	t.Helper()
	a, err := appendOne(l, rec)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// fill appends n records of 100 to 900 bytes and returns the offset after each.
func fill(t testing.TB, l *commitlog.Log, n int) []int64 {
	t.Helper()
	var ends []int64
	for i := range n {
		ends = append(ends, put(t, l, sized(i, 200+i*37%700)).Next)
	}
	return ends
}

// contents returns the bytes of the log from its first offset to its end.
func contents(t testing.TB, l *commitlog.Log) []byte {
	t.Helper()
	return read(t, l, l.FirstOffset(), l.End())
}

func read(t testing.TB, l *commitlog.Log, from, to int64) []byte {
	t.Helper()
	var all []byte
	for from < to {
		b, release, err := l.View(from, int(to-from))
		if err != nil {
			t.Fatal(err)
		}
		if len(b) == 0 {
			t.Fatalf("nothing to read at %d of [%d, %d)", from, l.FirstOffset(), l.End())
		}
		all = append(all, b...)
		from += int64(len(b))
		release()
	}
	return all
}

func flushNow(t testing.TB, l *commitlog.Log) {
	t.Helper()
	if n, err := l.FlushNow(t.Context()); err != nil || n != l.End() {
		t.Fatalf("flushed to %d of %d: %v", n, l.End(), err)
	}
}

// logFiles returns the bytes of the files of a closed log.
func logFiles(t testing.TB, fsys vfs.FS, root string) map[string][]byte {
	t.Helper()
	dir := filepath.Join(root, "commitlog")
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, info := range infos {
		files[info.Name] = testkit.ReadFile(t, fsys, filepath.Join(dir, info.Name))
	}
	return files
}

// patch overwrites bytes of a closed log and makes that durable.
func patch(t testing.TB, fsys vfs.FS, offset int64, b []byte) {
	t.Helper()
	start := offset - offset%fileSize
	testkit.PatchFile(t, fsys, filepath.Join(root, "commitlog", mappedfile.Name(start)), offset-start, b)
}

// run runs the log until the test ends or stop is called.
func run(t testing.TB, l *commitlog.Log) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- l.Run(ctx) }()
	var result error
	stopped := false
	stop = func() error {
		if !stopped {
			cancel()
			result = <-done
			stopped = true
		}
		return result
	}
	t.Cleanup(func() { _ = stop() })
	return stop
}

// killed returns what the end of the process leaves, powerLoss what a power loss does.
func killed(f *memfs.FS) *memfs.FS    { return f.CrashClone(memfs.All) }
func powerLoss(f *memfs.FS) *memfs.FS { return f.CrashClone(memfs.OnlySynced) }
