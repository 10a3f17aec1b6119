package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

func (g *guarded) offsetAPI(as grpcx.Credentials) adminv1.OffsetServiceClient {
	return adminv1.NewOffsetServiceClient(g.dial(g.proxy, as))
}

// giveUpFirst makes a dead letter of the first message of a topic.
func (g *guarded) giveUpFirst(group, topic string) {
	co := g.coordinator(g.root())
	testkit.Eventually(g.t, "a delivery", func() bool {
		b, err := co.Receive(g.ctx, coordinator.Request{
			Group: group, Topic: topic, ClientID: "worker", MaxMessages: 1, Invisible: time.Hour, Wait: time.Second,
		})
		if err != nil || len(b.Messages) == 0 {
			return false
		}
		b.Confirm(g.ctx, 1)
		g.is("the dead letter", co.DeadLetter(g.ctx, group, topic, b.Messages[0].Handle), nil)
		return true
	})
	testkit.Eventually(g.t, "the dead letter in its queue", func() bool {
		queues := need(co.DeadLetterQueues(g.ctx, group))(g.t).GetQueues()
		return len(queues) > 0 && queues[0].GetWaiting() > 0
	})
}

func TestOffsetServiceShowsOnlyWhatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, true)
	g.install(g.Account("team", "Get Group:billing", "Get Group:payrol", "Get Topic:orders"))
	root, team := g.offsetAPI(g.root()), g.offsetAPI(rightstest.As("team"))
	order, secret := g.put(messageTo("orders")).GetMessageId(), g.put(messageTo("payroll")).GetMessageId()
	g.put(messageTo("payroll"))
	g.giveUpFirst("billing", "payroll")
	g.giveUpFirst("payroll", "orders")
	need(root.CommitOffset(g.ctx, &adminv1.CommitOffsetRequest{Group: "billing", Topic: "orders"}))(t)

	answers := func(api adminv1.OffsetServiceClient) []any {
		return []any{
			need(api.ListLag(g.ctx, &adminv1.ListLagRequest{View: adminv1.LagView_LAG_VIEW_QUEUE}))(t),
			need(api.ListConsumerOffsets(g.ctx, &adminv1.ListConsumerOffsetsRequest{}))(t),
			need(api.ListConsumerNotices(g.ctx, &adminv1.ListConsumerNoticesRequest{}))(t),
			need(api.ListMembers(g.ctx, &adminv1.ListMembersRequest{Group: "billing", IncludeReports: true}))(t),
			need(api.DescribeConsumerGroup(g.ctx, &adminv1.DescribeConsumerGroupRequest{Group: "billing"}))(t),
			errdefs.As(errorOf(api.DescribeConsumerGroup(g.ctx, &adminv1.DescribeConsumerGroupRequest{Group: "payrol"}))).Remedy,
		}
	}
	has := func(answer any, text string) bool { return strings.Contains(fmt.Sprint(answer), text) }
	all, own := answers(root), answers(team)
	for i := range all {
		if !has(all[i], "payroll") || has(own[i], "payroll") {
			t.Errorf("answer %d: root sees %v, and the team sees %v", i, all[i], own[i])
		}
	}
	if !has(all, secret) || has(own, secret) || !has(own, order) {
		t.Errorf("the ids of messages: root sees %v, and the team sees %v", all, own)
	}
	if lags := need(team.ListLag(g.ctx, &adminv1.ListLagRequest{}))(t).GetLags(); len(lags) != 1 || lags[0].GetLag() != 1 {
		t.Errorf("the team's totals are %v", lags)
	}
	g.is("another group's lag", errorOf(team.ListLag(g.ctx, &adminv1.ListLagRequest{Group: "payroll"})), rights.ErrDenied)
}

func TestOffsetServiceNamesTheSubjectOfAFinding(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, true)
	api := g.offsetAPI(g.root())
	g.put(messageTo("orders"))
	need(api.CommitOffset(g.ctx, &adminv1.CommitOffsetRequest{Group: "billing", Topic: "orders"}))(t)
	writeOnly := &config.Topic{Name: "orders", Perm: new(int32(2))}
	need(g.config(g.root()).Topics().Update(g.ctx, writeOnly, []string{"perm"}, false, config.Condition{}))(t)
	f := need(api.DescribeConsumerGroup(g.ctx, &adminv1.DescribeConsumerGroupRequest{Group: "billing"}))(t).GetFindings()
	if f[0].GetCode() != adminv1.GroupFinding_CODE_QUEUE_HIDDEN || f[0].GetTopic() != "orders" {
		t.Errorf("the findings are %v", f)
	}
}

func TestOffsetServiceValidatesAsItChanges(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, true)
	api := g.offsetAPI(g.root())
	g.put(messageTo("orders"))
	type reset = adminv1.ResetOffsetsRequest
	latest := &adminv1.ResetOffsetsRequest_Latest{Latest: true}
	for changes, dry := range []bool{true, false} {
		move := func(r *reset) error {
			r.Group, r.Topic, r.ValidateOnly = "moved", "orders", dry
			return errorOf(api.ResetOffsets(g.ctx, r))
		}
		commit := func(offset int64) error {
			return errorOf(api.CommitOffset(g.ctx,
				&adminv1.CommitOffsetRequest{Group: "billing", Topic: "orders", Offset: offset, ValidateOnly: dry}))
		}
		delay := func(level int32, offset *int64) error {
			return errorOf(api.ResetDelayOffset(g.ctx,
				&adminv1.ResetDelayOffsetRequest{Level: level, Offset: offset, ValidateOnly: dry}))
		}
		for want, errs := range map[string][]error{
			"":           {move(&reset{To: latest}), commit(1), delay(3, new(int64(0)))},
			"to":         {move(&reset{})},
			"queue_id":   {move(&reset{To: latest, QueueId: new(int32(0)), LiteTopic: "a"})},
			"lite_topic": {move(&reset{To: latest, LiteTopic: "a.b"})},
			"level":      {delay(0, new(int64(0)))},
			"offset":     {commit(-1), delay(3, nil), delay(3, new(int64(-1)))},
			"OFFSET_BEYOND_END": {
				move(&reset{To: &adminv1.ResetOffsetsRequest_Offset{Offset: 2}}), commit(2), delay(3, new(int64(1))),
			},
		} {
			for i, err := range errs {
				if e := errdefs.As(err); (err == nil) != (want == "") || e != nil && e.Field != want && e.Reason != want {
					t.Errorf("validate_only %v, case %d of %q: %v", dry, i, want, err)
				}
			}
		}
		offsets := need(api.ListConsumerOffsets(g.ctx, &adminv1.ListConsumerOffsetsRequest{Topic: "orders"}))(t)
		delays := need(api.ListDelayOffsets(g.ctx, &adminv1.ListDelayOffsetsRequest{}))(t)
		if len(offsets.GetOffsets()) != 2*changes || len(delays.GetOffsets()) != changes {
			t.Errorf("after validate_only %v there are %v and %v", dry, offsets, delays)
		}
	}
}
