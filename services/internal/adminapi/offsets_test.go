package adminapi

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// offsetsOfFakes returns OffsetService for the fake broker groups a and b.
func offsetsOfFakes(t *testing.T) (_ adminv1.OffsetServiceClient, a, b *configtest.Group) {
	a, b = configtest.Start(t, 1), configtest.Start(t, 1)
	c, err := admin.OpenAt(t.Context(), admin.Layout{Clustered: true, Brokers: []admin.Nodes{
		{Name: "a", ConfigSyncs: a.Addrs()}, {Name: "b", ConfigSyncs: b.Addrs()},
	}}, admin.Options{Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	conn, stop, err := InProcess(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return adminv1.NewOffsetServiceClient(conn), a, b
}

func TestEachViewOfTheLagHasEachMessageOnce(t *testing.T) {
	api, a, b := offsetsOfFakes(t)
	for _, g := range []*configtest.Group{a, b} {
		for _, topic := range []string{"t", "t1", "tt"} {
			g.SetEnd(topic, 0, 3)
			g.SetEnd(topic, 1, 4)
			g.SetOffset(configtest.Key{Group: "g", Topic: topic}, 2, 0)
			g.SetOffset(configtest.Key{Group: "g-1", Topic: topic}, 2, 0)
		}
	}
	for view, want := range []int{2, 2, 6, 12, 24} {
		req, rows, lag := &adminv1.ListLagRequest{View: adminv1.LagView(view), PageSize: 1}, 0, int64(0)
		for more := true; more; more = req.GetPageToken() != "" {
			resp, err := api.ListLag(t.Context(), req)
			if len(resp.GetLags()) != 1 {
				t.Fatal(resp, err)
			}
			rows, lag, req.PageToken = rows+1, lag+resp.GetLags()[0].GetLag(), resp.GetNextPageToken()
		}
		if rows != want || lag != 60 {
			t.Errorf("%v has %d rows with a lag of %d, want %d with 60", req.GetView(), rows, lag, want)
		}
	}
	b.BeforeCall(func(*configtest.Node, string) error { return errdefs.New(errdefs.Internal, "BROKEN", "it is broken") })
	resp, err := api.ListLag(t.Context(), &adminv1.ListLagRequest{Group: "g", Topic: "t"})
	if err != nil || resp.GetLags()[0].GetLag() != 5 || resp.GetMissing()[0].GetBroker() != "b" {
		t.Errorf("without b: %v, %v", resp, err)
	}
	resp, err = api.ListLag(t.Context(), &adminv1.ListLagRequest{Broker: "a"})
	if err != nil || len(resp.GetLags()) != 2 || len(resp.GetMissing()) != 1 {
		t.Errorf("only a, while b cannot name its readers: %v, %v", resp, err)
	}
}

func TestAScanOfSeveralBatchesHasEachQueueOnce(t *testing.T) {
	api, a, b := offsetsOfFakes(t)
	for i := range 10_100 {
		key := configtest.Key{Group: "g", Topic: fmt.Sprint("t", i/3), Queue: int32(i % 3)}
		if a.SetOffset(key, 0, 0); i%10 == 0 {
			b.SetOffset(key, 0, 0)
		}
	}
	resp, err := api.ListLag(t.Context(), &adminv1.ListLagRequest{})
	if err != nil || resp.GetLags()[0].GetQueues() != 11_110 {
		t.Error(resp, err)
	}
}

func TestPagesWithinOneTopicHaveEachGroupOnce(t *testing.T) {
	api, a, b := offsetsOfFakes(t)
	const groups = 2500
	for i := range groups {
		[]*configtest.Group{a, a, b}[i%3].SetOffset(configtest.Key{Group: fmt.Sprint("g", i), Topic: "t"}, 0, 0)
	}
	var got []string
	req := &adminv1.ListLagRequest{View: adminv1.LagView_LAG_VIEW_TOPIC}
	for more := true; more; more = req.GetPageToken() != "" {
		resp, err := api.ListLag(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		got, req.PageToken = append(got, converted(resp.GetLags(), (*adminv1.Lag).GetGroup)...), resp.GetNextPageToken()
	}
	if len(got) != groups || !slices.IsSorted(got) || len(slices.Compact(got)) != groups {
		t.Errorf("the pages have %d rows, want each of %d groups once and in order", len(got), groups)
	}
}

func TestPagesOfADescriptionFitIntoAnAnswer(t *testing.T) {
	members := slices.Repeat([]admin.GroupMember{{ClientID: "same", Address: strings.Repeat("x", 1<<20)}}, 5)
	req, got := &adminv1.DescribeConsumerGroupRequest{}, 0
	for more := true; more; more = req.GetPageToken() != "" {
		p, err := pageOf(req)
		resp := &adminv1.DescribeConsumerGroupResponse{}
		req.PageToken = putPage(p, memberItems(members, &resp.Members))
		if got += len(resp.GetMembers()); err != nil || proto.Size(resp) > 4<<20 {
			t.Fatal(proto.Size(resp), err)
		}
	}
	if got != len(members) {
		t.Errorf("the pages have %d of %d members", got, len(members))
	}
}

func TestADescriptionSurvivesItsMessages(t *testing.T) {
	at := time.Unix(1_800_000_000, 5)
	u := &admin.Unfinished{ID: "id", QueueOffset: 1, Stored: at, Progress: admin.Progress{
		State: admin.StateDue, Attempts: 2, Failures: 3, MaxAttempts: 4, Holder: "h", Next: at, Renewed: true,
	}}
	queues := []admin.GroupQueue{{}, {
		Broker: "b", Topic: "t", QueueID: 1, Lag: 2, LiteTopic: "l", Subscribers: 3, InFlight: 4, WaitingRetries: 5,
		Ordered: true, Hidden: true, Oldest: u, MostFailed: u, Stalled: at,
	}}
	d := &admin.GroupDescription{
		Group: "g", At: at, MemberCount: 1, Lag: 2, WaitingRetries: 3, Oldest: at, Filtered: 4, Removed: 5,
		DeadLetters: 6, Resent: 7, Queues: queues,
		Members: []admin.GroupMember{{
			ClientID: "c", Protocol: "gRPC", Address: "a", LastCall: at, Holds: 1, LiteTopics: 2,
			Subscriptions: []admin.Subscription{{Topic: "t", Filter: "*"}},
		}},
		Lite: &admin.LiteLag{
			Parent: "p", Lag: 1, Topics: 2, Behind: 3, Unsubscribed: 4, UnsubscribedMessages: 5, MostDelayed: queues,
		},
		Findings: []admin.Finding{{Code: admin.FindingNoSubscriber, Text: "t", Remedy: "r", Notice: true}},
	}
	got := GroupDescriptionFrom(&adminv1.DescribeConsumerGroupResponse{
		Summary: groupSummaryOf(d), Findings: converted(d.Findings, groupFindingOf),
		Members: converted(d.Members, groupMemberOf), Queues: converted(d.Queues, groupQueueOf),
	})
	if !reflect.DeepEqual(got, d) {
		t.Errorf("got %+v, want %+v", got, d)
	}
}
