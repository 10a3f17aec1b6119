//go:build unix

package replica

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

// TestReleasedReplica opens the ledger and the directory of a counter that a release has run. It has applied 13
// commands, whose ids are in ids.txt, and has taken snapshots after the fifth and the tenth.
// The entries before the second snapshot are purged.
func TestReleasedReplica(t *testing.T) {
	t.Parallel()
	release.Each(t, 9, func(t *testing.T, from release.Release) {
		t.Run("from its directory", func(t *testing.T) { openReleased(t, from, "replica", false) })
		t.Run("from the ledger", func(t *testing.T) { openReleased(t, from, "empty", true) })
	})
}

func openReleased(t *testing.T, from release.Release, folder string, wantCopy bool) {
	t.Parallel()
	dir := filepath.Join(from.Folders(t, "ledger"), "replicated")
	client := ledgertest.Start(t, "storePath="+filepath.Join(dir, "ledger"), "maxBodySize=1KiB", "maxBatchSize=2KiB",
		"mappedFileSizeForEntryData=0", "mappedFileSizeForEntryIndex=0")
	if bounds(t, client).GetFirstIndex() == 0 {
		t.Error("the purged entries are back")
	}
	r := start(t, client, Options{Dir: filepath.Join(dir, folder), Purge: true})
	if state := r.state(13); state.restores != 1 || state.applies != 3 {
		t.Errorf("%d restores and %d commands, want the last snapshot and 3 commands", state.restores, state.applies)
	}
	if copied := strings.Contains(r.log.String(), "copies a snapshot from the ledger"); copied != wantCopy {
		t.Errorf("the snapshot was copied from the ledger: %v, want %v", copied, wantCopy)
	}

	ids, err := os.ReadFile(filepath.Join(dir, "ids.txt"))
	testkit.Must(t, err)
	for i, id := range strings.Fields(string(ids)) {
		if result, err := r.Submit(t.Context(), id, []byte("add")); err != nil || string(result) != strconv.Itoa(i+1) {
			t.Errorf("the duplicate of command %d has the result %q, %v", i+1, result, err)
		}
	}
	r.add(1)
	testkit.Must(t, r.Snapshot(t.Context()))
	start(t, client, Options{}).state(14)
}

// startInOldFormat appends a command as version 0.9.0 does.
func startInOldFormat(t *testing.T, client *ledger.Client) {
	t.Helper()
	appendRaw(t, client, commandChannel, command{id: newCommandID(0)}.encode())
}

func TestALogKeepsItsOldFormatUntilItIsUpgraded(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	startInOldFormat(t, client)
	r := start(t, client, Options{})
	id := r.newID()
	_, err := r.Submit(t.Context(), id, nil)
	testkit.Must(t, err)
	r.burst(200, time.Minute)
	testkit.Must(t, r.Snapshot(t.Context()))
	counts := channels(t, client)
	if counts[commandChannel] != 202 || counts[batchChannel]+counts[checksumChannel] > 0 || !r.Status().OldFormat {
		t.Errorf("the log has the channels %x", counts)
	}
	if start(t, client, Options{}).state(202); r.Status().Saved.Bytes < 202*commandHeaderSize {
		t.Error("the snapshot lacks ids that version 0.9.0 would have")
	}

	appendRaw(t, client, 1381190917, []byte("upgrade")) // UPGRADE.md has this number.
	r.state(202)
	r.add(1)
	testkit.Must(t, r.Snapshot(t.Context()))
	if counts = channels(t, client); counts[batchChannel] != 1 || counts[checksumChannel] != 1 || r.Status().OldFormat {
		t.Errorf("the log has the channels %x", counts)
	}
	later := start(t, client, Options{})
	if result, err := later.Submit(t.Context(), id, nil); string(result) != "2" || err != nil || later.Status().OldFormat {
		t.Errorf("a retry after the upgrade has the result %q, %v", result, err)
	}
}
