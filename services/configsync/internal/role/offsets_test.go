package role

import (
	"context"
	"log/slog"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// adopting has one table of consumer offsets.
type adopting struct {
	fakeTables
	offsets   *table.Table
	inherited bool
}

func (a *adopting) Inherited(entry.Kind) bool { return a.inherited }

func (a *adopting) Snapshot(k entry.Kind) *table.Table {
	if k == entry.ConsumerOffsets {
		return a.offsets
	}
	return table.New(k)
}

func (a *adopting) Adopt(
	_ context.Context, _ entry.Kind, epoch int64, own table.Source, peers []table.Source,
) (lowered int, err error) {
	own.Table = a.offsets
	a.offsets, lowered, err = table.Adopt(own, peers, epoch, 0)
	return lowered, err
}

type fixedQueues struct {
	Queues
	ends storage.Ends
}

func (q fixedQueues) Below(context.Context, int64) (storage.Ends, bool, error) {
	return q.ends, true, nil
}

func TestALiteOffsetOfControllerModeBeyondTheEndIsOfAnEarlierLife(t *testing.T) {
	topic := rocketmq.LiteQueue("p", "a")
	for inherited, want := range map[bool]int64{true: 0, false: 5} {
		e := table.New(entry.ConsumerOffsets).Edit(3, 0)
		e.Commit(table.Commit{Topic: topic, Group: "g", Offset: 6})
		tables := &adopting{inherited: inherited}
		tables.offsets, _ = e.Done()
		m := &Manager{
			o:      Options{Lineages: noLineages{}, Log: slog.New(slog.DiscardHandler)},
			tables: tables, queues: fixedQueues{ends: storage.Ends{topic: {0: {Max: 5}}}},
		}
		role := storage.Role{Epoch: 4, Lineage: lineage.List{{Epoch: 4, Start: 100, ID: 1}}}
		err := m.adopt(t.Context(), role, entry.ConsumerOffsets, nil, false)
		if at, _ := tables.offsets.Offset(topic, "g", 0); at.Offset != want || err != nil {
			t.Errorf("inherited %v: the offset is %d, %v", inherited, at.Offset, err)
		}
	}
}
