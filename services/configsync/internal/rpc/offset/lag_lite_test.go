package offset

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// liteWorld is a node with the parent topic chat, and the group g that is bound to it.
type liteWorld struct {
	ConsumerOffsets
	Tables
	StorageQueues
	Coordinator

	tables     map[entry.Kind]*table.Table
	offsets    map[string]int64 // by key
	topics     map[string]storageclient.LiteTopic
	subscribed []string
	inUse      map[string]bool
	failure    error

	lists, heads, visits int
}

func newLiteWorld(t *testing.T, wildcard bool) (*liteWorld, *Service) {
	attributes := map[string]string{rocketmq.AttributeLiteParent: "chat"}
	if wildcard {
		attributes[rocketmq.AttributeLiteWildcard] = "true"
	}
	w := &liteWorld{
		tables: map[entry.Kind]*table.Table{}, offsets: map[string]int64{}, topics: map[string]storageclient.LiteTopic{},
	}
	for kind, e := range map[entry.Kind]table.Entry{
		entry.Topics: {Key: "chat", Value: &entry.TopicConfig{Name: "chat", Perm: entry.PermRead}},
		entry.Groups: {Key: "g", Value: &entry.GroupConfig{Name: "g", Attributes: attributes}},
	} {
		b := table.NewBuilder(kind)
		testkit.Must(t, b.Add(e))
		w.tables[kind] = b.Table(entry.Version{}, table.New(kind).VersionForm(), nil)
	}
	s := New(w, w, liteDeletions{}, open{}, w)
	s.Coordinator = w
	return w, s
}

type liteDeletions struct{ noDeletions }

func (liteDeletions) IsGroupDeleted(string) bool                           { return false }
func (liteDeletions) AreOffsetsOfDeletedTopic(string, *entry.Offsets) bool { return false }

func liteKey(name string) string { return entry.OffsetKey(rocketmq.LiteQueue("chat", name), "g") }

func (w *liteWorld) Snapshot(k entry.Kind) *table.Table { return w.tables[k] }

func (w *liteWorld) AllOffsets(from string) iter.Seq2[string, *entry.Offsets] {
	return func(yield func(string, *entry.Offsets) bool) {
		for _, key := range slices.Sorted(maps.Keys(w.offsets)) {
			if key < from {
				continue
			}
			w.visits++
			if !yield(key, entry.NewOffsets(entry.QueueOffset{Offset: w.offsets[key]})) {
				return
			}
		}
	}
}

func (w *liteWorld) ResetOffsets(_ context.Context, rs []table.Reset) (uint32, error) {
	for _, r := range rs {
		w.offsets[entry.OffsetKey(r.Topic, r.Group)] = r.Offset
	}
	return 1, nil
}

func (w *liteWorld) LiteTopics(context.Context, string, string) (map[string]storageclient.LiteTopic, error) {
	w.lists++
	return maps.Clone(w.topics), w.failure
}

func (*liteWorld) ListBounds(context.Context, string, int64) (storageclient.BoundsByTopic, error) {
	return nil, nil
}

func (*liteWorld) ListBoundsOfTopics(context.Context, []string) (storageclient.BoundsByTopic, error) {
	return nil, nil
}

// StoreTimes says that each message which needs a read was stored at 5 ms.
func (w *liteWorld) StoreTimes(_ context.Context, positions []storageclient.QueuePosition) ([]int64, error) {
	w.heads += len(positions)
	return slices.Repeat([]int64{5}, len(positions)), nil
}

func (*liteWorld) LagAndLoss(_, _ string, at entry.QueueOffset, b storageclient.Bounds) (lag, removed int64) {
	return b.Max - max(at.Offset, b.Min), 0
}

func (w *liteWorld) LiteSubscriptions(_, _ string) []string { return w.subscribed }

func (w *liteWorld) LiteTopicsInUse(_, _ string) map[string]bool            { return w.inUse }
func (*liteWorld) DescribeLite(_, _ string, _ []*configsyncv1.LiteTopicLag) {}

func (*liteWorld) ApplyAndReplicateReset(context.Context, table.Reset, uint32) ([]string, error) {
	return nil, nil
}

func (*liteWorld) WithExpiriesPaused(_ context.Context, f func() error) error { return f() }

func (*liteWorld) GroupActivity(string) (groupmeta.Activity, bool) { return groupmeta.Activity{}, true }

func (*liteWorld) IsTopicUnsubscribed(string, string) bool { return false }

func listLag(t *testing.T, s *Service, req *configsyncv1.ListLagRequest) (all []*configsyncv1.Lag) {
	t.Helper()
	for {
		resp, err := s.ListLag(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		all, req.PageToken = append(all, resp.GetLags()...), resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all
		}
	}
}

func TestLiteTopicsAreOneRowOfTheirParent(t *testing.T) {
	w, s := newLiteWorld(t, false)
	for i, name := range []string{"left", "subscribed", "waiting", "finished"} {
		w.topics[name] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 3}, CreatedAt: int64(10 + i), LastStoredAt: 20}
	}
	w.offsets = map[string]int64{liteKey("left"): 1, liteKey("finished"): 3, liteKey("expired"): 1, "a@g": 0, "z@g": 0}
	w.subscribed = []string{"subscribed", "unused"}
	rows := listLag(t, s, &configsyncv1.ListLagRequest{PageSize: 1})
	if len(rows) != 3 || rows[1].GetTopic() != "chat" || rows[1].GetLag() != 5 {
		t.Fatalf("the rows are %v, want a, then chat with a lag of 5, then z", rows)
	}
	lite := rows[1].GetLite()
	got := fmt.Sprintln(lite.GetTopics(), lite.GetBehind(), lite.GetUnsubscribed(), lite.GetUnsubscribedMessages(),
		lite.GetMostDelayed()[0].GetName(), lite.GetLargest()[0].GetName())
	if got != "3 2 1 3 left subscribed\n" {
		t.Errorf("the sum is %v", lite)
	}
}

func TestOnlyTheLiteTopicsThatNoGroupReadsAreUnclaimed(t *testing.T) {
	w, s := newLiteWorld(t, false)
	groups := table.NewBuilder(entry.Groups)
	for _, name := range []string{"g", "h"} {
		config := &entry.GroupConfig{Name: name, Attributes: map[string]string{rocketmq.AttributeLiteParent: "chat"}}
		testkit.Must(t, groups.Add(table.Entry{Key: name, Value: config}))
		w.offsets[entry.OffsetKey(rocketmq.LiteQueue("chat", "of-"+name), name)] = 1
	}
	w.tables[entry.Groups] = groups.Table(entry.Version{}, table.New(entry.Groups).VersionForm(), nil)
	for _, name := range []string{"of-g", "of-h", "subscribed", "waiting"} {
		w.topics[name] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Min: 1, Max: 4}}
	}
	w.subscribed = []string{"subscribed"}
	lite := listLag(t, s, &configsyncv1.ListLagRequest{Group: "h"})[0].GetLite()
	if lite.GetUnsubscribedMessages() != 6 || lite.GetUnclaimedMessages() != 3 {
		t.Errorf("the sum is %v", lite)
	}
}

func TestManyLiteTopicsHaveABoundedCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 5000
		w, s := newLiteWorld(t, true)
		for i := range int64(n) {
			name := fmt.Sprint("s", i)
			w.topics[name] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 3}, LastStoredAt: 100 + i}
			w.offsets[liteKey(name)] = 1
		}
		w.topics["s77"] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 9}, LastStoredAt: 2 * n}
		w.topics["s88"] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 2}, LastStoredAt: 1}
		row := listLag(t, s, &configsyncv1.ListLagRequest{})[0]
		if lite := row.GetLite(); row.GetLag() != 2*n+5 || len(lite.GetMostDelayed()) != maxListedLite ||
			lite.GetMostDelayed()[0].GetName() != "s88" || lite.GetLargest()[0].GetName() != "s77" ||
			w.heads > 2*maxLiteCandidates {
			t.Errorf("after %d reads the row is %v", w.heads, row)
		}
		w.visits = 0
		listLag(t, s, &configsyncv1.ListLagRequest{})
		if w.lists != 1 || w.visits > 1 {
			t.Errorf("a second call has led to %d lists in all, and has visited %d offsets", w.lists, w.visits)
		}
		listLag(t, s, &configsyncv1.ListLagRequest{Fresh: true})
		<-time.After(maxCacheTime)
		listLag(t, s, &configsyncv1.ListLagRequest{})
		if w.lists != 3 {
			t.Errorf("a fresh call and a late one have led to %d lists in all, want 3", w.lists)
		}
	})
}

func TestAResetToATimeLeavesAbandonedLiteTopicsAlone(t *testing.T) {
	w, s := newLiteWorld(t, false)
	for _, name := range []string{"subscribed", "abandoned"} {
		w.topics[name] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 2}, CreatedAt: 1, LastStoredAt: 2}
	}
	w.subscribed = []string{"subscribed"}
	to := &configsyncv1.ResetRequest_Time{Time: timestamppb.New(time.UnixMilli(3))}
	_, err := s.Reset(t.Context(), &configsyncv1.ResetRequest{Group: "g", Topic: "chat", To: to})
	if want := map[string]int64{liteKey("subscribed"): 2}; err != nil || !maps.Equal(w.offsets, want) {
		t.Errorf("the offsets are %v (%v), want %v", w.offsets, err, want)
	}
}

func TestAResetReachesALiteTopicBeforeItsFirstCommit(t *testing.T) {
	for _, wildcard := range []bool{false, true} {
		w, s := newLiteWorld(t, wildcard)
		for _, name := range []string{"begun", "unread"} {
			w.topics[name] = storageclient.LiteTopic{Bounds: storageclient.Bounds{Max: 2}}
		}
		w.inUse = map[string]bool{"begun": true}
		to := &configsyncv1.ResetRequest_Earliest{Earliest: true}
		_, err := s.Reset(t.Context(), &configsyncv1.ResetRequest{Group: "g", Topic: "chat", To: to})
		if want := map[string]int64{liteKey("begun"): 0}; err != nil || !maps.Equal(w.offsets, want) {
			t.Errorf("the offsets are %v (%v), want %v", w.offsets, err, want)
		}
	}
}

func TestOtherTopicsAreMeasuredWhenLiteTopicsCannotBeCounted(t *testing.T) {
	w, s := newLiteWorld(t, true)
	w.offsets["orders@g"], w.failure = 0, context.DeadlineExceeded
	lite := s.newLiteRowBuilder("", false)
	if err := lite.computeAllLags(t.Context()); !errors.Is(err, w.failure) {
		t.Errorf("the count ends with %v", err)
	}
	var lags []topicLag
	rows := s.newBacklogRows(storageclient.NewBoundsCache(w), lite)
	err := rows.sumByTopic(t.Context(), rows.isChosen, func(l topicLag) { lags = append(lags, l) })
	if err != nil || len(lags) != 1 || lags[0].topic != "orders" {
		t.Errorf("the lags are %v (%v), want only the lag in orders", lags, err)
	}
}

func TestAResetReachesALiteTopicWhoseMessagesAreAllRemoved(t *testing.T) {
	w, s := newLiteWorld(t, false)
	w.topics["a"], w.subscribed = storageclient.LiteTopic{Bounds: storageclient.Bounds{Min: 2, Max: 2}}, []string{"a"}
	to := &configsyncv1.ResetRequest_Latest{Latest: true}
	_, err := s.Reset(t.Context(), &configsyncv1.ResetRequest{Group: "g", Topic: "chat", To: to})
	if want := map[string]int64{liteKey("a"): 2}; err != nil || !maps.Equal(w.offsets, want) {
		t.Errorf("the offsets are %v (%v), want %v", w.offsets, err, want)
	}
}
