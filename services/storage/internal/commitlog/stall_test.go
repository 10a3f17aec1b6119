package commitlog_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// ways are how a master and a slave append a record.
func ways() map[string]func(*commitlog.Log, []byte) error {
	return map[string]func(*commitlog.Log, []byte) error{
		"master": func(l *commitlog.Log, rec []byte) error {
			l.SetAhead(true)
			_, err := appendOne(l, bytes.Clone(rec))
			return err
		},
		"slave": func(l *commitlog.Log, rec []byte) error {
			_, err := l.AppendRaw(l.End(), [][]byte{rec})
			return err
		},
	}
}

// TestAppendsGoOnWhileSyncsHang: neither the checkpoint nor a flush that holds it up is waited for.
func TestAppendsGoOnWhileSyncsHang(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	for name, add := range ways() {
		t.Run(name, func(t *testing.T) {
			fsys, o, rec := memfs.New(), largeFiles(), sized(0, 1<<20)
			o.FlushInterval = time.Millisecond
			l, _ := open(t, fsys, o)
			testkit.Must(t, add(l, rec))
			hang := testkit.HangSyncs(t, fsys)
			stop := run(t, l)
			hang.Await()
			hang.Meanwhile("70 MiB of appends", func() (err error) {
				for i := 0; i < 70 && err == nil; i++ {
					err = add(l, rec)
				}
				return err
			})
			hang.End()
			testkit.Must(t, stop())
			closeLog(t, l, true)
		})
	}
}

// TestTheNextFileNeedsNoSync: it was made durable before the log got there, on a slave too.
func TestTheNextFileNeedsNoSync(t *testing.T) {
	for name, add := range ways() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys, o, rec := memfs.New(), options(), sized(0, 1000)
				o.FlushInterval = time.Hour // a flush that waits for a lock would stop the bubble's clock
				l, _ := open(t, fsys, o)
				stop := run(t, l)
				for range 3 {
					for l.End()%fileSize < fileSize-1500 {
						testkit.Must(t, add(l, rec))
						synctest.Wait()
					}
					hang := testkit.HangSyncs(t, fsys)
					for range 2 {
						hang.Meanwhile("an append at the end of a file", func() error { return add(l, rec) })
					}
					hang.End()
					synctest.Wait()
				}
				testkit.Must(t, stop())
				closeLog(t, l, true)
			})
		})
	}
}
