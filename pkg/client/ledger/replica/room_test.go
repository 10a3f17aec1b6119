//go:build unix

package replica

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func TestAFullLedgerIsPurgedUpToItsNewestCompleteSnapshot(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	publisher, r := start(t, client, Options{}), start(t, client, Options{Purge: true})
	publisher.add(3)
	testkit.Must(t, publisher.Snapshot(t.Context()))
	appendRaw(t, client, markChannel, mark{token: newToken(), previous: unconditional}.encode()) // It has no end.
	r.state(3)
	r.noteFailure(vfs.ErrNoSpace)
	r.awaitLog("was purged up to its newest snapshot")
	if first, want := bounds(t, client).GetFirstIndex(), r.Status().Published.Index; first != want {
		t.Errorf("the log begins at %d, want %d", first, want)
	}
	start(t, client, Options{}).state(3)
	testkit.Eventually(t, "the advice to enlarge the disks", func() bool {
		r.noteFailure(vfs.ErrNoSpace)
		return strings.Contains(r.log.String(), "enlarge the members' disks")
	})
}

func TestAfterAFullDiskCommandsLeaveTheRoomToTwoSnapshots(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{}, func(r *testReplica) { r.shortage.patience = time.Hour })
	count := int64(0)
	for snapshot, goesAhead := range []bool{false, true, true, false} {
		if snapshot == 1 {
			r.noteFailure(vfs.ErrNoSpace)
		}
		piece := part{token: newToken(), data: []byte("state")}
		appendRaw(t, client, partChannel, piece.encode())
		r.state(count)
		if goesAhead {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if _, err := r.Submit(ctx, "", nil); err == nil || errors.Is(err, ledger.ErrAppendUnknown) {
				t.Errorf("beside snapshot %d, a command ends with %v", snapshot, err)
			}
			cancel()
		} else {
			r.add(1)
			count++
		}
		appendRaw(t, client, endChannel, end{token: piece.token}.encode())
		r.add(1)
		count++
	}
}

func TestAfterAFullDiskASnapshotWaitsForTheOneUnderWay(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{}, func(r *testReplica) { r.shortage.patience = time.Hour })
	r.add(1)
	r.noteFailure(vfs.ErrNoSpace)
	piece := part{token: newToken(), data: []byte("state")}
	appendRaw(t, client, partChannel, piece.encode())
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := r.Snapshot(ctx); err == nil || channels(t, client)[partChannel] != 1 {
		t.Errorf("beside another snapshot, Snapshot ends with %v, and the log has %v", err, channels(t, client))
	}
	appendRaw(t, client, endChannel, end{token: piece.token}.encode())
	testkit.Must(t, r.Snapshot(t.Context()))
}

func TestCommandsDoNotWaitForASnapshotThatHasStopped(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	r := start(t, client, Options{}, func(r *testReplica) { r.shortage.patience = 50 * time.Millisecond })
	r.noteFailure(vfs.ErrNoSpace)
	appendRaw(t, client, partChannel, part{token: newToken(), data: []byte("state")}.encode())
	r.state(0)
	r.add(1)
	r.state(1)
}

func TestAnOvertakenReplicaMakesRoomOrEnds(t *testing.T) {
	t.Parallel()
	client, disk := ledgertest.Start(t), memfs.New()
	disk.SetQuota(3 << 20)
	onDisk := func(r *testReplica) { r.folder.fs = disk }
	roomy := start(t, client, Options{Purge: true}, padded(2<<20))
	for count := range int64(2) { // The volume has room for one snapshot, but not for two.
		roomy.add(1)
		testkit.Must(t, roomy.Snapshot(t.Context()))
		small := start(t, client, Options{Dir: "/small"}, onDisk)
		small.state(count + 1)
		small.stop()
	}
	testkit.WantError(t, start(t, client, Options{Dir: "/smaller"}, onDisk).ended(), errDirectory)
}
