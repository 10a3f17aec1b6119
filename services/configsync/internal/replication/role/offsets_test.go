package role

import (
	"context"
	"log/slog"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// adopting has one table of consumer offsets.
type adopting struct {
	fakeTables
	offsets   *table.Table
	inherited bool
}

func (a *adopting) HasForeignEpoch(entry.Kind) bool { return a.inherited }

func (a *adopting) Snapshot(k entry.Kind) *table.Table {
	if k == entry.ConsumerOffsets {
		return a.offsets
	}
	return table.New(k)
}

func (a *adopting) AdoptOffsets(
	_ context.Context, _ entry.Kind, epoch int64, own table.OffsetSource, peers []table.OffsetSource,
) (lowered int, err error) {
	own.Table = a.offsets
	a.offsets, lowered, err = table.AdoptOffsets(own, peers, epoch, 0)
	return lowered, err
}

type fixedQueues struct {
	StorageQueues
	ends storageclient.BoundsByTopic
}

func (q fixedQueues) EndsAtLogOffset(context.Context, int64) (storageclient.BoundsByTopic, bool, error) {
	return q.ends, true, nil
}

func TestALiteOffsetOfControllerModeBeyondTheEndIsOfAnEarlierLife(t *testing.T) {
	topic := rocketmq.LiteQueue("p", "a")
	for inherited, want := range map[bool]int64{true: 0, false: 5} {
		e := table.New(entry.ConsumerOffsets).Edit(3, 0)
		e.CommitOffset(table.Commit{Topic: topic, Group: "g", Offset: 6})
		tables := &adopting{inherited: inherited}
		tables.offsets, _ = e.Finish()
		m := &Manager{
			opts:   Options{Histories: noHistories{}, Log: slog.New(slog.DiscardHandler)},
			tables: tables, storageQueues: fixedQueues{ends: storageclient.BoundsByTopic{topic: {0: {Max: 5}}}},
		}
		role := storageclient.Role{Epoch: 4, HistoryIfMaster: epochs.History{{Epoch: 4, Start: 100, ID: 1}}}
		err := m.adoptOffsets(t.Context(), role, entry.ConsumerOffsets, nil, false)
		if at, _ := tables.offsets.Offset(topic, "g", 0); at.Offset != want || err != nil {
			t.Errorf("inherited %v: the offset is %d, %v", inherited, at.Offset, err)
		}
	}
}

// oneQueue has a message of the topic t at each offset of the log.
type oneQueue struct{ StorageQueues }

func (oneQueue) EndsAtLogOffset(_ context.Context, offset int64) (storageclient.BoundsByTopic, bool, error) {
	return storageclient.BoundsByTopic{"t": {0: {Max: offset}}}, true, nil
}

func TestTheFirstMasterOfARestoredFolderGoesBackToHeldMarks(t *testing.T) {
	e := table.New(entry.ConsumerOffsets).Edit(0, 0)
	e.CommitOffset(table.Commit{Topic: "t", Group: "g", Offset: 8})
	e.CommitOffset(table.RetryHoldKey("t", "g").NewCommit(0, 7))
	tables := new(adopting)
	tables.offsets, _ = e.Finish()
	o := Options{Histories: noHistories{}, Log: slog.New(slog.DiscardHandler)}
	m := &Manager{opts: o, tables: tables, storageQueues: oneQueue{}}
	role := storageclient.Role{Epoch: 1, HistoryIfMaster: epochs.History{{Epoch: 1, Start: 100, ID: 1}}}
	err := m.adoptOffsets(t.Context(), role, entry.ConsumerOffsets, nil, false)
	if at, _ := tables.offsets.Offset("t", "g", 0); at.Offset != 7 || err != nil {
		t.Errorf("the offset is %d, %v", at.Offset, err)
	}
}

func TestHoldsCountOnlyIfTheLogEndsBeforeTheirRetry(t *testing.T) {
	for retryEnd, want := range map[int64]int64{100: 8, 101: 7} {
		e := table.New(entry.ConsumerOffsets).Edit(1, 0)
		e.CommitOffset(table.Commit{Topic: "t", Group: "g", Offset: 8})
		e.CommitOffset(table.RetryHoldKey("t", "g").NewCommit(0, 7))
		e.CommitOffset(table.RetryLogEndKey("g").NewCommit(0, retryEnd))
		tables := new(adopting)
		tables.offsets, _ = e.Finish()
		o := Options{Histories: noHistories{}, Log: slog.New(slog.DiscardHandler)}
		m := &Manager{opts: o, tables: tables, storageQueues: oneQueue{}}
		// The node has crashed after its promotion, so its storage no longer knows how it became the master.
		role := storageclient.Role{
			Epoch: 4, HistoryIfMaster: epochs.History{{Epoch: 1, ID: 1}, {Epoch: 4, Start: 100, ID: 4}},
		}
		err := m.adoptOffsets(t.Context(), role, entry.ConsumerOffsets, nil, false)
		at, _ := tables.offsets.Offset("t", "g", 0)
		end, _ := tables.offsets.InternalOffsets(table.RetryLogEndKey("g")).Get(0)
		if at.Offset != want || end.Offset != 100 || err != nil {
			t.Errorf("a retry up to %d: the offset is %d, the end %d, %v", retryEnd, at.Offset, end.Offset, err)
		}
	}
}

func TestOffsetsOfAnotherEpochWithTheSameNumberAreLowered(t *testing.T) {
	e := table.New(entry.ConsumerOffsets).Edit(3, 0)
	e.CommitOffset(table.Commit{Topic: "t", Group: "g", Offset: 90})
	tables, log := new(adopting), slog.New(slog.DiscardHandler)
	tables.offsets, _ = e.Finish()
	first := epochs.Entry{Epoch: 1, ID: 1}
	lineages := epochfile.OpenHistories(memfs.New(), "/", func(int64) bool { return true }, log)
	if err := lineages.Save(epochs.History{first, {Epoch: 3, Start: 20, ID: 2}}); err != nil {
		t.Fatal(err)
	}
	m := &Manager{opts: Options{Histories: lineages, Log: log}, tables: tables, storageQueues: oneQueue{}, peerPoll: replica.NewPoll(nil)}
	role := storageclient.Role{Epoch: 3, HistoryIfMaster: epochs.History{first, {Epoch: 3, Start: 70, ID: 3}}}
	err := m.takeOver(t.Context(), role, nil, nil)
	if at, _ := tables.offsets.Offset("t", "g", 0); at.Offset != 20 || err != nil {
		t.Errorf("the offset is %d, %v", at.Offset, err)
	}
	if saved := epochs.HistoryEndingWith(m.Histories(), 3); saved.Last() != role.HistoryIfMaster.Last() {
		t.Errorf("the saved lineage is %v", saved)
	}
}

// An old copy has begun epoch 2 again. Its slave has passed a message whose dead letter lies only in the first epoch 2.
func TestTheOffsetsOfARivalEpochOnlyFillGaps(t *testing.T) {
	const ownID, otherID = 7, 8
	historyWith := func(id uint64) epochs.History {
		return epochs.History{{Epoch: 1, ID: 1}, {Epoch: 2, Start: 100, ID: id}}
	}
	for name, c := range map[string]struct {
		history epochs.History
		want    int64
	}{
		"the same epoch": {historyWith(otherID), 51},
		"a rival epoch":  {historyWith(ownID), 50},
		"a later epoch":  {append(historyWith(ownID), epochs.Entry{Epoch: 3, Start: 120, ID: 9}), 50},
	} {
		tables := &adopting{offsets: offsetTable(2, map[string]int64{"old": 50})}
		o := Options{Histories: noHistories{}, Log: slog.New(slog.DiscardHandler)}
		m := &Manager{opts: o, tables: tables, storageQueues: oneQueue{}}
		role := storageclient.Role{Epoch: c.history.Last().Epoch, HistoryIfMaster: c.history}
		pulled := []peerOffsets{{offsetTable(2, map[string]int64{"old": 51, "new": 30}), []epochs.History{historyWith(otherID)}}}
		if err := m.adoptOffsets(t.Context(), role, entry.ConsumerOffsets, pulled, false); err != nil {
			t.Fatal(err)
		}
		for group, want := range map[string]int64{"old": c.want, "new": 30} {
			if at, _ := tables.offsets.Offset("t", group, 0); at.Offset != want {
				t.Errorf("in %s, the group %q is at %d, want %d", name, group, at.Offset, want)
			}
		}
	}
}

// The main site has lost a split, and gets a planned switch before its config sync nodes have copied the standby. Its
// own offset has passed a message whose retry was truncated, and no hold says so, as all its slaves had that retry.
func TestTheOffsetsOfASiteThatHasLostOnlyFillGaps(t *testing.T) {
	lost, standby, present := int64(1), epochs.GenerationFloor(1)+1, epochs.GenerationFloor(2)+1
	history := epochs.History{ // The standby has restarted since its table's epoch.
		{Epoch: lost, ID: 1},
		{Epoch: standby, Start: 36, ID: 2},
		{Epoch: standby + 1, Start: 50, ID: 3},
		{Epoch: present, Start: 60, ID: 4},
	}
	role := storageclient.Role{
		Epoch: present, HistoryIfMaster: history, SiteStatus: &storagev1.SiteStatus{Switched: true},
		HowEpochBegan: &storagev1.Succession{PreviousEpoch: standby + 1, Complete: true},
	}
	offsetsOfLoser := map[string]int64{"old": 49, "new": 30}
	tables := &adopting{offsets: offsetTable(lost, offsetsOfLoser)}
	o := Options{Histories: noHistories{}, Log: slog.New(slog.DiscardHandler)}
	m := &Manager{opts: o, tables: tables, storageQueues: oneQueue{}}
	pulled := []peerOffsets{
		{offsetTable(lost, offsetsOfLoser), []epochs.History{history[:1]}},
		{offsetTable(standby, map[string]int64{"old": 32}), []epochs.History{history[:2]}},
	}
	if err := m.adoptOffsets(t.Context(), role, entry.ConsumerOffsets, pulled, false); err != nil {
		t.Fatal(err)
	}
	for group, want := range map[string]int64{"old": 32, "new": 30} {
		if at, _ := tables.offsets.Offset("t", group, 0); at.Offset != want {
			t.Errorf("the group %q is at %d, want %d", group, at.Offset, want)
		}
	}
}

// offsetTable returns a table of an epoch with offsets in the topic t.
func offsetTable(epoch int64, offsetOfGroup map[string]int64) *table.Table {
	e := table.New(entry.ConsumerOffsets).Edit(epoch, 0)
	for group, offset := range offsetOfGroup {
		e.CommitOffset(table.Commit{Topic: "t", Group: group, Offset: offset})
	}
	offsets, _ := e.Finish()
	return offsets
}
