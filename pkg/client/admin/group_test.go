package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

func TestFindingsOfAGroup(t *testing.T) {
	now := time.Now()
	reading := func(id, topic, filter string) *configsyncv1.GroupMember {
		return &configsyncv1.GroupMember{ClientId: id, Subscriptions: []*coordinator.Subscription{{Topic: topic, Filter: filter}}}
	}
	stalled := func(p *groupPart, d time.Duration) *GroupQueue {
		p.queues[0].Stalled = now.Add(-d)
		return &p.queues[0]
	}
	classic := func(p *groupPart, members ...*configsyncv1.GroupMember) {
		p.Members = members
		for _, m := range members {
			m.Protocol = configsyncv1.MemberProtocol_MEMBER_PROTOCOL_CLASSIC
			p.Pullers = append(p.Pullers, &configsyncv1.Puller{ClientId: m.GetClientId()})
		}
	}
	retrying := func(p *groupPart, failures int32) {
		p.retries = &configsyncv1.WaitingRetries{
			Messages: 5, OldestFailures: failures, OldestStored: timestamppb.New(now.Add(-time.Hour)),
		}
		lock := &configsyncv1.LockedQueue{Stalled: durationpb.New(time.Hour)} // an orderly consumer locks this queue too
		p.queues = append(p.queues, p.queue(&configsyncv1.Lag{Topic: "%RETRY%G", Lag: 5, Retries: p.retries}, nil, lock))
	}
	for name, tc := range map[string]struct {
		change func(*groupPart)
		want   string
	}{
		"a member at work":    {func(*groupPart) {}, ""},
		"an ordered one":      {func(p *groupPart) { stalled(p, time.Second).Ordered = true }, ""},
		"one that takes long": {func(p *groupPart) { stalled(p, 10*time.Second) }, ""},
		"one that hangs":      {func(p *groupPart) { stalled(p, time.Hour) }, FindingHeld},
		"an ordered failure":  {func(p *groupPart) { p.queues[0].Ordered, p.queues[0].Oldest.Failures = true, 1 }, FindingBlocked},
		"one failure":         {func(p *groupPart) { p.queues[0].Oldest.Failures = 1 }, ""},
		"poison further back": {func(p *groupPart) { p.queues[0].MostFailed = &Unfinished{Progress: Progress{Failures: 2}} }, FindingPoison},
		"a lock between two commits": {func(p *groupPart) {
			q := stalled(p, 10*time.Second)
			q.Ordered, q.locked = true, true
		}, ""},
		"a lock that stands still": {func(p *groupPart) {
			q := stalled(p, time.Minute)
			q.Ordered, q.locked = true, true
		}, FindingBlocked},
		"an old lag":     {func(p *groupPart) { p.queues[0].Oldest.Stored = now.Add(-time.Hour) }, FindingBehind},
		"a hidden queue": {func(p *groupPart) { p.queues[0].Hidden = true }, FindingHidden},
		"retention":      {func(p *groupPart) { p.removed = 3 }, FindingRemoved},
		"a dead member":  {func(p *groupPart) { p.Members[0].Silence = durationpb.New(time.Minute) }, FindingSilent},
		"another topic":  {func(p *groupPart) { p.Members[0] = reading("a", "U", "") }, FindingNotSubscribed},
		"two filters":    {func(p *groupPart) { p.Members = append(p.Members, reading("b", "T", "paid")) }, FindingFiltersDiffer},
		"a dropped topic": {func(p *groupPart) {
			p.lags = []*configsyncv1.Lag{{Topic: "Old", Lag: 100, Removed: 5, Unsubscribed: true}}
			p.joinQueues()
		}, "note " + FindingNotSubscribed},
		"both protocols": {func(p *groupPart) {
			p.Members, p.Pullers = append(p.Members, reading("b", "T", "")), make([]*configsyncv1.Puller, 1)
		}, FindingMixed},
		"a committer":     {func(p *groupPart) { p.Members, p.SinceCommit = nil, durationpb.New(time.Second) }, "note " + FindingNoMembers},
		"one that's gone": {func(p *groupPart) { p.Members, p.SinceCommit = nil, durationpb.New(5*time.Minute) }, FindingNoMembers},
		"one filter in two spellings": {func(p *groupPart) {
			p.Members = []*configsyncv1.GroupMember{reading("a", "T", "paid || shipped"), reading("b", "T", "shipped||paid")}
		}, ""},
		"one of two tags is misspelt": {func(p *groupPart) { p.Members[0] = reading("a", "T", "paid||shipepd") }, "note " + FindingUnknownTag},
		"a rare tag that has matched": {func(p *groupPart) {
			p.Members[0] = reading("a", "T", "refund")
			p.Tallies = []*configsyncv1.GroupTally{{Topic: "T", Filter: "refund", Missed: 9000, Matched: true}}
		}, ""},
		"SQL92 before any message": {func(p *groupPart) { p.Members[0] = reading("a", "T", "price > 3") }, ""},
		"SQL92 that drops all": {func(p *groupPart) {
			p.Tallies = []*configsyncv1.GroupTally{{Topic: "T", Filter: "price > 3", Missed: 9}}
		}, FindingNoMatch},
		"a forbidden topic": {func(p *groupPart) {
			p.settings = &configsyncv1.SubscriptionGroup{ForbiddenTopics: []string{"T"}}
			classic(p, reading("a", "T", ""))
		}, FindingDisabled},
		"one that binds no member": {func(p *groupPart) {
			p.settings = &configsyncv1.SubscriptionGroup{ForbiddenTopics: []string{"T"}}
		}, ""},
		"retries that wait":              {func(p *groupPart) { retrying(p, 1) }, FindingRetries},
		"retries that have failed again": {func(p *groupPart) { retrying(p, 2) }, FindingPoison + " " + FindingRetries},
		"retries beside an old lag": {func(p *groupPart) {
			p.queues[0].Oldest.Stored = now.Add(-time.Hour)
			retrying(p, 1)
		}, FindingBehind + " " + FindingRetries},
		"retries that are not counted": {func(p *groupPart) { p.retries = &configsyncv1.WaitingRetries{Unknown: true} }, "note " + FindingRetries},
		"one client id twice":          {func(p *groupPart) { classic(p, reading("a", "T", ""), reading("a", "T", "")) }, FindingSameID},
		"classic members with other topics": {func(p *groupPart) {
			classic(p, reading("a", "T", ""), reading("b", "U", ""))
		}, FindingTopicsDiffer + " " + FindingTopicsDiffer},
		"one of them names its retry topic": {func(p *groupPart) {
			classic(p, reading("a", "T", ""), reading("b", "T", ""))
			p.Members[0].Subscriptions = append(p.Members[0].Subscriptions, &coordinator.Subscription{Topic: "%RETRY%G"})
		}, ""},
		"classic members with other filters": {func(p *groupPart) { classic(p, reading("a", "T", ""), reading("b", "T", "paid")) }, FindingFiltersDiffer},
		"broadcasting members with other topics": {func(p *groupPart) {
			classic(p, reading("a", "T", ""), reading("b", "U", ""))
			p.Pullers[0].Broadcasting, p.Pullers[1].Broadcasting = true, true
		}, ""},
		"sharing members with other topics": {func(p *groupPart) { p.Members = append(p.Members, reading("b", "U", "")) }, ""},
		"many alike": {func(p *groupPart) {
			p.queues[0].Oldest.Failures = 2
			p.queues = slices.Repeat(p.queues, 16)
		}, strings.Repeat(FindingPoison+" ", maxAlike)},
	} {
		p := &groupPart{
			Description: &coordinator.Description{Members: []*configsyncv1.GroupMember{reading("a", "T", "")}}, at: now,
			queues: []GroupQueue{{Topic: "T", Lag: 5, Oldest: &Unfinished{Stored: now, Progress: Progress{State: StateHeld, Attempts: 1}}}},
			tags:   map[string]map[string]int{"T": {"paid": 3, "shipped": 1}},
		}
		tc.change(p)
		p.MemberCount = int32(len(p.GetMembers()))
		d := &GroupDescription{Group: "G", At: now}
		d.add(p)
		var got []string
		for _, f := range examineGroup(d, []In[*groupPart]{{"broker-a", p}}) {
			if f.Notice {
				got = append(got, "note")
			}
			got = append(got, f.Code)
		}
		if !slices.Equal(got, strings.Fields(tc.want)) {
			t.Errorf("%s: %v, want %s", name, got, tc.want)
		}
	}
}

func TestAMemberOfTwoBrokerGroupsIsOne(t *testing.T) {
	d := &GroupDescription{}
	for _, network := range []string{"10.0.", "10.1."} {
		d.add(&groupPart{Description: &coordinator.Description{Members: []*configsyncv1.GroupMember{
			{ClientId: "a", Address: network + "0.1"}, {ClientId: "a", Address: network + "0.2"}, {ClientId: "b", Address: network + "0.3"},
		}}})
	}
	var got []string
	for _, m := range d.Members {
		got = append(got, m.ClientID+" "+m.Address)
	}
	if want := []string{"a 10.0.0.1", "a 10.0.0.2", "b 10.0.0.3"}; !slices.Equal(got, want) {
		t.Errorf("members %q, want %q", got, want)
	}
}

// A producer chooses the id, and an operator pastes the remedy into a shell.
func TestAnIDInARemedyIsOneWord(t *testing.T) {
	for id, want := range map[string]string{"7F00-a": "7F00-a", "a b;$(c)": "'a b;$(c)'", "it's\x1b": `'it'\''s?'`} {
		if got := shownID(id); got != want {
			t.Errorf("%q is shown as %s", id, got)
		}
	}
}

func TestSpans(t *testing.T) {
	// A queue from 10 to below 100 whose filter passes each seventh message, and whose reads end after 3 of these.
	get := func(req *client.GetRequest) (*client.GetResponse, error) {
		resp := &client.GetResponse{NextQueueOffset: max(req.GetQueueOffset(), 10)}
		for ; resp.GetNextQueueOffset() < 100 && len(resp.GetMessages()) < min(3, int(req.GetMaxMessages())); resp.NextQueueOffset++ {
			if at := resp.GetNextQueueOffset(); at%7 == 0 {
				resp.Messages = append(resp.Messages, &client.StoredMessage{QueueOffset: at, Offset: at})
			}
		}
		return resp, nil
	}
	for _, tc := range []struct {
		span
		n     int
		first bool
		want  []int64
	}{
		{span{0, 50}, 4, true, []int64{14, 21, 28, 35}},
		{span{0, 49}, 4, false, []int64{21, 28, 35, 42}},
		{span{0, 22}, 9, false, []int64{14, 21}},
		{span{90, 200}, 9, true, []int64{91, 98}},
		{span{30, 20}, 9, false, nil},
	} {
		page := newCollector[Message](MessagePage{Max: tc.n}, tc.first)
		_, err := scan(tc.span, get, page, finder{}.message)
		var got []int64
		for _, m := range page.entries {
			got = append(got, m.GetQueueOffset())
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
	ranges := []*configsyncv1.OffsetRange{{Begin: 0, End: 2}, {Begin: 4, End: 5}, {Begin: 8, End: 21}}
	if got := fmt.Sprint(without([]span{{1, 10}, {15, 16}, {20, 30}, {9, 3}}, ranges)); got != "[{2 4} {5 8} {21 30}]" {
		t.Error(got)
	}
}
