package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/consumer"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

const (
	commit   = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	rollback = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK
)

func TestRightsOfEveryMethod(t *testing.T) {
	t.Parallel()
	for form, target := range map[string]string{"separate": "", "broker": "dns:///", "broker_in_memory": ""} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			g := startGuarded(t, form != "separate")
			table := g.table()
			g.install(table.Accounts()...)
			n := table.Run(t, form+": proxy", g.dial(target+g.proxy, nil)) + table.Run(t, form+": config sync", g.dial(target+g.sync, nil)) +
				table.Run(t, form+": storage", g.dial(target+g.storage, nil))
			if all := len(slices.DeleteFunc(rightstest.Methods(), ofLedger)); n < all {
				t.Errorf("%d rows for %d methods", n, all)
			}
		})
	}
}

// table stores what the handlers' checks need, and describes them.
func (g *guarded) table() *rightstest.Table {
	stored, half := g.put(messageTo("orders")), g.put(client.AsHalf(messageTo("orders"), "producers"))
	offset := &config.Offset{Group: "shop", Topic: "orders"}
	tables := g.config(g.root())
	need(tables.Groups().Create(g.ctx, &config.Group{Name: "shop"}, nil))(g.t)
	need(tables.Offsets().CommitBatch(g.ctx, []*config.Offset{offset}, true))(g.t)
	handle := (&receipt.Receipt{Group: "shop", Topic: "orders"}).Handle(1)
	on := func(kind rights.Kind, anyOf rights.Action) []authz.Need {
		return []authz.Need{{Kind: kind, AnyOf: anyOf}}
	}
	pub, seeTopic, seeGroup := on(rights.TopicKind, rights.Pub), on(rights.TopicKind, authz.See), on(rights.GroupKind, authz.See)
	sub, ms := append(on(rights.GroupKind, rights.Sub), on(rights.TopicKind, rights.Sub)...), []*client.Message{messageTo("orders")}
	return &rightstest.Table{
		Cluster: g.Cluster,
		Names:   map[rights.Kind]string{rights.TopicKind: "orders", rights.GroupKind: "shop", rights.ClusterKind: "DefaultCluster"},
		Cases: map[string]rightstest.Case{
			"MessageService.Put":       {Needs: pub, Request: &storagev1.PutRequest{Message: ms[0]}},
			"MessageService.PutBatch":  {Needs: pub, Request: &storagev1.PutBatchRequest{Messages: ms}},
			"MessageService.PutStream": {Needs: pub, Request: &storagev1.PutStreamRequest{Sequence: 1, Messages: ms}},
			"MessageService.GetByOffset": {
				Needs: on(rights.TopicKind, rights.Sub|rights.Get), Request: &storagev1.GetByOffsetRequest{Offset: stored.GetOffset()},
			},
			"MessageService.GetHeads": {
				Needs: seeTopic, Request: &storagev1.GetHeadsRequest{Positions: []*client.Position{{Topic: "orders"}}},
				Lists: "store_timestamp",
			},
			"MessageService.ListQueues":     {Needs: seeTopic, Request: &storagev1.ListQueuesRequest{}, Lists: "orders"},
			"MessageService.FollowQueues":   {Needs: seeTopic, Request: &storagev1.FollowQueuesRequest{}, Lists: "orders"},
			"MessageService.WatchQueues":    {Needs: seeTopic, Request: &storagev1.WatchQueuesRequest{}, Lists: "orders"},
			"MessageService.ListTopicSizes": {Needs: seeTopic, Request: &storagev1.ListTopicSizesRequest{}, Lists: "orders"},
			"UsageRelayService.GetUsage": {
				Needs:   on(rights.ClusterKind, rights.Get),
				Request: &clusterv1.GetUsageRequest{Query: &clusterv1.UsageQuery{Account: "another"}},
			},
			"DeliveryService.EndTransaction": {Needs: pub, Request: &storagev1.EndTransactionRequest{
				TransactionId: half.GetTransactionId(), ProducerGroup: "producers", Outcome: rollback,
			}},
			"DeliveryService.CheckTransactions": {Needs: pub, Request: &storagev1.CheckTransactionsRequest{ProducerGroup: "p"}, Later: true},
			"StorageAdminService.Demote":        {Last: true},
			"TopicService.ListTopics":           {Needs: seeTopic, Request: &configsyncv1.ListTopicsRequest{}, Lists: "orders"},
			"TopicService.DeleteTopic":          {Name: "spare"},
			"SubscriptionGroupService.ListSubscriptionGroups": {
				Needs: seeGroup, Request: &configsyncv1.ListSubscriptionGroupsRequest{}, Lists: "shop",
			},
			"SubscriptionGroupService.DeleteSubscriptionGroup": {Name: "spare"},
			"OffsetService.RemoveOffsets":                      {Name: "spare"},
			"OffsetService.CommitStream":                       {Needs: sub, Request: &configsyncv1.CommitStreamRequest{Sequence: 1, Offsets: []*config.Offset{offset}}},
			"OffsetService.ListLag":                            {Needs: slices.Concat(seeGroup, seeTopic), Request: &configsyncv1.ListLagRequest{}, Lists: "shop"},
			"CoordinatorService.Skip":                          {Needs: sub, Request: &configsyncv1.SkipRequest{Handle: handle}},
			"CoordinatorService.Settle": {Needs: sub, Request: &configsyncv1.SettleRequest{
				Settlements: []*configsyncv1.Settlement{{Handle: handle, Outcome: configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED}},
			}},
			"CoordinatorService.PrepareCopy": {Needs: sub, Request: &configsyncv1.PrepareCopyRequest{Handle: handle}},
			"CoordinatorService.ListGroupActivity": {
				Needs: seeGroup, Request: &configsyncv1.ListGroupActivityRequest{}, Lists: "shop",
			},
			"CoordinatorService.ListDeadLetterQueues": {
				Needs: seeGroup, Request: &configsyncv1.ListDeadLetterQueuesRequest{Group: "shop"},
			},
		},
	}
}

func TestRightsHideNames(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		g.install(g.Account("app", "Sub Topic:orders", "Pub Topic:zones", "Update Topic:new*"), g.Account("operator", "Get Cluster:*"))
		var secret *client.Result
		for _, topic := range []string{"alarms", "orders", "zones", "zz", "payroll"} {
			secret = g.put(messageTo(topic))
		}
		messages := storagev1.NewMessageServiceClient(g.dial(g.storage, rightstest.As("app")))
		topics := configsyncv1.NewTopicServiceClient(g.dial(g.sync, rightstest.As("app")))
		// Pages of one: their tokens name the last entry, and there is none behind the last one that is visible.
		queues := need(messages.ListQueues(g.ctx, &storagev1.ListQueuesRequest{PageSize: 1}))(t)
		more := need(messages.ListQueues(g.ctx, &storagev1.ListQueuesRequest{PageSize: 1, PageToken: queues.GetNextPageToken()}))(t)
		if queues.GetQueues()[0].GetTopic() != "orders" || more.GetQueues()[0].GetTopic() != "zones" || more.GetNextPageToken() != "" {
			t.Errorf("queues: %v, then %v", queues, more)
		}
		first := need(topics.ListTopics(g.ctx, &configsyncv1.ListTopicsRequest{PageSize: 1}))(t)
		next := need(topics.ListTopics(g.ctx, &configsyncv1.ListTopicsRequest{PageSize: 1, PageToken: first.GetNextPageToken()}))(t)
		if first.GetTopics()[0].GetName() != "orders" || next.GetTopics()[0].GetName() != "zones" || next.GetNextPageToken() != "" {
			t.Errorf("topics: %v, then %v", first, next)
		}
		shared := need(topics.GetTopic(g.ctx, &configsyncv1.GetTopicRequest{
			Name: "orders", FurtherNames: []string{"payroll", "missing", "zones"},
		}))(t).GetFurther()
		if len(shared) != 3 || proto.Size(shared[0])+proto.Size(shared[1]) > 0 || shared[2].GetTopic().GetName() != "zones" {
			t.Errorf("further topics: %v", shared)
		}
		active := need(messages.ListQueues(g.ctx, &storagev1.ListQueuesRequest{Topic: "zones", WithActivity: true}))(t)
		if active.GetStoredInLastMinute() != nil || active.GetQueues()[0].GetLastStoreTimestamp() != 0 {
			t.Errorf("without Get on the cluster: %v", active)
		}
		if all := need(g.client(rightstest.As("operator")).Reader().Queues(g.ctx, ""))(t); len(all) != 5 {
			t.Errorf("with Get on the cluster: %v", all)
		}
		for what, call := range map[string]func(topic string) error{
			"put": func(topic string) error {
				return errorOf(messages.Put(g.ctx, &storagev1.PutRequest{Message: messageTo(topic)}))
			},
			"shared put": func(topic string) error {
				s := need(messages.PutStream(g.ctx))(t)
				_ = s.Send(&storagev1.PutStreamRequest{Sequence: 1, Shared: true, Messages: []*client.Message{messageTo(topic)}})
				_, _ = s.CloseSend(), errorOf(s.Recv())
				return errors.New(need(s.Recv())(t).GetResults()[0].GetReason())
			},
			"get": func(topic string) error { return errorOf(messages.Get(g.ctx, &client.GetRequest{Topic: topic})) },
			"queues": func(topic string) error {
				return errorOf(messages.ListQueues(g.ctx, &storagev1.ListQueuesRequest{Topic: topic}))
			},
			"topic": func(topic string) error {
				return errorOf(topics.GetTopic(g.ctx, &configsyncv1.GetTopicRequest{Name: topic}))
			},
			"create": func(topic string) error {
				return errorOf(topics.CreateTopic(g.ctx, &configsyncv1.CreateTopicRequest{Topic: &config.Topic{Name: topic}}))
			},
			"delete": func(topic string) error {
				return errorOf(topics.DeleteTopic(g.ctx, &configsyncv1.DeleteTopicRequest{Name: topic}))
			},
		} {
			exists, missing := fmt.Sprint(call("payroll")), fmt.Sprint(call("missing"))
			if strings.ReplaceAll(exists, "payroll", "missing") != missing || !strings.Contains(missing, "access is denied") {
				t.Errorf("%s: %s\nbut %s", what, exists, missing)
			}
		}
		_, err := messages.GetByOffset(g.ctx, &storagev1.GetByOffsetRequest{Offset: secret.GetOffset()})
		g.is("by offset", err, rights.ErrDenied)
		if strings.Contains(fmt.Sprint(err), "payroll") {
			t.Errorf("the denial names the topic: %v", err)
		}
		_, err = topics.UpdateTopic(g.ctx, &configsyncv1.UpdateTopicRequest{Topic: &config.Topic{Name: "new"}, AllowMissing: true})
		g.is("an update that creates", err, rights.ErrDenied)
	})
}

func TestRightsLeastGrantsOfGoClients(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		g.install(g.Account("producer", "Pub Topic:orders", "Pub Topic:new*"), g.Account("creator", "Pub,Create Topic:new*"),
			g.Account("app", "Sub Topic:orders", "Sub Group:shop*"))
		p := g.producer(rightstest.As("producer"))
		need(p.Put(g.ctx, messageTo("orders")))(t)
		g.is("a stream", p.Stream(g.ctx, func(s *client.Sender) error {
			return errorOf(s.Send(g.ctx, messageTo("orders"), func(o client.Outcome) {
				if o.Result.GetStatus() != client.StatusOK {
					t.Errorf("the outcome: %+v", o)
				}
			}))
		}), nil)
		_, err := p.Put(g.ctx, messageTo("new"))
		if !strings.Contains(fmt.Sprint(err), "grant producer --action Create --resource Topic:new") {
			t.Errorf("a new topic: %v", err)
		}
		need(g.producer(rightstest.As("creator")).Put(g.ctx, messageTo("new")))(t)
		need(g.config(g.root()).Topics().Create(g.ctx, &config.Topic{Name: "newer", ReadQueues: 1, WriteQueues: 1}, nil))(t)
		need(p.Put(g.ctx, messageTo("newer")))(t)
		light := messageTo("orders")
		light.Properties = map[string]string{record.PropertyInnerMultiDispatch: "%LMQ%other"}
		g.is("another's light queue", errorOf(p.Put(g.ctx, light)), rights.ErrDenied)

		as, complain := rightstest.As("app"), func(err error, _ time.Duration) { g.is("a retry", denialIn(err), nil) }
		ctx, stop := context.WithCancel(g.ctx)
		defer stop()
		alone := need(consumer.New(g.client(as).Reader(), g.config(as).Offsets(), consumer.Options{
			Group: "shop-alone", Topic: "orders", OnRetry: complain, CommitInterval: 10 * time.Millisecond,
			Each: func(context.Context, *consumer.Message) error { return nil },
		}))(t)
		shared := need(consumer.NewShared(g.coordinator(as), consumer.SharedOptions{
			Group: "shop", Topic: "orders", From: consumer.First, MaxAttempts: 2, OnRetry: complain,
			RetryDelay: func(int32) time.Duration { return time.Millisecond },
			Each:       func(context.Context, *consumer.Message) error { return errors.New("it fails") },
		}))(t)
		var running sync.WaitGroup
		running.Go(func() { g.is("the consumer", alone.Run(ctx), nil) })
		running.Go(func() { g.is("the member", denialIn(shared.Run(ctx)), nil) })
		reader, offsets := g.client(g.root()).Reader(), g.config(g.root()).Offsets()
		testkit.Eventually(t, "two dead letters, and the consumer's offset", func() bool {
			dead, _ := reader.Get(g.ctx, &client.GetRequest{Topic: "%DLQ%shop"})
			held, _ := offsets.Query(g.ctx, "shop-alone", "orders")
			return len(dead.GetMessages()) == 2 && len(held) == 1 && held[0].GetOffset() == 2
		})
		stop()
		running.Wait()
		g.is("reading dead letters", errorOf(g.client(as).Reader().Get(g.ctx, &client.GetRequest{Topic: "%DLQ%shop"})), rights.ErrDenied)
	})
}

func denialIn(err error) error {
	if strings.Contains(fmt.Sprint(err), rights.ErrDenied.Msg) {
		return err
	}
	return nil
}

// A client that tried again would end with its deadline, or with another error.
func TestRightsClientsReturnDenialsAtOnce(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		g.install(g.Account("app"))
		for as, want := range map[grpcx.Credentials]error{
			nil: rights.ErrNoCredentials, authz.Account("app", "wrong"): rights.ErrBadCredentials, rightstest.As("app"): rights.ErrDenied,
		} {
			o := g.options(as)
			o.Config.OnRetry = func(err error, _ time.Duration) { t.Errorf("it tries again after %v", err) }
			tables, c := closing(t, need(config.Dial(o.Config))(t)), g.client(as)
			p := c.Producer(client.ProducerOptions{OnRetry: o.Config.OnRetry})
			g.is("put", errorOf(p.Put(g.ctx, messageTo("orders"))), want)
			g.is("tail", c.Reader().Tail(g.ctx, client.TailOptions{Topic: "orders", OnRetry: o.Config.OnRetry}, nil), want)
			g.is("create", errorOf(tables.Topics().Create(g.ctx, &config.Topic{Name: "t"}, nil)), want)
			g.is("query", errorOf(tables.Offsets().Query(g.ctx, "shop", "orders")), want)
			g.is("member", need(consumer.NewShared(g.coordinator(as), consumer.SharedOptions{
				Group: "shop", Topic: "orders", OnRetry: o.Config.OnRetry, Each: func(context.Context, *consumer.Message) error { return nil },
			}))(t).Run(g.ctx), want)
			if errdefs.ClassOf(want) == errdefs.Unauthenticated {
				o.Storage.WaitReady = true
				g.is("dial", errorOf(client.Dial(g.ctx, o.Storage)), want)
				g.is("stream", p.Stream(g.ctx, func(s *client.Sender) error { return errorOf(s.Send(g.ctx, messageTo("orders"), nil)) }), want)
			}
		}
		g.is("the test's time", g.ctx.Err(), nil)
	})
}

func TestRightsHandlesProveNothing(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		g.install(g.Account("app", "Sub Group:shop", "Sub,Pub Topic:payroll"),
			g.Account("no-group", "Sub Group:other", "Sub Topic:payroll"), g.Account("no-topic", "Sub Group:shop", "Sub,Pub Topic:orders"))
		g.put(messageTo("payroll"))
		own, p := g.coordinator(rightstest.As("app")), g.producer(rightstest.As("app"))
		batch := need(own.Receive(g.ctx, coordinator.Request{
			Group: "shop", Topic: "payroll", Start: coordinator.StartEarliest, Wait: time.Minute, Invisible: time.Hour,
		}))(t)
		batch.Confirm(g.ctx, 1)
		handle := batch.Messages[0].Handle
		timed := need(p.Put(g.ctx, client.WithDeliveryTime(messageTo("payroll"), time.Now().Add(time.Hour))))(t)
		half := need(p.PutHalf(g.ctx, "producers", messageTo("payroll")))(t)
		for _, name := range []string{"no-group", "no-topic"} {
			c, other := g.coordinator(rightstest.As(name)), g.producer(rightstest.As(name))
			g.is(name+": ack", c.Ack(g.ctx, "shop", "payroll", handle)[0], rights.ErrDenied)
			g.is(name+": postpone", c.ChangeInvisible(g.ctx, "shop", "payroll", handle, 0), rights.ErrDenied)
			g.is(name+": dead letter", c.DeadLetter(g.ctx, "shop", "payroll", handle), rights.ErrDenied)
			g.is(name+": recall", errorOf(other.Recall(g.ctx, "payroll", timed.GetRecallHandle())), rights.ErrDenied)
			g.is(name+": roll back", other.EndTransaction(g.ctx, "producers", half.GetTransactionId(), rollback), rights.ErrDenied)
			g.is(name+": by offset", other.End(g.ctx, &client.Ending{
				Offset: new(half.GetOffset()), MessageId: half.GetMessageId(), ProducerGroup: "producers", Outcome: rollback,
			}), rights.ErrDenied)
		}
		other := g.producer(rightstest.As("no-topic"))
		if _, err := other.Recall(g.ctx, "orders", timed.GetRecallHandle()); errdefs.ReasonOf(err) != "MESSAGE_NOT_FOUND" {
			t.Errorf("a recall under a topic of its own: %v", err)
		}

		// Both transactions are checked in each round. The first is older, so it would be among the checks.
		need(other.PutHalf(g.ctx, "producers", messageTo("orders")))(t)
		checks := need(storagev1.NewDeliveryServiceClient(g.dial(g.storage, rightstest.As("no-topic"))).CheckTransactions(g.ctx,
			&storagev1.CheckTransactionsRequest{ProducerGroup: "producers"}))(t)
		for i := range 3 {
			if check := need(checks.Recv())(t); i > 0 && check.GetMessage().GetMessage().GetTopic() != "orders" {
				t.Errorf("the check of another's topic: %v", check)
			}
		}

		if d := need(own.Describe(g.ctx, "shop"))(t); d.GetQueues()[0].GetInFlight() != 1 {
			t.Errorf("the message is not in flight any more: %v", d)
		}
		g.is("the owner's ack", own.Ack(g.ctx, "shop", "payroll", handle)[0], nil)
		g.is("the owner's recall", errorOf(p.Recall(g.ctx, "payroll", timed.GetRecallHandle())), nil)
		g.is("the owner's commit", p.EndTransaction(g.ctx, "producers", half.GetTransactionId(), commit), nil)
	})
}

func TestRightsRevocationEndsWaitingCalls(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		g.install(g.Account("app", "Sub Group:shop", "Sub Topic:orders"))
		g.put(messageTo("orders"))
		as, ended := rightstest.As("app"), make(chan error, 2)
		tail := need(storagev1.NewMessageServiceClient(g.dial(g.storage, as)).GetStream(g.ctx, &storagev1.GetStreamRequest{Topic: "orders"}))(t)
		need(tail.Recv())(t)
		go func() { ended <- errorOf(tail.Recv()) }()
		member, watcher := g.coordinator(as), g.coordinator(g.root())
		go func() {
			ended <- errorOf(member.Receive(g.ctx, coordinator.Request{
				Group: "shop", Topic: "orders", ClientID: "a", Start: coordinator.StartLatest, Wait: time.Minute,
			}))
		}()
		testkit.Eventually(t, "the waiting member", func() bool {
			return need(watcher.Describe(g.ctx, "shop"))(t).GetMemberCount() == 1
		})
		began := time.Now()
		g.install(g.Account("app", "Sub Group:shop"))
		g.is("one call", <-ended, rights.ErrDenied)
		g.is("the other", <-ended, rights.ErrDenied)
		t.Logf("a tail and a lease ended %v after the change was sent", time.Since(began).Round(time.Millisecond))
	})
}

func TestRightsQuotas(t *testing.T) {
	inBothForms(t, func(t *testing.T, g *guarded) {
		limited := func(name string, q rights.Quota) rights.Account {
			a := g.Account(name, "Pub,Sub Topic:orders")
			a.Quota = q
			return a
		}
		g.install(limited("calls", rights.Quota{SendBytes: 10}), limited("stream", rights.Quota{SendMessages: 200}),
			limited("reader", rights.Quota{ReceiveBytes: 1000}))
		large := &client.Message{Topic: "orders", Body: make([]byte, 1000)}
		p := g.producer(rightstest.As("calls"))
		need(p.Put(g.ctx, large))(t)
		g.is("a put in debt for a minute", errorOf(p.Put(g.ctx, large)), authz.ErrQuota)

		began, stored := time.Now(), 0
		g.is("the stream", g.producer(rightstest.As("stream")).Stream(g.ctx, func(s *client.Sender) (err error) {
			for i := 0; i < 320 && err == nil; i++ {
				_, err = s.Send(g.ctx, messageTo("orders"), func(o client.Outcome) {
					if o.Result.GetStatus() == client.StatusOK {
						stored++
					}
				})
			}
			return err
		}), nil)
		if took := time.Since(began); stored != 320 || took < 500*time.Millisecond { // a burst of 200, and 20 that overdraw
			t.Errorf("%d messages in %v", stored, took)
		}

		g.put(messageTo("orders"))
		got := need(g.client(rightstest.As("reader")).Reader().Get(g.ctx, &client.GetRequest{Topic: "orders", QueueOffset: 1, MaxMessages: 300}))(t)
		if n := len(got.GetMessages()); n == 0 || n > 10 {
			t.Errorf("%d messages for 1,000 bytes", n)
		}
	})
}

func TestRightsSectionReachesAllParts(t *testing.T) {
	t.Parallel()
	key := "rights.keyFile=" + rightstest.New(t).KeyFile
	load(t, "", "", "rights.mode=audit", key, "proxy.rights.mode=enforce").
		has(t, "storage.rights.mode=audit", "configsync.rights.mode=audit", "proxy.rights.mode=enforce")
	load(t, "", "", "proxy.rights.mode=enforce", key).refuses(t, "rights.mode", "protected in storage")
	load(t, "", "", "storage.ha.legacySlaves=true").refuses(t, "storage.ha.legacyPeers", "read the log")
	load(t, "", "", "configsync.remoting.listen=127.0.0.1:10931").
		refuses(t, "configsync.remoting.legacyPeers", "fetch the tables")
}

func ofLedger(m protoreflect.MethodDescriptor) bool {
	return m.ParentFile().Package() == "tandem.ledger.v1"
}
