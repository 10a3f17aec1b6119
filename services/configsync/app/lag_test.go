package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// lags reads a list in pages.
func (n *node) lags(req *configsyncv1.ListLagRequest) (all []string) {
	n.t.Helper()
	for {
		resp, err := n.offsets().ListLag(n.t.Context(), req)
		testkit.Must(n.t, err)
		for _, l := range resp.GetLags() {
			all = append(all, fmt.Sprintf("%s@%s/%d at %d: %d", l.GetTopic(), l.GetGroup(), l.GetQueueId(), l.GetOffset(), l.GetLag()))
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all
		}
	}
}

// TestLag: what a consumer would still read is counted, also in queues in which its group has committed nothing, and in pages of any size.
func TestLag(t *testing.T) {
	t.Parallel()
	m, _ := led(t) // two queues of topicA hold 5 to 100
	m.commit(topicA, groupA, 90)
	m.commit(topicA, "GroupB", 100)
	m.commit("empty", groupA, 0)
	a, b := topicA+"@"+groupA, topicA+"@GroupB"
	want := []string{a + "/0 at 90: 10", a + "/1 at -1: 95", b + "/0 at 100: 0", b + "/1 at -1: 95", "empty@" + groupA + "/0 at 0: 0"}
	for size := range int32(6) {
		if got := m.lags(&configsyncv1.ListLagRequest{IncludeUncommitted: true, PageSize: size}); !slices.Equal(got, want) {
			t.Errorf("pages of %d: %q, want %q", size, got, want)
		}
	}
	want = []string{want[0], want[2], want[4]}
	if got := m.lags(&configsyncv1.ListLagRequest{}); !slices.Equal(got, want) {
		t.Errorf("only committed: %q, want %q", got, want)
	}
}

func (n *node) measured(name string) (all []string) {
	for _, line := range servicetest.Metrics(n.t, n.app.env.DebugAddr()) {
		if series, ok := strings.CutPrefix(line, name); ok {
			all = append(all, series)
		}
	}
	return all
}

func (n *node) expect(what string, got []string, want ...string) {
	n.t.Helper()
	if !slices.Equal(got, want) {
		n.t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestLagOfHiddenQueues(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	m.commit(topicA, groupA, 90)
	topic := &configsyncv1.Topic{Name: topicA, ReadQueues: 2, WriteQueues: 2, Perm: new(int32(2))}
	if _, err := m.topics().CreateTopic(t.Context(), &configsyncv1.CreateTopicRequest{Topic: topic}); err != nil {
		t.Fatal(err)
	}
	m.expect("lag", m.lags(&configsyncv1.ListLagRequest{IncludeUncommitted: true}),
		"TopicA@GroupA/0 at 90: 10", "TopicA@GroupA/1 at -1: 95")
	m.expect("hidden", m.measured("tandem_consumer_hidden_messages"), `{consumer_group="GroupA",topic="TopicA"} 105`)
}

// TestRetriesOfClassicConsumersAreLag: while they wait and when they are due, with and without an offset in their topic.
func TestRetriesOfClassicConsumersAreLag(t *testing.T) {
	t.Parallel()
	m, st := led(t)
	m.createGroups("due", "idle", "new", "old")
	m.create("%RETRY%due", "%RETRY%idle", "%RETRY%new", "%RETRY%old", "%RETRY%old_shared")
	for _, topic := range []string{"%RETRY%due", "%RETRY%old", "%RETRY%old_shared"} {
		st.set(topic, 0, queueEnds{0, 3, 3})
	}
	m.commit("%RETRY%old", "old", 2)
	m.commit(topicA, "old", 100)
	answer := func(resp *storagev1.ListRetriesResponse, err error) {
		st.mu.Lock()
		defer st.mu.Unlock()
		st.retries = func() (*storagev1.ListRetriesResponse, error) { return resp, err }
	}
	queued := []string{"%RETRY%due@due/0 at -1: 3", "%RETRY%old@old/0 at 2: 1"}
	all := func(size int32) []string {
		return m.lags(&configsyncv1.ListLagRequest{TopicPrefix: "%", IncludeUncommitted: true, PageSize: size})
	}
	m.expect("without waiting retries", all(0), queued...)

	answer(&storagev1.ListRetriesResponse{Groups: []*storagev1.GroupRetries{
		{Group: "new", Messages: 20}, {Group: "old", Messages: 7},
	}}, nil)
	for size := range int32(3) {
		m.expect("lag", all(size), queued[0], "%RETRY%new@new/0 at -1: 20", "%RETRY%old@old/0 at 2: 8")
	}
	m.expect("one group", m.lags(&configsyncv1.ListLagRequest{Group: "new", IncludeUncommitted: true}), "%RETRY%new@new/0 at -1: 20")
	m.expect("offsets", m.lags(&configsyncv1.ListLagRequest{TopicPrefix: "%"}), "%RETRY%old@old/0 at 2: 8")
	m.expect("metric", m.measured("tandem_consumer_lag_messages"), `{consumer_group="due",topic="%RETRY%due"} 3`,
		`{consumer_group="new",topic="%RETRY%new"} 20`, `{consumer_group="old",topic="%RETRY%old"} 8`,
		`{consumer_group="old",topic="TopicA"} 95`)

	answer(nil, errdefs.New(errdefs.Unavailable, "INDEX_BEHIND", "the index is being built"))
	resp, err := m.offsets().ListLag(t.Context(), &configsyncv1.ListLagRequest{Group: "old"})
	if l := resp.GetLags(); err != nil || len(l) != 2 || l[0].GetLag() != 1 || !l[0].GetRetries().GetUnknown() {
		t.Errorf("while the storage cannot count: %v, %v", l, err)
	}
}

// TestRemovedMessagesStayCounted: a consumer that commits by itself passes over them before anybody has looked.
func TestRemovedMessagesStayCounted(t *testing.T) {
	t.Parallel()
	m, _ := led(t) // the queues begin at 5
	until(t, "the coordinator, which starts after the node leads", func(ctx context.Context) (bool, string) {
		_, err := m.app.groups.GetProgress(ctx, &configsyncv1.GetProgressRequest{Topic: topicA, Group: groupA})
		return err == nil, fmt.Sprint(err)
	})
	m.commit(topicA, groupA, 2)
	m.commit(topicA, groupA, 90)
	want := `{consumer_group="GroupA",topic="TopicA"} 3`
	m.expect("removed", m.measured("tandem_consumer_removed_messages"), want)
	m.halt()
	m.start().awaitOpen()
	until(t, "the count after a restart", func(context.Context) (bool, string) {
		got := m.measured("tandem_consumer_removed_messages")
		return slices.Equal(got, []string{want}), fmt.Sprint(got)
	})
}

func TestADeletedGroupHasNoLag(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	m.createGroups(groupA)
	m.commit(topicA, groupA, 90)
	m.commit(topicA, "Unlisted", 99)
	_, err := m.groups().DeleteSubscriptionGroup(t.Context(), &configsyncv1.DeleteSubscriptionGroupRequest{Name: groupA})
	testkit.Must(t, err)
	m.halt()
	m.start().awaitOpen()
	m.expect("offsets", m.lags(&configsyncv1.ListLagRequest{}), "TopicA@GroupA/0 at 90: 0", "TopicA@Unlisted/0 at 99: 1")
	m.expect("lag", m.lags(&configsyncv1.ListLagRequest{Group: groupA, IncludeUncommitted: true}))
	m.expect("metric", m.measured("tandem_consumer_lag_messages"), `{consumer_group="Unlisted",topic="TopicA"} 96`)
	m.commit(topicA, groupA, 91)
	m.expect("used again", m.lags(&configsyncv1.ListLagRequest{Group: groupA}), "TopicA@GroupA/0 at 91: 9")
}

// TestOnlyChangedSettingsMustHaveAnEffect: an imported entry may have others, and stays changeable.
func TestOnlyChangedSettingsMustHaveAnEffect(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	if _, err := m.importText(configsyncv1.Kind_KIND_TOPICS, configsyncv1.ImportMode_IMPORT_MODE_MERGE,
		`{"topicConfigTable":{"old":{"topicName":"old","attributes":{"cleanup.policy":"COMPACTION"}}}}`); err != nil {
		t.Fatal(err)
	}
	type attributes = map[string]string
	topic := func(name string, a attributes) error {
		_, err := m.topics().UpdateTopic(t.Context(),
			&configsyncv1.UpdateTopicRequest{Topic: &configsyncv1.Topic{Name: name, Attributes: a}, AllowMissing: true})
		return err
	}
	group := func(a attributes, policy string) error {
		_, err := m.groups().UpdateSubscriptionGroup(t.Context(), &configsyncv1.UpdateSubscriptionGroupRequest{
			Group: &configsyncv1.SubscriptionGroup{Name: groupA, Attributes: a, RetryPolicyJson: policy}, AllowMissing: true,
		})
		return err
	}
	if err := errors.Join(topic("old", attributes{"cleanup.policy": "COMPACTION", "message.type": "fifo", "owner.type": "x"}),
		group(attributes{"consume.from": "latest"}, `{"type":"EXPONENTIAL"}`)); err != nil {
		t.Error(err)
	}
	for says, err := range map[string]error{
		"compaction":         topic("new", attributes{"cleanup.policy": "COMPACTION"}),
		"SimpleCQ":           topic("old", attributes{"queue.type": "BatchCQ"}),
		"FIFO":               topic("new", attributes{"message.type": "NONSENSE"}),
		"whole hours":        topic("new", attributes{"reserve.time": "0"}),
		"mean message.type":  topic("new", attributes{"+message.type": "FIFO"}),
		"earliest or latest": group(attributes{"consume.from": "last"}, ""),
		"a lite group":       group(attributes{"consume.from": "latest", "lite.bind.topic": "old"}, ""),
		"out of range":       group(attributes{"priority.factor": "101"}, ""),
		"EXPONENTIAL":        group(nil, `{"type":"LINEAR"}`),
		"no retry policy":    group(nil, `{"customizedRetryPolicy":{"next":["1s"]}}`),
	} {
		if e := errdefs.As(grpcx.FromStatus(err)); e == nil || e.Class != errdefs.InvalidArgument || !strings.Contains(e.Error(), says) {
			t.Errorf("%v, want a refusal with %q", err, says)
		}
	}
	m.expect("topics", m.names(), "old")
}

func TestWhichTopicsTakeADedupWindow(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	if _, err := m.importText(configsyncv1.Kind_KIND_TOPICS, configsyncv1.ImportMode_IMPORT_MODE_MERGE,
		`{"topicConfigTable":{"%DLQ%old":{"topicName":"%DLQ%old","attributes":{"dedup.window":"1m"}}}}`); err != nil {
		t.Fatal(err)
	}
	const noEffect = "dedup.window would have no effect on"
	for _, tc := range []struct{ topic, window, refusal string }{
		{"orders", "2m", ""},
		{"orders", "0", ""},
		{"orders", "120", "is no duration"},
		{"orders", "2h", "is out of range"},
		{"%RETRY%billing", "2m", noEffect},
		{"%DLQ%billing", "2m", noEffect},
		{"rmq_sys_wheel_timer", "2m", noEffect},
		{"%DLQ%old", "1m", ""}, // what an import has brought may stay
		{"%DLQ%old", "2m", noEffect},
	} {
		_, err := m.topics().UpdateTopic(t.Context(), &configsyncv1.UpdateTopicRequest{
			Topic:        &configsyncv1.Topic{Name: tc.topic, Attributes: map[string]string{"dedup.window": tc.window}},
			AllowMissing: true,
		})
		e := errdefs.As(grpcx.FromStatus(err))
		refused := e != nil && e.Class == errdefs.InvalidArgument && strings.Contains(e.Msg, tc.refusal)
		if tc.refusal == "" && err != nil || tc.refusal != "" && !refused {
			t.Errorf("%+v: %v", tc, err)
		}
	}
	m.expect("topics", m.names(), "%DLQ%old", "orders")
}

// TestAnImportBringsNoDeletions: what was deleted in another broker group says nothing about the messages of this one.
func TestAnImportBringsNoDeletions(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	m.createGroups("Gone")
	m.commit(topicA, "Gone", 90)
	_, err := m.groups().DeleteSubscriptionGroup(t.Context(), &configsyncv1.DeleteSubscriptionGroupRequest{Name: "Gone"})
	testkit.Must(t, err)
	const file = `{"offsetTable": {"TopicA@GroupA": {"0": 99}, "TopicA@Gone": {"0": 90},
		"TopicA@CID_RMQ_SYS_TANDEM_DELETED": {"0": 50},
		"rmq_sys_TANDEM_DELETED@GroupA": {"0": 0}, "rmq_sys_TANDEM_DELETED@Gone": {"0": 0}}}`
	for _, mode := range []configsyncv1.ImportMode{merge, configsyncv1.ImportMode_IMPORT_MODE_REPLACE} {
		if _, err := m.importText(configsyncv1.Kind_KIND_CONSUMER_OFFSETS, mode, file); err != nil {
			t.Fatal(err)
		}
		m.expect("lag", m.lags(&configsyncv1.ListLagRequest{}), "TopicA@Gone/0 at 90: 0", "TopicA@GroupA/0 at 99: 1")
		resp, err := m.offsets().Query(t.Context(), &configsyncv1.QueryRequest{Group: "new", Topic: topicA})
		if err != nil || len(resp.GetStarts()) > 0 {
			t.Errorf("%v: a new group starts at %v, %v", mode, resp.GetStarts(), err)
		}
	}
}

// TestLagMetric: the leading node measures what ListLag says, by group and topic, and no more series than 1,000: the largest.
func TestLagMetric(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	g, storages := withStorages(t, 2)
	promote(storages, 0, 1)
	m := g[0].start().awaitOpen()
	g[1].start()
	for q := range 2 {
		storages[0].set(topicA, q, queueEnds{5, 5000, 5000})
	}
	measured := func(n *node) []string { return n.measured("tandem_consumer_lag_messages") }
	if got := measured(m); got != nil {
		t.Errorf("before a commit: %q", got)
	}
	m.commit(topicA, groupA, 4000)
	m.commit("empty", groupA, 0)
	want := []string{`{consumer_group="GroupA",topic="TopicA"} 5995`, `{consumer_group="GroupA",topic="empty"} 0`}
	if got := measured(m); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	same(t, g...)
	if got := measured(g[1]); got != nil {
		t.Errorf("on a slave: %q", got)
	}
	for i := range 1001 {
		m.commit(topicA, fmt.Sprintf("group-%d", i), int64(i))
	}
	got := measured(m)
	if len(got) != 1000 || slices.Contains(got, want[0]) || slices.Contains(got, want[1]) || strings.Contains(strings.Join(got, ""), "group-1000") {
		t.Errorf("%d series: %q", len(got), got)
	}
}

func TestTheLagInManyTopicsTakesOneListOfQueues(t *testing.T) {
	t.Parallel()
	m, st := led(t)
	const topics = 12
	for i := range topics {
		m.commit(fmt.Sprint("empty", i), groupA, 0)
	}
	lists := func() int {
		st.mu.Lock()
		defer st.mu.Unlock()
		return st.lists
	}
	before := lists()
	rows := m.lags(&configsyncv1.ListLagRequest{Group: groupA})
	if calls := lists() - before; len(rows) != topics || calls > 2 { // A task of the node may make a call too.
		t.Errorf("%d rows took %d calls", len(rows), calls)
	}
}
