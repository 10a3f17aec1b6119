package commitlog_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// coldLog returns a log whose beginning was just fetched, and which has not grown since.
func coldLog(t *testing.T) *commitlog.Log {
	t.Helper()
	o := options()
	o.FileSize = 16 << 20
	l, _ := open(t, memfs.New(), o)
	t.Cleanup(func() { closeLog(t, l, false) })
	for i := range 10 {
		put(t, l, sized(i, 1<<20))
	}
	l.SetReadable(l.End())
	sparse := []commitlog.Span{{From: 0, To: 1000}, {From: l.End() - 1000, To: l.End()}}
	if err := l.Fetch(t.Context(), sparse); err != nil {
		t.Fatal(err)
	}
	return l
}

// takeTurns returns how many of 1,000 readers at an offset may work at once.
func takeTurns(t *testing.T, l *commitlog.Log, offset int64) (count int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond)
	defer cancel()
	for ; count < 1000; count++ {
		slot, err := l.AwaitColdSlot(ctx, offset)
		if err != nil {
			break
		}
		defer slot.End()
	}
	return count
}

func TestColdReadersLeaveProcessorsToSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := coldLog(t)
		expect := func(when string, offset int64, want int) {
			t.Helper()
			if got := takeTurns(t, l, offset); got != want {
				t.Errorf("%s: %d readers work at once, want %d", when, got, want)
			}
		}
		expect("without sends", 0, 1000)
		put(t, l, numbered(0, 10))
		expect("while a send is not confirmed", 0, 0)
		expect("nearer to the end than to what was fetched", 11<<19, 1000)
		l.SetReadable(l.End())
		<-time.After(time.Millisecond)
		expect("between two sends", 0, max(1, runtime.GOMAXPROCS(0)/2))
		<-time.After(2 * time.Second)
		put(t, l, numbered(0, 10))
		expect("when the disk is no longer read", 0, 1000)
	})
}

func TestReadersThatHangInTheDiskStopNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := coldLog(t)
		put(t, l, numbered(0, 10))
		l.SetReadable(l.End())
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		for i := range max(1, runtime.GOMAXPROCS(0)/2) + 1 {
			if _, err := l.AwaitColdSlot(ctx, 0); err != nil {
				t.Fatalf("reader %d: %v", i, err)
			}
		}
	})
}

func TestAColdReaderKeepsItsShareOfTheTime(t *testing.T) {
	for name, c := range map[string]struct {
		confirmed bool
		percent   int
	}{"sends are confirmed at once": {true, 50}, "sends never end": {false, 20}} {
		t.Run(name, func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
			synctest.Test(t, func(t *testing.T) {
				const each, length = 100 * time.Microsecond, 100 * time.Millisecond
				l, reads := coldLog(t), 0
				for began := time.Now(); time.Since(began) < length; reads++ {
					if put(t, l, numbered(0, 10)); c.confirmed {
						l.SetReadable(l.End())
					}
					slot, err := l.AwaitColdSlot(t.Context(), 0)
					if err != nil {
						t.Fatal(err)
					}
					<-time.After(each)
					slot.End()
				}
				const wholeCostOfEach = 2 * each // The kernel and the proxy work as long as the reader.
				if share := reads * 100 / int(length/wholeCostOfEach); share < c.percent-3 || share > c.percent+3 {
					t.Errorf("%d reads have had %d %% of the time", reads, share)
				}
			})
		})
	}
}
