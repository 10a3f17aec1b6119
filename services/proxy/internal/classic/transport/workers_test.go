package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkersRunAllAtOnceAndFewStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w workerPool
		idle := func() int {
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.idle)
		}
		for range 2 { // the second round finds idle goroutines
			var running atomic.Int32
			end := make(chan struct{})
			for range 2 * maxIdleWorkers {
				w.run(func() {
					running.Add(1)
					<-end
				})
			}
			if n := idle(); n != 0 || running.Load() != 2*maxIdleWorkers {
				t.Errorf("%d goroutines are idle, and %d work", n, running.Load())
			}
			close(end)
			if n := idle(); n != maxIdleWorkers {
				t.Errorf("%d goroutines stay", n)
			}
		}
		<-time.After(2 * workerIdleTimeout)
		if n := idle(); n != 0 {
			t.Errorf("%d goroutines stay without work", n)
		}
		w.run(func() {})
		w.stop()
		if n := idle(); n != 0 {
			t.Errorf("%d goroutines stay after the stop", n)
		}
	})
}
