//go:build unix

package replica

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func TestACommandAtAllReplicasIsAppliedOnceWhileTheLogIsPurged(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	var replicas []*testReplica
	for range 3 {
		replicas = append(replicas, start(t, client, Options{SnapshotAfter: 4 << 10, Purge: true}))
	}
	const callers, rounds = 8, 40
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range rounds {
				id, err := replicas[0].NewID(t.Context())
				results, errs := make([][]byte, 3), make([]error, 3)
				var copies sync.WaitGroup
				for i, r := range replicas {
					copies.Go(func() { results[i], errs[i] = r.Submit(t.Context(), id, nil) })
				}
				copies.Wait()
				err = errors.Join(append(errs, err)...)
				if err != nil || string(results[0]) != string(results[1]) || string(results[0]) != string(results[2]) {
					t.Errorf("%q, %v", results, err)
					return
				}
			}
		})
	}
	all.Wait()
	testkit.Eventually(t, "a purge", func() bool { return bounds(t, client).GetFirstIndex() > 0 })
	for _, r := range append(replicas, start(t, client, Options{})) {
		r.state(callers * rounds)
		if strings.Contains(r.log.String(), "ERROR") {
			t.Error("a replica has logged an error")
		}
	}
}

func TestARetryBeyondTheRecordIsRefused(t *testing.T) {
	t.Parallel()
	r := start(t, ledgertest.Start(t), Options{}, func(r *testReplica) {
		r.record.limits = recordLimits{commands: 4, resultBytes: 2}
	})
	id := r.newID()
	for _, step := range []struct {
		others int
		want   string
	}{{0, ""}, {2, "was applied, but"}, {2, "too old"}} {
		for range step.others {
			_, err := r.Submit(t.Context(), r.newID(), nil)
			testkit.Must(t, err)
		}
		result, err := r.Submit(t.Context(), id, nil)
		if step.want == "" && string(result) != "1" ||
			step.want != "" && (!errors.Is(err, ErrForgotten) || !strings.Contains(err.Error(), step.want)) {
			t.Fatalf("%q, %v; want %q", result, err, step.want)
		}
	}
	r.state(5)
}

func TestBadCallsNameTheirFieldAndChangeNothing(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t, "maxBodySize=1KiB")
	r := start(t, client, Options{})
	submit := func(id string, size int) error {
		_, err := r.Submit(t.Context(), id, make([]byte, size))
		return err
	}
	_, noDir := New(client, &counter{}, Options{})
	for _, c := range []struct {
		field string
		err   error
	}{
		{"id", submit("order-17", 1)},
		{"id", submit(newCommandID(1<<40).String(), 1)},
		{"command", submit("", 1<<10)},
		{"Options.Dir", noDir},
	} {
		if e := errdefs.As(c.err); e == nil || e.Class != errdefs.InvalidArgument || e.Field != c.field {
			t.Errorf("%s: %v", c.field, c.err)
		}
	}
	r.state(0)
	testkit.WantError(t, start(t, client, Options{Dir: r.folder.dir}).ended(), vfs.ErrLocked)
	if errdefs.ReasonOf(r.Run(t.Context())) != "ALREADY_RUN" {
		t.Error("Run ran twice")
	}
}

func TestForeignEntriesAreSkippedAndNewerOnesStopTheReplica(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{})
	appendRaw(t, client, 0, command{id: newCommandID(0)}.encode())
	for channel := int32(commandChannel); channel <= checksumChannel; channel++ {
		appendRaw(t, client, channel, []byte("rubbish"))
	}
	r.add(1)
	r.state(1)
	start(t, client, Options{}).state(1)
	if strings.Count(r.log.String(), "another program") != 1 {
		t.Error("the foreign entries must be logged once")
	}
	appendRaw(t, client, checksumChannel+1, []byte("newer"))
	testkit.WantError(t, r.ended(), errNewer)
	_, err := r.Submit(t.Context(), "", nil)
	testkit.WantError(t, err, ErrStopped)
	_, err = r.NewID(t.Context())
	testkit.WantError(t, err, ErrStopped)
	testkit.WantError(t, r.Read(t.Context(), ledger.Local, func() { t.Error("it was read") }), errNewer)
}

func TestASubmitThatGivesUpNamesItsID(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	release := make(chan struct{})
	r := start(t, ledgertest.Start(t), Options{}, func(r *testReplica) {
		r.counter.beforeApply = func([]byte) { cancel(); <-release }
	})
	_, err := r.Submit(ctx, "", nil)
	close(release)
	testkit.WantError(t, err, ledger.ErrAppendUnknown)
	r.add(3) // These batches must not release its id.
	if result, err := r.Submit(t.Context(), errdefs.As(err).Meta["id"], nil); string(result) != "1" || err != nil {
		t.Errorf("%q, %v", result, err)
	}
	r.state(4)
}

func TestAReplicaWaitsForALedgerThatIsDown(t *testing.T) {
	t.Parallel()
	addresses := []string{servicetest.FreeAddr(t)}
	client, err := ledger.Dial(ledger.Options{Addresses: addresses, Timeout: 100 * time.Millisecond})
	testkit.Must(t, err)
	defer client.Close()
	r := start(t, client, Options{})
	testkit.Eventually(t, "a warning", func() bool { return strings.Contains(r.log.String(), "tries again") })
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := r.Submit(ctx, "", nil); err == nil || errors.Is(err, ledger.ErrAppendUnknown) {
		t.Errorf("a command that was never sent ends with %v", err)
	}
	testkit.WantError(t, r.Read(ctx, ledger.Local, func() { t.Error("the empty state was read") }), ctx.Err())
	testkit.WantError(t, r.stop(), context.Canceled)
}

func TestAFolderOfAnotherLedgerIsNeverRead(t *testing.T) {
	t.Parallel()
	first := start(t, ledgertest.Start(t), Options{})
	first.add(2)
	testkit.Must(t, first.Snapshot(t.Context()))
	first.stop()
	other := ledgertest.Start(t)
	start(t, other, Options{}).add(10)
	r := start(t, other, Options{Dir: first.folder.dir})
	err := r.Read(t.Context(), ledger.Linearizable, func() { t.Error("it was read") })
	testkit.WantError(t, err, ledger.ErrGenerationChanged)
	if e := errdefs.As(r.ended()); e == nil || !strings.Contains(e.Remedy, "keep "+first.folder.dir) {
		t.Errorf("the remedy does not say to keep the folder: %v", e)
	}
}
