package commitlog_test

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

const zeroPiece = 512 << 10

// zeroedLog is a log with SyncFlush that notes its writes of zeros, and answers them with an action.
type zeroedLog struct {
	*commitlog.Log
	writes int
	action memfs.Action
}

func openZeroed(t *testing.T) *zeroedLog {
	t.Helper()
	fsys, o, l := memfs.New(), syncOptions(), &zeroedLog{action: memfs.Proceed}
	o.FileSize = 8 * zeroPiece
	l.Log, _ = open(t, fsys, o)
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind != memfs.KindWrite || op.N != zeroPiece {
			return memfs.Proceed
		}
		l.writes++
		return l.action
	})
	return l
}

func TestZerosGoAheadOfSmallFlushesOnly(t *testing.T) {
	for name, add := range ways() {
		for size, want := range map[int]int{100_000: 4, 200_000: 0} {
			l := openZeroed(t)
			for l.End() < 2_000_000 {
				testkit.Must(t, add(l.Log, sized(0, size)))
				_, err := l.FlushNow(t.Context())
				testkit.Must(t, err)
			}
			if l.writes != want {
				t.Errorf("a %s has written zeros %d times for flushes of %d bytes, want %d", name, l.writes, size, want)
			}
			closeLog(t, l.Log, true)
		}
	}
}

func TestZerosOverwriteNoRecord(t *testing.T) {
	l := openZeroed(t)
	var want []byte
	for i := 0; l.End() < 7*zeroPiece; i++ {
		rec := sized(0, 1000+i*7919%150_000)
		_, err := l.AppendRaw(l.End(), [][]byte{rec})
		testkit.Must(t, err)
		if want = append(want, rec...); i%3 != 0 {
			_, err = l.FlushNow(t.Context())
			testkit.Must(t, err)
		}
	}
	if !bytes.Equal(contents(t, l.Log), want) || l.writes == 0 {
		t.Errorf("the log differs from its records after %d writes of zeros", l.writes)
	}
	closeLog(t, l.Log, true)
}

func TestAFailedWriteOfZeros(t *testing.T) {
	for cause, want := range map[error]error{vfs.ErrNoSpace: nil, syscall.EIO: commitlog.ErrFaulted} {
		l := openZeroed(t)
		l.action = memfs.FailBefore(cause)
		put(t, l.Log, sized(0, 1000))
		if _, err := l.FlushNow(t.Context()); !errors.Is(err, want) || l.writes != 1 {
			t.Errorf("after %v, the flush ends with %v, want %v", cause, err, want)
		}
	}
}

func TestAWriterDoesOnlyASmallFlushByItself(t *testing.T) {
	l := openZeroed(t)
	for _, size := range []int{1000, 200_000} {
		l.DeferFlush()
		put(t, l.Log, sized(0, size))
		if l.FlushDeferred(); l.Flushed().Load() != 1000 {
			t.Errorf("after an append of %d bytes, the log is flushed up to %d", size, l.Flushed().Load())
		}
	}
	stop := run(t, l.Log)
	testkit.Must(t, l.Flushed().Wait(t.Context(), l.End()))
	testkit.Must(t, stop())
	closeLog(t, l.Log, true)
}
