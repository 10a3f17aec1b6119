package app

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

func TestConsumersSeeThePropertiesThatRocketMQShows(t *testing.T) {
	t.Parallel()
	r := newRig(t, "MIXED")
	type user = map[string]string
	passedOn := user{
		"CHECK_IMMUNITY_TIME_IN_SECONDS": "-1", "TRANSACTION_CHECK_TIMES": "2", "__transactionId__": "id",
		"TRACE_CONTEXT": "trace", "__SHARDINGKEY": strings.Repeat("g", 100), "INNER_MULTI_DISPATCH": "%LMQ%a",
	}
	for _, tc := range []struct {
		sys        *props
		sent, want user
	}{
		{&props{MessageGroup: new("g")}, user{"__SHARDINGKEY": "other"}, user{"__SHARDINGKEY": "g"}},
		{&props{TraceContext: new("trace")}, user{"TANDEM_PRODUCER": "p"}, user{"TRACE_CONTEXT": "trace"}},
		{&props{Keys: slices.Repeat([]string{"k"}, 16000)}, nil, nil},
		{nil, passedOn, passedOn},
	} {
		m := r.message("x", tc.sys)
		m.UserProperties = tc.sent
		r.send(m)
		got := r.take(1, &request{})[0]
		if !maps.Equal(got.GetUserProperties(), tc.want) ||
			!slices.Equal(got.GetSystemProperties().GetKeys(), tc.sys.GetKeys()) {
			t.Errorf("sent %v, got %v; want %v", tc.sent, got.GetUserProperties(), tc.want)
		}
	}
}

func TestATransactionWithADeliveryTimeArrivesAtItsCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t, "TRANSACTION")
	m := r.message("x", &props{
		MessageType: v2.MessageType_TRANSACTION, DeliveryTimestamp: timestamppb.New(time.Now().Add(time.Hour)),
		OrphanedTransactionRecoveryDuration: durationpb.New(time.Hour),
	})
	m.UserProperties = map[string]string{"CHECK_IMMUNITY_TIME_IN_SECONDS": "5"}
	r.expect(v2.Code_OK)(r.EndTransaction(r.ctx(), &v2.EndTransactionRequest{
		Topic: r.name, TransactionId: r.send(m).GetTransactionId(), Resolution: v2.TransactionResolution_COMMIT,
	}))
	if got := r.take(1, &request{})[0].GetUserProperties(); got["CHECK_IMMUNITY_TIME_IN_SECONDS"] != "3600" {
		t.Errorf("the properties are %v", got)
	}
}

func TestADeadLetterKeepsItsDeliveryTime(t *testing.T) {
	t.Parallel()
	r := newRig(t, "DELAY")
	r.send(r.message("x", &props{DeliveryTimestamp: &timestamppb.Timestamp{Seconds: 1700000000}}))
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.take(1, &request{})[0])))
	dead := r.take(1, &request{MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "%DLQ%" + r.name.Name}}})[0]
	if dead.GetSystemProperties().GetDeliveryTimestamp().GetSeconds() != 1700000000 || len(dead.GetUserProperties()) > 0 {
		t.Errorf("the dead letter is %v", dead)
	}
}

func TestTagFiltersThatRocketMQTakes(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.send(r.message("x", &props{Tag: new("a")}))
	_, err := r.broker.Client.Producer(client.ProducerOptions{}).Put(r.ctx(),
		&client.Message{Topic: r.name.Name, Tag: "a|b", Body: []byte("x")})
	r.must(err)
	by := func(group, text string) *request {
		return &request{Group: &v2.Resource{Name: group}, FilterExpression: &v2.FilterExpression{Expression: text}}
	}
	if tag := r.take(1, by("bar", "a|b"))[0].GetSystemProperties().GetTag(); tag != "a|b" {
		t.Errorf("the filter a|b passes the tag %s", tag)
	}
	none := by("none", " || ")
	none.LongPollingTimeout = durationpb.New(0)
	r.expect(v2.Code_MESSAGE_NOT_FOUND)(r.receive(none))
}

func TestAClientMayHaveManyTopicsAndALongID(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	id, o := strings.Repeat("host.", 60), r.operator()
	settings := r.consumerSettings()
	sub := settings.GetSubscription()
	sub.Subscriptions = slices.Repeat(sub.GetSubscriptions(), 1100)
	_, _, err := greet(r.as(id+"1"), r, settings)
	r.must(err)
	r.send(r.message("x", nil))
	r.expect(v2.Code_OK)(r.receiveWith(r.as(id+"2"), &request{AutoRenew: true}))
	r.must(r.broker.Await(r.ctx(), "two members, one with its subscriptions", func() bool {
		_, _, err := greet(r.as(id+"1"), r, settings) // the proxy gives up a join that takes a second
		r.must(err)
		d, _ := o.c.DescribeGroup(r.ctx(), r.name.Name)
		return d != nil && len(d.Members) == 2 && len(d.Members[0].Subscriptions)+len(d.Members[1].Subscriptions) > 0
	}))
}

func TestWaitingCallsDoNotFillAConnection(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	ctx, cancel := context.WithCancel(r.ctx())
	defer cancel()
	for range 4100 {
		_, err := r.Telemetry(ctx)
		r.must(err)
	}
	r.send(r.message("x", nil))
}

func TestTheLongestNamesHaveARetryTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	r.name.Name += strings.Repeat("x", 120-len(r.name.Name))
	r.must(r.broker.AddTopic(r.ctx(), r.name.Name, "NORMAL"))
	r.send(r.message("x", nil))
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.take(1, &request{})[0])))
	o := r.operator()
	o.finds(admin.FindingDeadLetters, "")
	o.resendsOne()
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.take(1, &request{})[0])))
}

func TestAClassicGroupMayHaveALongName(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	offset := offsetOf(c.put("x"))
	for _, size := range []int{248, 255} {
		group := c.name.Name + strings.Repeat("g", size-len(c.name.Name))
		c.call(0, 11, with(pullFields(0, time.Minute/4), "consumerGroup", group), "")
		c.call(19, 11, with(pullFields(0, 0), "consumerGroup", group, "topic", "%RETRY%"+group), "")
		if size == 248 { // a record cannot name the retry topic of a longer one
			c.sendBack(fields{"offset": offset, "group": group, "delayLevel": "1"})
		}
	}
}

func TestALightQueueNeedsItsRight(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL").may("Pub Topic:$")
	m := r.message("x", nil)
	m.UserProperties = map[string]string{"INNER_MULTI_DISPATCH": "%LMQ%other"}
	r.expect(v2.Code_FORBIDDEN)(r.trySend(r.message("x", nil), m))
}

func TestLargeBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	batch := make([]*v2.Message, 5000)
	for i := range batch {
		batch[i] = r.message(strconv.Itoa(i), nil)
	}
	resp, err := r.trySend(batch...)
	r.expect(v2.Code_OK)(resp, err)
	if all := resp.GetEntries(); len(all) != len(batch) || all[len(all)-1].GetOffset() != int64(len(batch)-1) {
		t.Errorf("%d entries, of which the last is %v", len(all), all[len(all)-1])
	}
	r.expect(v2.Code_OK)(r.ack(slices.Repeat([]string{handleOf(r.take(1, &request{BatchSize: 1})[0])}, 5000)...))
}
