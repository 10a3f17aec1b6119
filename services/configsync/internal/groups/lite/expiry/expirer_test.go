package expiry

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// node has a table of offsets, and a storage in which the lite topics a, b and c have five messages each.
type node struct {
	Storage
	Tables
	offsets *table.Table
	expired []string // the lite topic of each expiry
	first   int64    // the first expiry that retention has left
}

func (n *node) Get(_ context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	at := req.GetQueueOffset()
	if at < n.first {
		const removed = storagev1.GetStatus_GET_STATUS_OFFSET_TOO_SMALL
		return &storagev1.GetResponse{Status: removed, NextQueueOffset: n.first}, nil
	}
	m := &storagev1.Message{Body: liteexpiry.AppendQueueName(nil, queueOf(n.expired[at]))}
	return &storagev1.GetResponse{NextQueueOffset: at + 1, Messages: []*storagev1.StoredMessage{{Message: m}}}, nil
}

func (*node) AllLiteQueues(context.Context) (map[string]*storagev1.Queue, error) {
	q := &storagev1.Queue{MaxQueueOffset: 5}
	return map[string]*storagev1.Queue{queueOf("a"): q, queueOf("b"): q, queueOf("c"): q}, nil
}

func (n *node) Snapshot(entry.Kind) *table.Table { return n.offsets }

func (n *node) ExpireLite(_ context.Context, queues []string, count int64) error {
	e := n.offsets.Edit(1, 0)
	e.ExpireLite(queues, count)
	n.offsets, _ = e.Finish()
	return nil
}

// nodeStorage chooses the storage's method of the two with the name ExpireLite.
type nodeStorage struct{ *node }

func (nodeStorage) ExpireLite(_ context.Context, _ []*storagev1.Queue, expiries int64) (int64, error) {
	return expiries, nil
}

func (n *node) expirer() *Expirer {
	return &Expirer{Tables: n, Storage: nodeStorage{n}, Log: slog.New(slog.DiscardHandler)}
}

func queueOf(name string) string { return rocketmq.LiteQueue("p", name) }

// tableOf returns a table of an epoch that has applied so many expiries, with offsets of the group g by topic.
func tableOf(epoch, applied int64, offsets map[string]int64) *table.Table {
	e := table.New(entry.ConsumerOffsets).Edit(epoch, 0)
	if applied > 0 {
		e.ExpireLite(nil, applied)
	}
	for topic, offset := range offsets {
		e.CommitOffset(table.Commit{Topic: topic, Group: "g", Offset: offset})
	}
	t, _ := e.Finish()
	return t
}

func wantOffsetsIn(t *testing.T, got *table.Table, want ...string) {
	t.Helper()
	var topics []string
	for row := range got.Ascend("") {
		if topic, group, _ := entry.SplitOffsetKey(row.Key); group == "g" {
			topics = append(topics, topic)
		}
	}
	if !slices.Equal(topics, want) {
		t.Errorf("there are offsets in %v, want %v", topics, want)
	}
}

func TestAnImportLeavesOutOffsetsOfEarlierLives(t *testing.T) {
	file := tableOf(1, 1, map[string]int64{
		queueOf("a"): 5, queueOf("b"): 3, queueOf("c"): 6, queueOf("d"): 1, "orders": 9,
	})
	for first, want := range [][]string{{queueOf("a"), "orders"}, {queueOf("a"), "orders"}, {"orders"}} {
		n := &node{offsets: tableOf(1, 3, nil), expired: []string{"a", "x", "b"}, first: int64(first)}
		got, err := n.expirer().WithoutExpiredOffsets(t.Context(), file)
		if err != nil {
			t.Fatal(err)
		}
		wantOffsetsIn(t, got, want...)
	}
}

func TestATableThatHasMissedRemovedExpiriesLosesItsLiteOffsets(t *testing.T) {
	others := []string{"%LMQ%x", "orders"}
	for applied, want := range [][]string{others, others, append([]string{queueOf("a")}, others...)} {
		offsets := map[string]int64{queueOf("a"): 3, queueOf("b"): 3, "%LMQ%x": 3, "orders": 9}
		n := &node{offsets: tableOf(1, int64(applied), offsets), expired: []string{"a", "a", "b"}, first: 2}
		err := n.expirer().ApplyUpTo(t.Context(), 3, func(_ []string, remove func() error) error { return remove() })
		if err != nil || n.offsets.AppliedLiteExpiries() != 3 {
			t.Fatalf("%d expiries are obeyed, %v", n.offsets.AppliedLiteExpiries(), err)
		}
		wantOffsetsIn(t, n.offsets, want...)
	}
}

func TestRocketMQsOffsetBeyondTheEndIsOfAnEarlierLife(t *testing.T) {
	for epoch, want := range []int64{0, 5} { // in an epoch of Tandem, only a truncation can be the cause
		own := table.OffsetSource{
			Table: tableOf(int64(epoch), 0, map[string]int64{queueOf("a"): 6}),
			Limit: func(string, int32) int64 { return 5 },
		}
		next, _, err := table.AdoptOffsets(own, nil, 2, 0)
		if at, _ := next.Offset(queueOf("a"), "g", 0); at.Offset != want || err != nil {
			t.Errorf("epoch %d: the offset is %d, %v", epoch, at.Offset, err)
		}
	}
}
