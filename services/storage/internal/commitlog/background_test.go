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
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// send appends a record, and returns how long its flush has taken.
func (l *slowLog) send(size int) time.Duration {
	began := time.Now()
	testkit.Must(l.t, l.Flushed().Wait(l.t.Context(), put(l.t, l.Log, sized(0, size)).Next))
	return time.Since(began)
}

// countZeros returns the bytes that are written by single writes from now on, as the zeros are.
func (l *slowLog) countZeros() *atomic.Int64 {
	zeros := new(atomic.Int64)
	l.mem.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite && filepath.Base(op.Name) != "checkpoint" {
			zeros.Add(op.N)
		}
		return memfs.Proceed
	})
	return zeros
}

func TestZerosLeaveTheDiskToSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openSlow(t, commitlog.Options{SyncFlush: true, Ahead: true})
		zeros := l.countZeros()
		run(t, l.Log)
		delayed := 0
		for range 200 {
			if l.send(1000) > 5*time.Millisecond {
				delayed++
			}
			synctest.Sleep(47 * time.Millisecond)
		}
		if delayed > 1 || zeros.Load() < l.End() {
			t.Errorf("%d of 200 sends have waited for %d bytes of zeros", delayed, zeros.Load())
		}
		began, before := time.Now(), l.End()
		l.saturate(5 * time.Second)
		if share := float64(l.Flushed().Load()-before) / time.Since(began).Seconds() / diskRate; share < 0.85 {
			t.Errorf("large sends get %.2f of the disk", share)
		}
	})
}

func TestBackgroundReadersAskTheDiskForLittleWhileSendsWaitForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, o := &testkit.ColdDisk{FS: memfs.New(), Name: filepath.Join(root, "commitlog.new")}, options()
		o.FileSize = 16 << 20
		l, _ := open(t, disk, o)
		defer closeLog(t, l, true)
		var want []byte
		for i := range 12 {
			rec := sized(i, 1<<20)
			put(t, l, rec)
			want = append(want, rec...)
		}
		// mostAtOnce reads 4 MiB, and returns the most bytes that were requested between two waits.
		mostAtOnce := func(from int64) (most int64) {
			disk.Counts()
			disk.Waits = func() { most = max(most, disk.Counts().Bytes) }
			for at := from; at < from+4<<20; at += 1 << 20 {
				b, release, err := commitlog.Background{Log: l}.View(at, 1<<20)
				if err != nil || !bytes.Equal(b, want[at:at+1<<20]) {
					t.Fatalf("wrong bytes at %d: %v", at, err)
				}
				release()
			}
			return max(most, disk.Counts().Bytes)
		}
		flushNow(t, l)
		if most := mostAtOnce(0); most != 256<<10 {
			t.Errorf("beside sends, %d bytes were requested at once", most)
		}
		put(t, l, sized(0, 1000)) // It waits for a flush from now on.
		disk.Waits = func() { synctest.Sleep(10 * time.Millisecond) }
		began := time.Now()
		_, release, _ := commitlog.Background{Log: l}.View(4<<20, 1<<20)
		if release(); time.Since(began) != 80*time.Millisecond {
			t.Errorf("four pieces of 10 ms have taken %v beside a flush", time.Since(began))
		}
		synctest.Sleep(10 * time.Second)
		if most := mostAtOnce(6 << 20); most <= 1<<20 {
			t.Errorf("without sends, only %d bytes were requested at once", most)
		}
	})
}
