package cli

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// messageAPIs creates an account. It returns the service at the proxy, which checks the account's rights itself, and
// the service in this process, for which the nodes check them.
func (s *stage) messageAPIs(account *config.Account) (atProxy, atNodes deadLetterAPI) {
	ctx, credentials := s.t.Context(), authz.Account(account.GetName(), teamSecret)
	s.must(s.groups[0].AddAccount(ctx, account, teamSecret))
	apiOver := func(conn adminapi.Conn) deadLetterAPI {
		return deadLetterAPI{adminAPI: &adminAPI{Conn: conn}, service: adminv1.NewMessageServiceClient(conn)}
	}
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Credentials: credentials, Timeout: time.Minute})
	s.must(err)
	conns := &grpcx.Conns{Dial: dialer.Dial}
	s.t.Cleanup(func() { conns.Close() })
	conn, err := conns.Get(s.groups[0].Nodes[0].ProxyAddr)
	s.must(err)
	atProxy = apiOver(adminapi.Conn{ClientConnInterface: conn})
	var c *admin.Cluster
	s.await("the account in all services", func() bool {
		if _, err = atProxy.count(ctx, ""); err == nil {
			c, err = admin.Open(ctx, []string{s.addr}, admin.Options{
				Credentials: credentials, Timeout: time.Minute, Patience: time.Minute,
			})
		}
		return err == nil
	})
	local, stop, err := adminapi.InProcess(c)
	s.must(err)
	s.t.Cleanup(func() { stop(); c.Close() })
	return atProxy, apiOver(local)
}

// messageRights compares what the proxy shows to restricted accounts with what the nodes show to them.
func messageRights(s *stage) {
	s.topic("orders")
	s.topic("salaries")
	order, salary := s.put(0, text("orders", "", "an order")), s.put(0, text("salaries", "", "of salaries"))
	delayed := text("salaries", "", "later salaries")
	delayed.Properties = map[string]string{"DELAY": "18"}
	s.put(0, delayed)
	s.kill(0, 1, "billing", "orders")
	s.kill(0, 1, "billing-old", "salaries")
	s.kill(0, 1, "payroll", "salaries")
	// The classic group shop_orders reads the topic in which the group shop gets its retries of orders.
	s.kill(0, 1, "shop", "orders")
	_, err := s.groups[0].Config.Offsets().Commit(s.t.Context(),
		&config.Offset{Group: "shop_orders", Topic: "%RETRY%shop_orders"}, false)
	s.must(err)

	denial := cluster.Grants("Sub Topic:salaries")
	denial[0].Deny = true
	root, _ := s.messageAPIs(&config.Account{Name: "all", Rules: cluster.Grants("All *")})
	var stored []*adminv1.Message
	for _, id := range []string{order, salary} {
		s.await("the key index", func() bool {
			resp, err := root.service.FindMessages(s.t.Context(), &adminv1.FindMessagesRequest{MessageId: id})
			stored = append(stored, resp.GetMessages()...)
			return err == nil
		})
	}
	for name, tc := range map[string]struct {
		rules []*config.Rule
		sees  string
	}{
		"owner":   {cluster.Grants("All Group:billing*", "Sub Topic:orders"), "on which the account has no right"},
		"viewer":  {cluster.Grants("Get Group:billing", "Get Topic:orders"), "an order"},
		"member":  {cluster.Grants("Sub Group:billing", "Sub Topic:orders"), "an order"},
		"shop":    {cluster.Grants("All Group:shop", "Sub Topic:orders"), "another group reads"},
		"watcher": {cluster.Grants("Get Cluster:*"), "payroll"},
		"wide":    {append(cluster.Grants("Get Cluster:*", "Sub,Get Topic:*", "All Group:*"), denial...), "DEAD_LETTER"},
	} {
		atProxy, atNodes := s.messageAPIs(&config.Account{Name: name, Rules: tc.rules})
		got, want := s.messageAnswers(atProxy, stored), s.messageAnswers(atNodes, stored)
		for call := range want {
			if got[call] != want[call] {
				s.t.Errorf("%s, %s: the proxy answers %s, and the nodes %s", name, call, got[call], want[call])
			}
		}
		if all := fmt.Sprint(got); !strings.Contains(all, tc.sees) || strings.Contains(all, "of salaries") {
			s.t.Errorf("%s should see %q and no salary: %s", name, tc.sees, all)
		}
	}
}

// messageAnswers tries each way to some messages, and returns the answers by call.
func (s *stage) messageAnswers(api deadLetterAPI, stored []*adminv1.Message) map[string]string {
	ctx, answers := s.t.Context(), map[string]string{}
	note := func(call string, answer any, err error) {
		answers[call] = fmt.Sprint(answer, errdefs.ReasonOf(err), otherTeam.FindString(fmt.Sprint(err)))
	}
	searches := []*adminv1.FindMessagesRequest{{Topic: "SCHEDULE_TOPIC_XXXX"}}
	for _, m := range stored {
		topic, id := m.GetPosition().GetTopic(), m.GetMessageId()
		searches = append(searches, []*adminv1.FindMessagesRequest{
			{Topic: topic, MessageId: id}, {MessageId: id}, {MessageId: m.GetOffsetMessageId()},
		}...)
		if topic == "orders" {
			searches = append(searches, &adminv1.FindMessagesRequest{Topic: topic})
		}
		d, err := api.withWholeBody(ctx,
			&adminv1.DeadLetter{Message: &adminv1.Message{Position: m.GetPosition(), MessageId: id, BodySize: 1}})
		note("body in "+topic, d, err)
	}
	for _, req := range searches {
		resp, err := api.service.FindMessages(ctx, req)
		if req.GetMessageId() == "" && errdefs.ClassOf(err) == errdefs.PermissionDenied {
			err = nil // The nodes hide the queues of a topic without any right, whereas the proxy refuses at once.
		}
		note(req.String(), resp.GetMessages(), err)
	}
	resp, err := api.service.FindMessages(ctx,
		&adminv1.FindMessagesRequest{Topic: "orders", MessageId: stored[0].GetMessageId(), IncludeOutcomes: true})
	note("outcomes", nil, err)
	for _, m := range resp.GetMessages() {
		note("outcomes", m.GetOutcomes()[0], err)
	}
	counts, err := api.count(ctx, "")
	note("count", counts, err)
	for _, group := range []string{"billing", "billing-old", "payroll", "shop"} {
		for _, ids := range [][]string{nil, {stored[0].GetMessageId(), stored[len(stored)-1].GetMessageId()}} {
			q := admin.DeadLetterQuery{Group: group, IDs: ids}
			letters, _, err := api.newest(ctx, q, 10)
			note(fmt.Sprint("list ", group, ids), letters, err)
		}
		result, _, err := api.resend(ctx, admin.DeadLetterQuery{Group: group}, admin.ResendOptions{DryRun: true})
		note("resend "+group, result, err)
	}
	return answers
}

// largeBodies checks the size of pages, whole bodies, and the receive quota.
func largeBodies(s *stage) {
	ctx, rules := s.t.Context(), cluster.Grants("Get Group:films", "Sub Topic:films")
	s.topic("films")
	var bodies []string
	for _, size := range []int{4 << 20, 16, 2 << 20, 3 << 16} {
		bodies = append(bodies, strings.Repeat(rand.Text()[:16], size/16))
		s.put(0, text("films", "", bodies[len(bodies)-1]))
	}
	s.kill(0, len(bodies), "films", "films")
	api, _ := s.messageAPIs(&config.Account{Name: "cinema", Rules: rules})
	var found []*adminv1.Message
	for req, more := (&adminv1.FindMessagesRequest{Topic: "films"}), true; more; more = req.GetPageToken() != "" {
		resp, err := api.service.FindMessages(ctx, req)
		if s.must(err); proto.Size(resp) > 4<<20 {
			s.t.Errorf("a page has %d bytes", proto.Size(resp))
		}
		found, req.PageToken = append(found, resp.GetMessages()...), resp.GetNextPageToken()
	}
	letters, _, err := api.newest(ctx, admin.DeadLetterQuery{Group: "films"}, 10)
	s.must(err)
	slices.Reverse(bodies)
	same := func(d admin.DeadLetter, body string) bool { return string(d.GetMessage().GetBody()) == body }
	if len(found) != len(bodies) || !slices.EqualFunc(letters, bodies, same) {
		s.t.Fatalf("found %d messages and %d dead letters, or other bodies", len(found), len(letters))
	}

	// The first read takes the burst and half a second more, for which the second read waits.
	api, _ = s.messageAPIs(&config.Account{Name: "slow", Rules: rules, Quota: &configsyncv1.Quota{ReceiveBytes: 2 << 16}})
	began := time.Now()
	for range 2 {
		_, err := api.service.FindMessages(ctx,
			&adminv1.FindMessagesRequest{Topic: "films", MessageId: found[0].GetMessageId()})
		s.must(err)
	}
	if took := time.Since(began); took < 400*time.Millisecond {
		s.t.Errorf("the second read did not wait for the quota: both took %v", took)
	}
}
