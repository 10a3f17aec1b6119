//go:build !race

package app

import (
	"fmt"
	"math"
	"runtime"
	"testing"
)

// It counts for the whole process, so it does not run in parallel. The race detector would empty the pools.
func TestAllocationsOfAWideRead(t *testing.T) {
	const messages = 200
	for _, tc := range []struct {
		asBroker       bool
		objects, bytes uint64
	}{{true, 70, 48 << 10}, {false, 400, 112 << 10}} {
		t.Run(fmt.Sprint("broker ", tc.asBroker), func(t *testing.T) {
			r := startReadRig(t, tc.asBroker, "proxy.classic.maxPullMessages=256")
			r.store(messages)
			c, request := r.pullClient(), pullFrameFor(0, messages)
			var objects, bytes uint64 = math.MaxUint64, math.MaxUint64
			var before, after runtime.MemStats
			for range 100 { // the least of them has nothing from background tasks
				runtime.ReadMemStats(&before)
				c.send(request)
				if size := len(c.records()); size < messages<<10 {
					t.Fatalf("the answer has only %d bytes", size)
				}
				runtime.ReadMemStats(&after)
				objects = min(objects, after.Mallocs-before.Mallocs)
				bytes = min(bytes, after.TotalAlloc-before.TotalAlloc)
			}
			t.Logf("a read of %d KiB allocates %d objects with %d bytes", messages, objects, bytes)
			if objects > tc.objects || bytes > tc.bytes {
				t.Errorf("want at most %d objects with %d bytes", tc.objects, tc.bytes)
			}
		})
	}
}
