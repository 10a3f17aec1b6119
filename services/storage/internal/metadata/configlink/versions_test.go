package configlink

import (
	"encoding/hex"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func topicsAt(counter int64) *storagev1.TableVersions {
	return &storagev1.TableVersions{Topics: &storagev1.NotedVersion{Epoch: 2, Counter: counter}}
}

func leading(counter int64, unfollowed bool) probeResult {
	probe := epoch.ConfigSyncProbe{ServesConsumers: true}
	return probeResult{nodeState: probe, versions: topicsAt(counter), leadsWithoutFollower: unfollowed}
}

func TestAChangeIsNotedWhenSlavesCouldCopyIt(t *testing.T) {
	var n versionTracker
	began := time.Now()
	for _, step := range []struct {
		second time.Duration
		probe  probeResult
		noted  int64
	}{
		{0, leading(1, false), 0},
		{1, leading(2, false), 0},
		{2, leading(3, false), 1},
		{3, probeResult{}, 1}, // the leader may have died before it has sent the change
		{9, leading(3, false), 1},
		{11, leading(4, false), 3},
		{11, leading(5, true), 5}, // no slave would copy it
	} {
		n.observe(began.Add(step.second*time.Second), StorageRole{WritableEpoch: 2}, step.probe)
		if got := n.committed.GetVersions().GetTopics().GetCounter(); got != step.noted || n.isLocalBehind() {
			t.Errorf("second %d: %d is noted, want %d; behind: %t", step.second, got, step.noted, n.isLocalBehind())
		}
	}
}

func TestTheLaterNoteOfTheSameLogCounts(t *testing.T) {
	var n versionTracker
	n.adoptIfNewer(&storagev1.TablesNote{LogId: 9, Epoch: 50, Number: 1, Versions: topicsAt(99)})
	n.observe(time.Now(), StorageRole{LogID: 7}, probeResult{versions: topicsAt(4)})
	for i, step := range []struct {
		committed *storagev1.TablesNote
		behind    bool
	}{
		{nil, false},
		{&storagev1.TablesNote{LogId: 9, Epoch: 51, Number: 1, Versions: topicsAt(99)}, false},
		{&storagev1.TablesNote{LogId: 7, Epoch: 2, Number: 5, Versions: topicsAt(5), Unfollowed: true}, true},
		{&storagev1.TablesNote{LogId: 7, Epoch: 1, Number: 8, Versions: topicsAt(4)}, true},
		{&storagev1.TablesNote{LogId: 7, Epoch: 3, Number: 2}, false},
	} {
		if n.adoptIfNewer(step.committed); n.isLocalBehind() != step.behind || n.committed.GetUnfollowed() {
			t.Errorf("step %d: behind is %t with the note %v", i, n.isLocalBehind(), n.committed)
		}
	}
}

func TestARestartedMasterKnowsItsLeadersTables(t *testing.T) {
	disk, log, now := memfs.New(), slog.New(slog.DiscardHandler), time.Now()
	var before versionTracker
	before.observe(now, StorageRole{WritableEpoch: 2}, leading(7, true))
	if err := openVersionsFile(disk, "/", log).Save(before.committed); err != nil {
		t.Fatal(err)
	}

	after := versionTracker{committed: openVersionsFile(disk, "/", log).LastSaved}
	if s := after.addVersionsTo(epoch.ConfigSyncStatus{}); !s.MayHaveUncopiedTables || s.SettledTables.ChangeCount != 7 {
		t.Errorf("before its config sync node has answered: %+v", s)
	}
	after.observe(now, StorageRole{}, probeResult{versions: topicsAt(7)})
	if s := after.addVersionsTo(epoch.ConfigSyncStatus{}); s.MayHaveUncopiedTables || s.TablesBehind {
		t.Errorf("afterwards: %+v", s)
	}
}

func TestTheExampleOfTheFormatIsRead(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	example := strings.TrimPrefix(strings.Split(string(page), "```")[1], "hex")
	data, err := hex.DecodeString(strings.Join(strings.Fields(example), ""))
	if err != nil {
		t.Fatal(err)
	}
	disk := memfs.New()
	if err := durable.WriteNote(disk, "/"+versionsFileName, data); err != nil {
		t.Fatal(err)
	}
	want := &storagev1.TablesNote{Epoch: 2, Number: 3, Versions: topicsAt(7)}
	if got := openVersionsFile(disk, "/", slog.New(slog.DiscardHandler)).LastSaved; !proto.Equal(got, want) {
		t.Errorf("read %v, want %v", got, want)
	}
}

func TestOffsetsHoldUpAHandoverOnlyForAWhile(t *testing.T) {
	n, began, probe := versionTracker{leaderlessTimeout: time.Minute}, time.Now(), leading(7, true)
	probe.versions.Offsets = &storagev1.NotedVersion{Epoch: 2, Counter: 90}
	n.observe(began, StorageRole{WritableEpoch: 2}, probe)
	for _, second := range []time.Duration{1, 60, 61} {
		n.observe(began.Add(second*time.Second), StorageRole{WritableEpoch: 2}, probeResult{})
		v, over := n.committed.GetVersions(), second == 61
		if (v.GetOffsets() == nil) != over || n.committed.GetUnfollowed() == over || v.GetTopics() == nil {
			t.Errorf("second %d: %v", second, v)
		}
	}
}

func TestNoOlderProbeLowersAConfirmedChange(t *testing.T) {
	n, now := versionTracker{leaderlessTimeout: time.Minute}, time.Now()
	n.observe(now, StorageRole{WritableEpoch: 2}, leading(1, false))
	change := topicsAt(5)
	change.ConfirmedOffsets = &storagev1.NotedVersion{Epoch: 2, Counter: 9}
	if !n.commitConfirmed(2, change) || !n.commitConfirmed(2, topicsAt(4)) || n.commitConfirmed(1, topicsAt(6)) {
		t.Fatal("only the master of the note's epoch, or a later one, may raise it")
	}
	// The first probe was under way during the change. The last two find no leader.
	for i, probe := range []probeResult{leading(1, false), leading(5, false), leading(5, true), {}, {}} {
		now = now.Add(time.Minute)
		n.observe(now, StorageRole{WritableEpoch: 2}, probe)
		if v := n.committed.GetVersions(); v.GetTopics().GetCounter() != 5 || v.GetConfirmedOffsets().GetCounter() != 9 {
			t.Errorf("after probe %d the note is %v", i, n.committed)
		}
	}
	if !n.isTooStaleToLead() {
		t.Error("a node without the confirmed offsets would lead")
	}
	if n.commit(3, nil, false); n.isTooStaleToLead() {
		t.Error("force has not given the offsets up")
	}
}
