package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

func groupTime() time.Time { return time.UnixMilli(1_700_000_000_000) }

// oneNewTopic is a table in which the topic "new" has to be created.
type oneNewTopic struct{ store.Topics }

func (oneNewTopic) TopicCreatorIfMissing(topic string) func(context.Context) {
	if topic == "new" {
		return func(context.Context) {}
	}
	return nil
}

// newGroupRig returns a store with light queues and a clock that stands still. Its topic W has a window.
func newGroupRig(t *testing.T) *rig {
	t.Helper()
	r, rules := newRig(t, store.Options{}, newSlaves(0)), waiting.Rules{MaxDelay: 1 << 30}
	table := topics.NewStatic(4, map[string]topics.FileTopic{
		"W": {ReadQueues: 4, WriteQueues: 4, Perm: 6, DedupWindow: time.Hour},
	})
	filter, err := dedup.Open(r.fs, "data", r.log, dedup.Options{
		Windows: table.DedupWindows, MaxMemory: 1 << 20, DispatchedOffset: r.log.End, Now: groupTime,
		TicketRules: rules, IsInConsumeQueue: func(*record.View) bool { return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(filter.Close)
	r.Store, err = store.New(store.Options{
		Dedup: filter, Now: groupTime, LightQueues: true, MaxLiteTopics: 3, AppendPropCRC: true, Waiting: rules,
		StoreHost: netip.MustParseAddrPort("10.1.2.3:10911"),
		Withdrawn: func(context.Context, waiting.Entry) (bool, error) { return false, nil },
	}, r.log, r.slaves, r.queues, oneNewTopic{table}, r.guard)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.BeginEpoch(0, 0); err != nil {
		t.Fatal(err)
	}
	return r
}

// plainPuts returns hurried first tries for the four queues of a topic.
func plainPuts(t *testing.T, topic string, n int) (puts []*store.Put) {
	for i := range n {
		m := store.Message{Topic: topic, QueueID: int32(i % 4), Routed: true, PutID: uint64(i + 1), Body: []byte("x")}
		puts = append(puts, &store.Put{
			Context: t.Context(), Messages: []store.Message{m}, Wait: store.Wait{Acks: -1, NonBlocking: true},
		})
	}
	return puts
}

// mixedPuts returns puts of all kinds, of which many are repeats or are refused.
func mixedPuts(t *testing.T, seed uint64) []*store.Put {
	rnd, puts := rand.New(rand.NewPCG(seed, 0)), plainPuts(t, "T", 150)
	for i, p := range puts {
		m := &p.Messages[0]
		m.Topic, m.QueueID = []string{"T", "T", "W", "W", "new"}[rnd.IntN(5)], rnd.Int32N(6)-1
		m.Body, m.PutID = make([]byte, 500), rnd.Uint64N(30)
		m.Properties = record.AppendProperty(nil, record.PropertyUniqueKey, fmt.Sprint("id", rnd.IntN(10)))
		p.Wait.NonBlocking = rnd.IntN(2) == 0 && m.Topic != "new"
		switch rnd.IntN(12) {
		case 0, 1:
			m.Properties = record.AppendProperty(m.Properties, record.PropertyInnerMultiDispatch, "%LMQ%a,%LMQ%b")
		case 2, 3:
			name := rocketmq.LiteQueue(m.Topic, fmt.Sprint(rnd.IntN(3)))
			m.Properties = record.AppendProperty(m.Properties, record.PropertyInnerMultiDispatch, name)
		case 4:
			m.Topic, m.QueueID = "%LMQ%a", 0
		case 5:
			m.Properties = record.AppendProperty(m.Properties, record.PropertyTimerDelaySec, "60")
		case 6:
			m.FirstTry, m.PutID = groupTime().UnixMilli(), m.PutID+1
		case 7:
			m.Body = make([]byte, fileSize)
		}
		if i > 0 && m.QueueID >= 0 && m.QueueID < 4 && m.Topic != "new" && rnd.IntN(3) == 0 {
			p.After = puts[i-1]
		}
		if p.IsBatch = rnd.IntN(4) == 0; p.IsBatch {
			p.Messages = append(p.Messages, *m, *m)
			p.Messages[1].Flag = int32(i)
		}
	}
	return puts
}

func TestAGroupEqualsItsPutsOneByOne(t *testing.T) {
	for seed := range uint64(10) {
		together, singly := newGroupRig(t), newGroupRig(t)
		for _, r := range []*rig{together, singly} { // The first put loads the window.
			if _, err := r.Put(t.Context(), &store.Message{
				Topic: "W", Body: []byte("x"), Properties: record.AppendProperty(nil, record.PropertyUniqueKey, "first"),
			}, byStore); err != nil {
				t.Fatal(err)
			}
		}
		group := mixedPuts(t, seed)
		together.BeginGroup(group)
		for i, want := range mixedPuts(t, seed) {
			singly.BeginGroup([]*store.Put{want})
			got := group[i]
			if !errors.Is(got.Err, want.Err) || !reflect.DeepEqual(got.Pending.Result, want.Pending.Result) ||
				!reflect.DeepEqual(got.Pending.Batch, want.Pending.Batch) {
				t.Fatalf("seed %d, put %d:\n got %+v, %v\nwant %+v, %v",
					seed, i, got.Pending, got.Err, want.Pending, want.Err)
			}
		}
		if !bytes.Equal(together.logBytes(t), singly.logBytes(t)) {
			t.Errorf("seed %d: the logs differ", seed)
		}
		got, want := together.Traffic().Stored.Totals(groupTime()), singly.Traffic().Stored.Totals(groupTime())
		if got != want {
			t.Errorf("seed %d: traffic %+v, want %+v", seed, got, want)
		}
	}
}

func (r *rig) logBytes(t *testing.T) (all []byte) {
	t.Helper()
	for int64(len(all)) < r.log.End() {
		b, release, err := r.log.View(int64(len(all)), fileSize)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, b...)
		release()
	}
	return all
}

func TestAGroupSharesOneWriteAndItsFailure(t *testing.T) {
	for _, topic := range []string{"T", "W"} {
		r, puts, writes := newGroupRig(t), plainPuts(t, topic, 100), 0
		r.fs.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindWritev && strings.Contains(op.Name, "commitlog") {
				if writes++; writes == 2 {
					return memfs.FailAfter(vfs.ErrNoSpace)
				}
			}
			return memfs.Proceed
		})
		first, err := r.Put(t.Context(), &store.Message{Topic: "W", QueueID: 3, Body: []byte("x")}, byStore)
		if err != nil {
			t.Fatal(err)
		}
		puts[4].After = puts[0]
		r.BeginGroup(puts)
		if puts[99].Pending.Status != store.DiskFull || !errors.Is(puts[4].Err, store.ErrNotNext) ||
			r.log.End() != int64(first.Size) {
			t.Errorf("%s on a full disk: %+v, %v, end %d", topic, puts[99].Pending, puts[4].Err, r.log.End())
		}
		r.BeginGroup(puts)
		if p := puts[96]; !p.InLog() || p.Pending.QueueOffset != 24 || writes != 3 {
			t.Errorf("%s: %+v, %v after %d writes", topic, p.Pending, p.Err, writes)
		}
	}
}

func TestAnInvalidPutFailsNoNeighbour(t *testing.T) {
	r, puts := newGroupRig(t), plainPuts(t, "T", 10)
	for i, p := range puts[1:] {
		p.After, p.PassesRefused = puts[i], true
	}
	puts[1].Messages[0].Properties = record.AppendProperty(nil, record.PropertyTimerDelaySec, "1000000000")
	puts[2].Messages[0].Body = make([]byte, fileSize)
	for i, p := range puts[4:8] { // The last one is a lite topic too many.
		name := rocketmq.LiteQueue("T", fmt.Sprint(i))
		p.Messages[0].Properties = record.AppendProperty(nil, record.PropertyInnerMultiDispatch, name)
	}
	r.BeginGroup(puts)
	for i, p := range puts {
		if invalid := i == 1 || i == 2 || i == 7; p.RefusedForGood() != invalid || p.InLog() == invalid {
			t.Errorf("put %d: %+v, %v", i, p.Pending, p.Err)
		}
	}
}

func TestAHurriedPutDoesNotWait(t *testing.T) {
	r, puts := newGroupRig(t), plainPuts(t, "T", 4)
	puts[0].Messages[0].Topic = "new"
	puts[1].Messages[0].Topic = "W" // Its window is not loaded yet.
	puts[2].Messages[0].FirstTry = groupTime().UnixMilli()
	r.BeginGroup(puts)
	if p := puts[3]; !p.InLog() || r.log.End() != int64(p.Pending.Size) {
		t.Fatalf("the last put is not alone in the log: %+v, %v", p.Pending, p.Err)
	}
	for i, p := range puts[:3] {
		if !errors.Is(p.Err, store.ErrWouldWait) {
			t.Errorf("put %d: %v", i, p.Err)
		}
		p.Wait.NonBlocking = false
		if r.BeginGroup(puts[i : i+1]); !p.InLog() {
			t.Errorf("put %d without hurry: %v", i, p.Err)
		}
	}
}
