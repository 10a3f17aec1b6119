//go:build unix

package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

// burst submits so many commands at once, and fails the test unless all are confirmed.
func (r *testReplica) burst(callers int, patience time.Duration) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	var all sync.WaitGroup
	var failed atomic.Pointer[error]
	for range callers {
		all.Go(func() {
			if _, err := r.Submit(ctx, "", nil); err != nil {
				failed.Store(&err)
			}
		})
	}
	if all.Wait(); failed.Load() != nil {
		r.t.Fatal(*failed.Load())
	}
}

func TestManyCallersShareTheirEntriesAndLeaveNoRecord(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{})
	const callers = 5000
	r.burst(callers, time.Hour)
	if entries := bounds(t, client).GetCommittedIndex(); entries > callers/5 {
		t.Errorf("%d commands have taken %d entries", callers, entries)
	}
	added := int64(0)
	testkit.Eventually(t, "a snapshot without the ids", func() bool {
		r.add(1)
		added++
		testkit.Must(t, r.Snapshot(t.Context()))
		return r.Status().Saved.Bytes < 200
	})
	start(t, client, Options{}).state(callers + added)
}

func TestAStalledApplyLetsNoMoreCommandsIntoTheLog(t *testing.T) {
	t.Parallel()
	client, entered, release := ledgertest.Start(t), make(chan struct{}), make(chan struct{})
	r := start(t, client, Options{}, func(r *testReplica) {
		r.counter.beforeApply = func(command []byte) {
			if string(command) == "stall" {
				close(entered)
				<-release
			}
		}
	})
	var all sync.WaitGroup
	all.Go(func() { r.Submit(t.Context(), "", []byte("stall")) })
	<-entered
	var refused sync.WaitGroup
	for range 100 {
		refused.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			if _, err := r.Submit(ctx, "", nil); err == nil || errors.Is(err, ledger.ErrAppendUnknown) {
				t.Errorf("a command behind a stalled Apply ends with %v", err)
			}
		})
	}
	refused.Wait()
	close(release)
	all.Wait()
	r.state(1)
}

func TestReadersShareOneQuestion(t *testing.T) {
	qs := questions{bell: newBell()}
	first, second := qs.join(), qs.join()
	if sent := qs.take(); first != second || sent != first || qs.join() == sent {
		t.Error("a question must have all who came before it was sent, and nobody else")
	}
}

func TestAReadObeysItsDeadlineDuringARestore(t *testing.T) {
	t.Parallel()
	client, entered, release := ledgertest.Start(t), make(chan struct{}), make(chan struct{})
	ahead := start(t, client, Options{Purge: true})
	testkit.Must(t, ahead.Snapshot(t.Context()))
	behind := start(t, client, Options{})
	behind.state(0)
	behind.stop()
	ahead.add(1)
	testkit.Must(t, ahead.Snapshot(t.Context()))

	r := start(t, client, Options{Dir: behind.folder.dir}, func(r *testReplica) {
		r.counter.beforeRestore = func() error {
			if r.counter.restores == 2 {
				close(entered)
				<-release
			}
			return nil
		}
	})
	<-entered
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	testkit.WantError(t, r.Read(ctx, ledger.Local, func() { t.Error("it was read") }), context.DeadlineExceeded)
	if r.Status().Ready {
		t.Error("the replica is ready during its restore")
	}
	close(release)
	r.state(1)
}
