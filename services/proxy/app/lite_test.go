package app

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
)

const (
	partialAdd    = v2.LiteSubscriptionAction_PARTIAL_ADD
	partialRemove = v2.LiteSubscriptionAction_PARTIAL_REMOVE
	completeAdd   = v2.LiteSubscriptionAction_COMPLETE_ADD
)

// bindGroup creates the rig's group as an ordered lite group of its topic, with further attributes.
func (r *rig) bindGroup(attributes ...string) {
	g := &config.Group{Name: r.name.GetName(), ConsumeMessageOrderly: true}
	g.Attributes = map[string]string{rocketmq.AttributeLiteParent: r.name.GetName()}
	for pair := range slices.Chunk(attributes, 2) {
		g.Attributes[pair[0]] = pair[1]
	}
	_, err := r.broker.Config.Groups().Create(r.ctx(), g, nil)
	r.must(err)
}

// sendLite sends messages whose bodies begin with the one letter of their lite topic.
func (r *rig) sendLite(bodies ...string) {
	for _, body := range bodies {
		r.send(r.message(body, &props{MessageType: v2.MessageType_LITE, LiteTopic: new(body[:1])}))
	}
}

func (r *rig) syncLite(ctx context.Context, action v2.LiteSubscriptionAction, names ...string) (answer, error) {
	return r.SyncLiteSubscription(ctx,
		&v2.SyncLiteSubscriptionRequest{Action: action, Topic: r.name, Group: r.name, LiteTopicSet: names})
}

// takeLite receives the messages with these bodies, and no others. The bodies of each lite topic are in order.
func (r *rig) takeLite(ctx context.Context, acknowledge bool, want ...string) (all []*v2.Message) {
	r.t.Helper()
	var bodies []string
	for len(bodies) < len(want) {
		got, err := r.receiveWith(ctx, &request{AutoRenew: true})
		r.expect(v2.Code_OK)(got, err)
		for _, m := range got.messages {
			all, bodies = append(all, m), append(bodies, string(m.GetBody()))
			liteTopic := m.GetSystemProperties().GetLiteTopic()
			if m.GetTopic().GetName() != r.name.GetName() || liteTopic != string(m.GetBody()[:1]) {
				r.t.Errorf("the message is %v", m)
			}
			if acknowledge {
				r.expect(v2.Code_OK)(r.ack(handleOf(m)))
			}
		}
	}
	slices.SortStableFunc(bodies, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	if !slices.Equal(bodies, want) {
		r.t.Fatalf("received %q, want %q", bodies, want)
	}
	return all
}

func (r *rig) liteSettings() *v2.Settings {
	settings := r.consumerSettings()
	settings.ClientType = new(v2.ClientType_LITE_PUSH_CONSUMER)
	return settings
}

func TestALiteConsumerGetsItsLiteTopics(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	r.bindGroup(rocketmq.AttributeLiteQuota, "2")
	_, settings, err := greet(r.ctx(), r, r.liteSettings())
	if sub := settings.GetSubscription(); err != nil || sub.GetLiteSubscriptionQuota() != 2 ||
		sub.GetMaxLiteTopicSize() != rocketmq.MaxLiteTopic || !sub.GetFifo() {
		t.Fatalf("the settings are %v, %v", settings, err)
	}
	assigned, err := r.QueryAssignment(r.ctx(),
		&v2.QueryAssignmentRequest{Topic: r.name, Group: r.name, Endpoints: endpoints})
	if all := assigned.GetAssignments(); err != nil || len(all) != 1 || all[0].GetMessageQueue().GetId() != -1 {
		t.Fatalf("the assignment is %v, %v", assigned, err)
	}
	r.sendLite("x0", "a0", "a1")
	r.expectNothing()
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a"))
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), completeAdd)) // the list of the start, which the subscription has overtaken
	r.takeLite(r.ctx(), true, "a0", "a1")

	r.expect(v2.Code_OK)(r.SyncLiteSubscription(r.ctx(), &v2.SyncLiteSubscriptionRequest{
		Topic: r.name, Group: r.name, LiteTopicSet: []string{"a"},
		OffsetOption: &v2.OffsetOption{OffsetType: &v2.OffsetOption_TailN{TailN: 1}},
	}))
	r.expect(v2.Code_OK)(r.ChangeInvisibleDuration(r.ctx(), &v2.ChangeInvisibleDurationRequest{
		Group: r.name, Topic: r.name, ReceiptHandle: handleOf(r.takeLite(r.ctx(), false, "a1")[0]),
		InvisibleDuration: durationpb.New(time.Millisecond), Suspend: new(true),
	}))
	again := r.takeLite(r.ctx(), false, "a1")[0]
	if sys := again.GetSystemProperties(); sys.GetDeliveryAttempt() != 1 || sys.GetQueueOffset() != 1 {
		t.Errorf("after a suspension: %v", sys)
	}
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(again)))
	dead := &v2.Resource{Name: rocketmq.DeadLetterPrefix + r.name.GetName()}
	letter := r.take(1, &request{Group: &v2.Resource{Name: "reads-dead"}, MessageQueue: &v2.MessageQueue{Topic: dead}})[0]
	sys := letter.GetSystemProperties()
	if sys.GetLiteTopic() != "a" || sys.GetDeadLetterQueue().GetTopic() != r.name.GetName() {
		t.Errorf("the dead letter is %v", letter)
	}

	r.expect(v2.Code_ILLEGAL_LITE_TOPIC)(r.syncLite(r.ctx(), partialAdd, "a.b"))
	r.expect(v2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED)(r.syncLite(r.ctx(), partialAdd, "x", "y"))
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialRemove, "a"))
	r.sendLite("a2")
	r.expectNothing()
	r.take(4, &request{Group: &v2.Resource{Name: r.name.GetName() + "-ordinary"}})
}

func TestALiteConsumerLearnsWhenAnotherTakesItsLiteTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	r.bindGroup(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
	stream, _, err := greet(r.ctx(), r, r.liteSettings())
	r.must(err)
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a"))
	other := r.twin()
	other.expect(v2.Code_OK)(other.syncLite(other.as("later"), partialAdd, "a"))
	r.sendLite("a0")
	if command, err := stream.Recv(); command.GetNotifyUnsubscribeLiteCommand().GetLiteTopic() != "a" {
		t.Errorf("the earlier subscriber gets %v, %v", command, err)
	}
	r.expect(v2.Code_MESSAGE_NOT_FOUND)(r.receive(&request{AutoRenew: true}))
	other.takeLite(other.as("later"), true, "a0")

	stream, _, err = greet(r.ctx(), other, r.liteSettings()) // The first proxy may have crashed with the notice.
	r.must(err)
	if command, err := stream.Recv(); command.GetNotifyUnsubscribeLiteCommand().GetLiteTopic() != "a" {
		t.Errorf("its next stream gets %v, %v", command, err)
	}
}

func TestAProxyDoesNotRepeatALiteTopicThatWasGivenUpAtAnotherOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	r.bindGroup()
	other := r.twin()
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a", "b"))
	other.expect(v2.Code_OK)(other.syncLite(other.ctx(), partialRemove, "a"))
	r.sendLite("a0", "b0")
	r.takeLite(r.ctx(), true, "b0")
	r.expectNothing()
}

func TestALiteConsumerOfAnotherGroupDoesNotStart(t *testing.T) {
	t.Parallel()
	for _, code := range []v2.Code{v2.Code_ILLEGAL_CONSUMER_GROUP, v2.Code_ILLEGAL_TOPIC} {
		r := newRig(t, "NORMAL")
		if code == v2.Code_ILLEGAL_TOPIC {
			r.bindGroup(rocketmq.AttributeLiteParent, "another")
		}
		r.send(r.message("of another session", nil))
		r.expect(code)(r.syncLite(r.ctx(), partialAdd, "a"))
		stream, settings, err := greet(r.ctx(), r, r.liteSettings())
		if r.must(err); settings != nil {
			t.Fatalf("it gets the settings %v", settings)
		}
		if _, err := stream.Recv(); err == nil || !strings.Contains(err.Error(), "bind") {
			t.Errorf("the stream ends with %v", err)
		}
		r.expect(code)(r.queryRoute())

		other := r.twin() // it has not seen the settings
		beat := &v2.HeartbeatRequest{Group: r.name, ClientType: v2.ClientType_LITE_SIMPLE_CONSUMER}
		r.expect(v2.Code_OK)(other.Heartbeat(r.ctx(), beat))
		r.expect(code)(other.receive(&request{}))
		r.expect(code)(other.QueryAssignment(r.ctx(),
			&v2.QueryAssignmentRequest{Topic: r.name, Group: r.name, Endpoints: endpoints}))
		r.expect(v2.Code_OK)(r.receiveWith(r.as("ordinary"), &request{}))
	}
}

func TestLiteSubscriptionsReachAllBrokerGroupsAndAreRepeated(t *testing.T) {
	t.Parallel()
	second, err := startBroker(t.TempDir(), 1)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = second.Close() })
	r := newRig(t, "LITE", func(c *Config) {
		c.Storages = append([]string{"broker-b/" + second.Addrs[0]}, c.Storages...)
		c.ConfigSyncs = append([]string{"broker-b/" + second.SyncAddrs[0]}, c.ConfigSyncs...)
	})
	r.must(second.AddTopic(r.ctx(), r.name.GetName(), "LITE"))
	r.bindGroup()
	r.awaitMetric(`proxy_broker_up{.*broker="broker-b"`, 1)
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), completeAdd, "a", "b"))
	receiveAtSecond := func(body string) {
		r.must(second.Await(r.ctx(), "a put", func() bool {
			m := &client.Message{Topic: r.name.GetName(), QueueId: new(int32(0)), Body: []byte(body)}
			r.must(client.SetLiteTopic(m, body[:1]))
			_, err := second.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
			return err == nil
		}))
		queue := &v2.MessageQueue{Topic: r.name, Broker: &v2.Broker{Name: "broker-b"}}
		if got := r.take(1, &request{AutoRenew: true, MessageQueue: queue})[0]; string(got.GetBody()) != body {
			t.Errorf("received %v, want %s", got, body)
		}
	}
	receiveAtSecond("a0")
	// A termination at another proxy makes the coordinators forget the member, as a crash without a snapshot would.
	other := r.twin(func(c *Config) { c.Storages, c.ConfigSyncs = r.cfg.Storages, r.cfg.ConfigSyncs })
	r.expect(v2.Code_OK)(other.NotifyClientTermination(r.ctx(), &v2.NotifyClientTerminationRequest{Group: r.name}))
	receiveAtSecond("b0")
}
