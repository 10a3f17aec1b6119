package commitlog_test

import (
	"bytes"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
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

// TestAnAppendEndsTheZeros: a master that needs the next file does not wait until all of it is filled with zeros, and
// no zeros come after its records.
func TestAnAppendEndsTheZeros(t *testing.T) {
	fsys, o := memfs.New(), syncOptions()
	o.FileSize, o.Ahead = 12<<20, true
	second, rec := mappedfile.Name(o.FileSize), sized(0, 3<<20)
	var zeros atomic.Int64
	filling, goOn := make(chan int64, 1), make(chan struct{})
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		name := filepath.Base(op.Name)
		switch ahead := name == second || name == "commitlog.new"; {
		case ahead && op.Kind == memfs.KindWrite:
			zeros.Add(op.N)
		case ahead && op.Kind == memfs.KindSync && zeros.Load() > 0:
			select {
			case filling <- zeros.Load():
			default:
			}
			<-goOn
		}
		return memfs.Proceed
	})
	l, _ := open(t, fsys, o)
	stop := run(t, l)
	put(t, l, bytes.Clone(rec))
	if n := <-filling; n == o.FileSize {
		t.Error("all zeros go to the disk at once, and every other sync waits behind them")
	}
	for range 5 {
		put(t, l, bytes.Clone(rec))
	}
	want := bytes.Clone(contents(t, l))
	close(goOn)
	testkit.Must(t, stop())
	if !bytes.Equal(contents(t, l), want) {
		t.Error("zeros were written over records")
	}
	closeLog(t, l, true)
}
