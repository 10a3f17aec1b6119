//go:build unix

package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func (r *testReplica) submitNew() {
	r.t.Helper()
	_, err := r.Submit(r.t.Context(), "", []byte("new"))
	testkit.Must(r.t, err)
}

func TestAReleaseThatIsTooOldStopsAndGoesOnAfterItsUpgrade(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	old := start(t, client, Options{Purge: true}, func(r *testReplica) { r.counter.stopsAtNew = true })
	old.add(2)
	testkit.Must(t, old.Snapshot(t.Context()))
	start(t, client, Options{}).submitNew()
	testkit.WantError(t, old.ended(), ErrTooOld)
	testkit.WantError(t, old.Read(t.Context(), ledger.Local, func() { t.Error("it was read") }), ErrTooOld)
	testkit.WantError(t, old.Snapshot(t.Context()), ErrStopped)
	if s := old.Status(); s.Ready || !errors.Is(s.Err, ErrTooOld) {
		t.Errorf("%+v", s)
	}
	start(t, client, Options{Dir: old.folder.dir}).state(3)
}

func TestADifferenceIsReportedBeforeAnyPurge(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	right := start(t, client, Options{Purge: true})
	wrong := start(t, client, Options{Purge: true}, func(r *testReplica) {
		r.counter.skipsNew, r.agreement.patience = true, 3*time.Second
	})
	wrong.add(1)
	right.submitNew()
	testkit.WantError(t, wrong.Snapshot(t.Context()), ErrDiverged)
	for _, r := range []*testReplica{right, wrong} {
		if r.awaitLog("differs from another one"); !r.Status().Diverged {
			t.Error("the status does not show the difference")
		}
	}
	if first := bounds(t, client).GetFirstIndex(); first != 0 {
		t.Errorf("the log was purged up to %d", first)
	}

	// An upgrade does not hide the difference, and an empty directory ends it.
	wrong.stop()
	upgraded := start(t, client, Options{Dir: wrong.folder.dir})
	upgraded.awaitLog("differs from another one")
	upgraded.stop()
	start(t, client, Options{}).state(2)
	testkit.Eventually(t, "agreement", func() bool { return right.Snapshot(t.Context()) == nil && !right.Status().Diverged })
}

func TestANewReplicaAvoidsASnapshotWithALateObjection(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	wrong := start(t, client, Options{}, func(r *testReplica) { r.counter.skipsNew = true })
	wrong.add(1)
	wrong.submitNew()
	testkit.Must(t, wrong.Snapshot(t.Context()))
	wrong.stop()
	appendRaw(t, client, checksumChannel, checksum{mark: wrong.Status().Saved.Index, sum: wrong.record.sum + 1}.encode())
	start(t, client, Options{}).state(2)
}

func TestASnapshotThatRestoreRefusesGivesWayToAnother(t *testing.T) {
	t.Parallel()
	for name, hasOlder := range map[string]bool{"an older snapshot": true, "the whole log": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := ledgertest.Start(t)
			old := start(t, client, Options{Purge: true})
			if old.add(1); hasOlder {
				testkit.Must(t, old.Snapshot(t.Context()))
			}
			old.stop()
			newer := start(t, client, Options{}, func(r *testReplica) { r.counter.format = 1 })
			newer.add(1)
			testkit.Must(t, newer.Snapshot(t.Context()))
			newer.add(1)
			newer.stop()
			for _, dir := range []string{"", newer.folder.dir} {
				rolledBack := start(t, client, Options{Dir: dir})
				if rolledBack.state(3); !strings.Contains(rolledBack.log.String(), "the format is unknown") {
					t.Error("the refusal was not logged")
				}
			}
		})
	}
}
