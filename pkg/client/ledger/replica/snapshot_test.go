//go:build unix

package replica

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func padded(size int64) func(*testReplica) {
	return func(r *testReplica) { r.counter.padding = size }
}

func TestARestartUsesTheLocalFileUnlessItIsDamaged(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t, "maxBodySize=1KiB")
	r := start(t, client, Options{Purge: true}, padded(10<<10))
	for range 2 {
		r.add(3)
		testkit.Must(t, r.Snapshot(t.Context()))
	}
	r.add(2)
	r.stop()
	marks, err := r.folder.marks()
	if err != nil || len(marks) != 1 {
		t.Fatalf("the folder has the snapshots %v (%v)", marks, err)
	}
	for _, damaged := range []bool{false, true} {
		if damaged {
			testkit.PatchFile(t, vfs.OS(), r.folder.path(marks[0]), 1000, []byte{1})
		}
		again := start(t, client, Options{Dir: r.folder.dir})
		state, copied := again.state(8), strings.Contains(again.log.String(), "copies a snapshot")
		if state.applies != 2 || state.restores != 1 || copied != damaged {
			t.Errorf("damaged: %v, copied: %v, %+v", damaged, copied, state)
		}
		again.stop()
	}
}

func TestAnOvertakenReplicaAnswersItsWaitingCallsFromTheSnapshot(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	ahead := start(t, client, Options{Purge: true}, padded(3<<20))
	ahead.add(1)
	testkit.Must(t, ahead.Snapshot(t.Context()))
	behind := start(t, client, Options{})
	behind.state(1)
	behind.stop()

	id := ahead.newID()
	_, err := ahead.Submit(t.Context(), id, nil)
	testkit.Must(t, err)
	testkit.Must(t, ahead.Snapshot(t.Context()))
	waiting := &submission{done: make(chan struct{})}
	again := start(t, client, Options{Dir: behind.folder.dir}, func(r *testReplica) {
		waiting.id, _ = parseCommandID(id)
		r.queue.byID[waiting.id] = waiting // It stands for a Submit whose entry was purged before the replica read it.
	})
	testkit.Must(t, again.await(t.Context(), waiting.done))
	if state := again.state(2); state.applies != 0 || state.restores != 2 || string(waiting.outcome.result) != "2" {
		t.Errorf("%+v, %+v", state, waiting.outcome)
	}
}

func TestANewReplicaTakesTheNewestCompleteSnapshot(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{})
	for range 2 {
		r.add(3)
		testkit.Must(t, r.Snapshot(t.Context()))
	}
	r.add(1)
	// One later snapshot lacks a part, and the writer of another one has died before its end.
	for _, hasEnd := range []bool{true, false} {
		m := mark{token: newToken(), previous: unconditional}
		index := appendRaw(t, client, markChannel, m.encode())
		for i := range int64(6) {
			appendRaw(t, client, partChannel, part{m.token, i * largestPart, make([]byte, largestPart)}.encode())
		}
		if hasEnd {
			appendRaw(t, client, endChannel, end{token: m.token, mark: index, size: 7 * largestPart}.encode())
		}
	}
	if state := start(t, client, Options{}).state(7); state.applies != 1 || state.restores != 1 {
		t.Errorf("%+v", state)
	}
	if first := bounds(t, client).GetFirstIndex(); first != 0 {
		t.Errorf("the log was purged up to %d without Options.Purge", first)
	}
}

func TestDuplicatePartsAreLeftOut(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	content := append(encodeRecord(newRecord(formatLimits)), []byte{7: 42}...)
	sum := &summing{to: &bytes.Buffer{}, limit: 100}
	sum.Write(content)
	m := mark{token: newToken(), previous: unconditional}
	index := appendRaw(t, client, markChannel, m.encode())
	for _, offset := range []int64{0, 0, 12, 0, 12} {
		appendRaw(t, client, partChannel, part{m.token, offset, content[offset : offset+12]}.encode())
	}
	appendRaw(t, client, endChannel, end{m.token, index, sum.size, sum.sum}.encode())
	start(t, client, Options{}).state(42)
}

func TestAPurgeByHandStopsANewReplicaUntilASnapshotIsTaken(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{})
	r.add(3)
	beforeMark := bounds(t, client).GetCommittedIndex()
	testkit.Must(t, r.Snapshot(t.Context()))
	r.state(3)
	_, err := client.Purge(t.Context(), beforeMark+2) // The parts and the end remain.
	testkit.Must(t, err)
	testkit.WantError(t, start(t, client, Options{}).ended(), ErrNoSnapshot)
	testkit.Must(t, r.Snapshot(t.Context()))
	start(t, client, Options{}).state(3)
}

func TestAFailedSnapshotPurgesNothingAndFailsNoCommand(t *testing.T) {
	t.Parallel()
	for want, change := range map[error]func(*testReplica){
		ErrSnapshotTooLarge: func(r *testReplica) { r.folder.limit = 1 << 20 },
		vfs.ErrNoSpace: func(r *testReplica) {
			disk := memfs.New()
			disk.SetQuota(1 << 20)
			r.folder.fs = disk
		},
	} {
		client := ledgertest.Start(t)
		r := start(t, client, Options{Purge: true, SnapshotAfter: 200}, padded(2<<20), change)
		r.add(5)
		testkit.Eventually(t, "an error in the log", func() bool { return strings.Contains(r.log.String(), "keeps growing") })
		testkit.WantError(t, r.Snapshot(t.Context()), want)
		r.add(1)
		r.state(6)
		if marks, _ := r.folder.marks(); len(marks) > 0 || bounds(t, client).GetFirstIndex() != 0 {
			t.Errorf("%v: the folder has %v, and the log begins at %d", want, marks, bounds(t, client).GetFirstIndex())
		}
	}
}

func TestAPurgeWithoutTheClusterKeyIsReportedAndFailsNoCommand(t *testing.T) {
	t.Parallel()
	store, keyFile := "storePath="+t.TempDir(), filepath.Join(t.TempDir(), "cluster.key")
	testkit.Must(t, os.WriteFile(keyFile, []byte(rights.NewKey()), 0o600))
	t.Run("bootstrap", func(t *testing.T) { ledgertest.Start(t, store) }) // It would need the key too.
	client := ledgertest.Start(t, store, "rights.keyFile="+keyFile)

	r := start(t, client, Options{Purge: true, SnapshotAfter: 200})
	added := int64(0)
	testkit.Eventually(t, "an error in the log", func() bool {
		r.add(1)
		added++
		return strings.Contains(r.log.String(), "keeps growing")
	})
	if log := r.log.String(); !strings.Contains(log, "level=ERROR") || !strings.Contains(log, "cluster key") {
		t.Errorf("the log does not name the cause:\n%s", log)
	}
	testkit.WantError(t, r.Snapshot(t.Context()), rights.ErrNoCredentials)
	r.add(1)
	r.state(added + 1)
}

func TestAReplicaThatCannotRestoreStops(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	testkit.Must(t, start(t, client, Options{}, padded(1000)).Snapshot(t.Context()))
	testkit.WantError(t, start(t, client, Options{MaxSnapshotSize: 100}).ended(), ErrSnapshotTooLarge)
	r := start(t, client, Options{}, func(r *testReplica) {
		r.counter.beforeRestore = func() error { return ledger.ErrUnreachable }
	})
	if err := r.ended(); errors.Is(err, ledger.ErrUnreachable) || !strings.Contains(err.Error(), "could not restore") {
		t.Error(err)
	}
}

func TestOnlyOneReplicaAppendsEachSnapshot(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	options := Options{SnapshotAfter: 10 * (idSize + entryOverhead)}
	startInOldFormat(t, client)
	replicas := []*testReplica{start(t, client, options), start(t, client, options), start(t, client, options)}
	for _, r := range replicas {
		r.state(1)
	}
	replicas[0].add(9)
	for _, r := range replicas {
		r.state(10)
		testkit.Eventually(t, "a saved snapshot", func() bool { return strings.Contains(r.log.String(), "has saved") })
	}
	var counts map[int32]int
	testkit.Eventually(t, "three marks and an end", func() bool {
		counts = channels(t, client)
		return counts[markChannel] >= 3 && counts[endChannel] > 0
	})
	for _, r := range replicas {
		r.state(10)
		if saved := strings.Count(r.log.String(), "has saved"); saved != 1 || counts[endChannel] != 1 {
			t.Errorf("a replica has saved %d snapshots, and the log has %d", saved, counts[endChannel])
		}
	}
}

func TestAReplicaThatCannotSaveLeavesTheSnapshotsToTheOthers(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	const size = 40 * (idSize + entryOverhead)
	options := Options{Purge: true, SnapshotAfter: size / 8}
	broken := start(t, client, options, func(r *testReplica) { r.folder.limit = 1 })
	healthy := start(t, client, options, padded(size))
	for count := range int64(400) {
		broken.add(1)
		healthy.state(count + 1)
	}
	testkit.Eventually(t, "a purge", func() bool { return bounds(t, client).GetFirstIndex() > 100 })
	if pauses := strings.Count(healthy.log.String(), "has saved"); pauses > 20 {
		t.Errorf("the healthy replica has saved %d snapshots", pauses)
	}
}

func TestANewReplicaServesAllCallsAtOnce(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	first := start(t, client, Options{Purge: true})
	first.add(2)
	testkit.Must(t, first.Snapshot(t.Context()))
	first.add(1)
	r, count := start(t, client, Options{}), int64(0)
	testkit.Must(t, r.Read(t.Context(), ledger.Local, func() { count = r.counter.count }))
	if count != 3 {
		t.Errorf("the first local read has the count %d", count)
	}
	testkit.Must(t, start(t, client, Options{}).Snapshot(t.Context()))
}

func TestASnapshotOfAnotherGenerationAllowsNoPurge(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{})
	r.add(3)
	_, err := r.purge(t.Context(), 2, ledger.Position{Next: 3, Generation: 7})
	testkit.WantError(t, err, ledger.ErrGenerationChanged)
	if first := bounds(t, client).GetFirstIndex(); first != 0 {
		t.Errorf("the log begins at %d", first)
	}
}
