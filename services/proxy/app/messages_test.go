package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pierrec/lz4/v4"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestAnyProxyAnswersWithoutSettings(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	other := r.twin()
	sent := r.message("hello", &props{
		Tag: new("a"), Keys: []string{"k1", "k2"}, BornHost: "app-7", TraceContext: new("opaque"),
		BornTimestamp: timestamppb.New(time.UnixMilli(1700000000123)),
	})
	sent.UserProperties = map[string]string{"text": "Grüße"}
	r.send(sent)
	got := other.take(1, &request{})[0]
	sys := got.GetSystemProperties()
	proto.Merge(sent.GetSystemProperties(), &props{
		BodyDigest:   &v2.Digest{Type: v2.DigestType_MD5, Checksum: "5D41402ABC4B2A76B9719D911017C592"},
		BodyEncoding: v2.Encoding_IDENTITY, MessageType: v2.MessageType_NORMAL, DeliveryAttempt: new(int32(1)),
		QueueOffset: new(int64(0)), InvisibleDuration: durationpb.New(time.Hour),
		QueueId: sys.QueueId, StoreHost: sys.StoreHost, StoreTimestamp: sys.StoreTimestamp,
		ReceiptHandle: sys.ReceiptHandle,
	})
	sent.UserProperties["TRACE_CONTEXT"] = "opaque"
	if !proto.Equal(got, sent) {
		t.Errorf("received %v\nwant %v", got, sent)
	}
	r.expect(v2.Code_OK)(r.Heartbeat(r.ctx(), &v2.HeartbeatRequest{Group: r.name}))
	r.expect(v2.Code_OK)(r.ack(handleOf(got)))
	r.expect(v2.Code_OK)(other.ack(handleOf(got)))
	r.expect(v2.Code_OK)(r.postpone(handleOf(got), 0))
	r.expectNothing()
	r.awaitMetric(`proxy_messages_total{.*step="acknowledged"`, 1)
}

func TestFilters(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	var batch []*v2.Message
	for i, tag := range []string{"a", "b", "c", "b"} {
		batch = append(batch, r.message(strconv.Itoa(i), &props{Tag: &tag}))
		batch[i].UserProperties = map[string]string{"n": strconv.Itoa(i)}
	}
	r.send(batch...)
	for want, f := range map[string]*v2.FilterExpression{
		"02": {Type: v2.FilterType_TAG, Expression: "a || c"},
		"3":  {Type: v2.FilterType_SQL, Expression: "TAGS = 'b' AND n > 1"},
	} {
		got := ""
		for _, m := range r.take(len(want), &request{Group: &v2.Resource{Name: "filter" + want}, FilterExpression: f}) {
			got += string(m.GetBody())
		}
		if got != want {
			t.Errorf("%v: received %s, want %s", f, got, want)
		}
	}
}

func TestOrderedGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, "FIFO")
	_, err := r.broker.Config.Groups().Create(r.ctx(), &config.Group{Name: r.name.Name, ConsumeMessageOrderly: true}, nil)
	r.must(err)
	if _, settings, err := greet(r.ctx(), r, r.consumerSettings()); !settings.GetSubscription().GetFifo() {
		t.Errorf("settings: %v, %v", settings, err)
	}
	resp, err := r.QueryAssignment(r.ctx(),
		&v2.QueryAssignmentRequest{Topic: r.name, Group: r.name, Endpoints: endpoints})
	if len(resp.GetAssignments()) != 4 {
		t.Errorf("assignments: %v, %v", resp, err)
	}
	id := r.send(r.message("first", &props{MessageGroup: new("g")})).GetMessageId()
	r.twin().send(r.message("second", &props{MessageGroup: new("g")}))

	push := &request{BatchSize: 1, AutoRenew: true, AttemptId: new("lost answer")}
	old := handleOf(r.take(1, push)[0])
	r.expectNothing()
	if again := handleOf(r.take(1, push)[0]); again != old {
		t.Errorf("the same attempt id got %s, then %s", old, again)
	}
	r.expect(v2.Code_OK)(r.postpone(old, 0))
	first := r.take(1, &request{BatchSize: 1})[0]
	r.expect(v2.Code_OK)(r.ack(old))        // it finishes nothing
	r.expect(v2.Code_OK)(r.deadLetter(old)) // clients repeat this call until it is OK
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(first)))
	second := r.take(1, &request{})[0]
	dead := r.take(1, &request{MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "%DLQ%" + r.name.Name}}})[0]
	origin := dead.GetSystemProperties().GetDeadLetterQueue()
	if string(second.GetBody()) != "second" ||
		!proto.Equal(origin, &v2.DeadLetterQueue{Topic: r.name.Name, MessageId: id}) {
		t.Errorf("next message %v, dead letter %v", second, dead)
	}
}

func TestClientThatNeverAcknowledges(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) { c.MinInvisibleTime = time.Millisecond })
	dead := &v2.Resource{Name: "%DLQ%" + r.name.Name}
	_, err := r.broker.Config.Groups().Create(r.ctx(),
		&config.Group{Name: r.name.Name, RetryMaxTimes: new(int32(1))}, nil)
	r.must(errors.Join(err, r.broker.AddTopic(r.ctx(), dead.Name, "NORMAL")))
	r.send(r.message("poison", nil))
	for attempt := int32(0); attempt < 2; { // a delivery that expires before it is reported does not count
		m := r.take(1, &request{InvisibleDuration: durationpb.New(200 * time.Millisecond)})[0]
		attempt = m.GetSystemProperties().GetDeliveryAttempt()
	}
	r.must(r.broker.Await(r.ctx(), "the dead letter", func() bool {
		got, _ := r.receive(&request{InvisibleDuration: durationpb.New(time.Second), LongPollingTimeout: durationpb.New(0)})
		for _, m := range got.messages {
			if m.GetSystemProperties().GetDeliveryAttempt() > 2 {
				t.Fatalf("delivered too often: %v", m)
			}
		}
		got, _ = r.receive(&request{MessageQueue: &v2.MessageQueue{Topic: dead}, LongPollingTimeout: durationpb.New(0)})
		return len(got.messages) == 1
	}))
}

func TestDelayAndRecall(t *testing.T) {
	t.Parallel()
	r := newRig(t, "DELAY")
	late := r.send(r.message("late", &props{DeliveryTimestamp: timestamppb.New(time.Now().Add(time.Hour))}))
	at := time.Now().Add(300 * time.Millisecond).Truncate(time.Millisecond)
	soon := r.send(r.message("soon", &props{DeliveryTimestamp: timestamppb.New(at)}))
	m := r.take(1, &request{})[0]
	if sys := m.GetSystemProperties(); time.Now().Before(at) || !sys.GetDeliveryTimestamp().AsTime().Equal(at) ||
		sys.GetMessageType() != v2.MessageType_DELAY || len(m.GetUserProperties()) > 0 {
		t.Errorf("due at %v: %v", at, m)
	}
	resp, err := r.twin().RecallMessage(r.ctx(), &v2.RecallMessageRequest{Topic: r.name, RecallHandle: late.RecallHandle})
	if resp.GetMessageId() != late.GetMessageId() {
		t.Errorf("recall: %v, %v", resp, err)
	}
	r.expect(v2.Code_BAD_REQUEST)(
		r.RecallMessage(r.ctx(), &v2.RecallMessageRequest{Topic: r.name, RecallHandle: soon.RecallHandle}))
}

func TestTheReceiptOfAnOrdinaryMessageHasItsIDAsTransactionID(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	if got := r.send(r.message("x", nil)); got.GetMessageId() == "" || got.GetTransactionId() != got.GetMessageId() {
		t.Errorf("the receipt is %v", got)
	}
}

func TestTransactionIsCheckedAtAnotherProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "TRANSACTION")
	end := func(id string, how v2.TransactionResolution) (answer, error) {
		return r.EndTransaction(r.ctx(), &v2.EndTransactionRequest{Topic: r.name, TransactionId: id, Resolution: how})
	}
	dropped := r.send(r.message("dropped", &props{MessageType: v2.MessageType_TRANSACTION})).GetTransactionId()
	r.expect(v2.Code_OK)(end(dropped, v2.TransactionResolution_ROLLBACK))
	r.expect(v2.Code_OK)(end(dropped, v2.TransactionResolution_ROLLBACK))
	r.expect(v2.Code_BAD_REQUEST)(end(dropped, v2.TransactionResolution_COMMIT))
	for _, id := range []string{"", "x", "broker-a/x", "other/" + dropped} {
		r.expect(v2.Code_INVALID_TRANSACTION_ID)(end(id, v2.TransactionResolution_COMMIT))
	}
	stream, _, err := greet(r.ctx(), r.twin(), r.producerSettings())
	r.must(err)
	r.send(r.message("open", &props{
		MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(time.Second),
	}))
	command, err := stream.Recv()
	r.must(err)
	check := command.GetRecoverOrphanedTransactionCommand()
	r.expect(v2.Code_OK)(end(check.GetTransactionId(), v2.TransactionResolution_TRANSACTION_RESOLUTION_UNSPECIFIED))
	r.expectNothing()
	r.expect(v2.Code_OK)(end(check.GetTransactionId(), v2.TransactionResolution_COMMIT))
	for _, m := range append(r.take(1, &request{}), check.GetMessage()) {
		user := m.GetUserProperties()
		if string(m.GetBody()) != "open" || user["CHECK_IMMUNITY_TIME_IN_SECONDS"] != "1" || user["TANDEM_PRODUCER"] != "" {
			t.Errorf("received or checked %v", m)
		}
	}
}

func TestLargestMessage(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	m := r.message(strings.Repeat("x", 4<<20), nil)
	m.UserProperties = map[string]string{"p": strings.Repeat("x", 16<<10-1)}
	r.send(m)
	got := r.take(1, &request{})[0]
	if !bytes.Equal(got.GetBody(), m.GetBody()) || !maps.Equal(got.GetUserProperties(), m.GetUserProperties()) {
		t.Error("the message has changed")
	}
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(got)))

	var packed bytes.Buffer
	w := lz4.NewWriter(&packed)
	w.Write(make([]byte, 12<<20))
	r.must(w.Close())
	classic := &client.Message{Topic: r.name.Name, Body: packed.Bytes(), SysFlag: 0x101}
	_, err := r.broker.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), classic)
	r.must(err)
	if n := len(r.take(1, &request{})[0].GetBody()); n != 12<<20 {
		t.Errorf("a compressed body of 12 MiB came as %d bytes", n)
	}
}

func TestPlainProducerOfAMixedTopicGetsNoChecks(t *testing.T) {
	t.Parallel()
	r := newRig(t, "MIXED")
	_, _, err := greet(r.ctx(), r, r.producerSettings())
	r.must(err)
	// Two more clients: the name makes the id.
	checker, gone := r.on(r.name.GetName()+"a"), r.on(r.name.GetName()+"b")
	ctx, cancel := context.WithTimeout(checker.ctx(), testkit.Patience) // ends before the second round of checks
	defer cancel()
	stream, _, err := greet(ctx, r, r.producerSettings())
	r.must(err)
	expectChecks := func(sender *rig, n int) {
		for range n {
			sender.send(r.message("open", &props{
				MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(time.Second),
			}))
		}
		for range n {
			r.expect(v2.Code_OK)(stream.Recv())
		}
	}
	expectChecks(checker, 1)
	expectChecks(gone, 8) // it has no stream, so they are spread over all that may be asked
}

func TestOneTraceFromSendToAcknowledgement(t *testing.T) {
	t.Parallel()
	spans := &servicetest.Record{}
	traced := func(c *Config) { c.Telemetry.Exporter, c.Telemetry.SpanWriter = "stdout", spans }
	r := newRig(t, "FIFO", traced)
	other := r.twin(traced)
	for _, source := range []string{"proxy", "header", "property"} {
		m := r.message("traced", &props{MessageGroup: new("g")})
		ctx, parent := r.ctx(), fmt.Sprintf("00-%032x-b7ad6b7169203331-01", 1000+serial.Add(1))
		switch source {
		case "header":
			ctx = metadata.AppendToOutgoingContext(ctx, "traceparent", parent, "tracestate", "vendor=header")
		case "property":
			m.UserProperties = map[string]string{"traceparent": parent, "tracestate": "vendor=property"}
		}
		r.expect(v2.Code_OK)(r.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{m}}))
		got := other.take(1, &request{})[0]
		r.expect(v2.Code_OK)(r.ack(handleOf(got)))
		r.must(r.broker.Await(r.ctx(), "the id on the span of the send", func() bool {
			return slices.ContainsFunc(strings.Split(spans.String(), "\n"), func(span string) bool {
				return strings.Contains(span, "/SendMessage") && strings.Contains(span, m.GetSystemProperties().GetMessageId())
			})
		}))
		if delivered := got.GetUserProperties()["traceparent"]; source == "proxy" {
			parent = delivered
		} else if source == "property" && delivered != parent {
			t.Errorf("the application's traceparent %s has become %s", parent, delivered)
		}
		for _, name := range []string{
			"apache.rocketmq.v2.MessagingService/SendMessage", "slave append", "deliver " + r.name.Name, "ack " + r.name.Name,
		} {
			span := fmt.Sprintf(`"Name":%q,"SpanContext":{"TraceID":%q`, name, parent[3:35])
			r.must(r.broker.Await(r.ctx(), span, func() bool {
				slave, _ := os.ReadFile(r.broker.Nodes[1].Storage().Log)
				return strings.Contains(spans.String()+string(slave), span)
			}))
		}
	}
	for _, value := range []string{"send", "receive", "settle"} {
		if !strings.Contains(spans.String(), `"messaging.operation.type":"`+value) {
			t.Errorf("no span has the operation type %s", value)
		}
	}
	for _, key := range []string{
		"messaging.rocketmq.namespace", "messaging.rocketmq.message.group", "vendor=header", "vendor=property",
	} {
		if !strings.Contains(spans.String(), key) {
			t.Errorf("no span has %s", key)
		}
	}
}

func TestAPushConsumerWithABacklogGetsLargerBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	settings := r.consumerSettings()
	settings.ClientType = v2.ClientType_PUSH_CONSUMER.Enum()
	_, settings, err := greet(r.ctx(), r, settings)
	r.must(err)
	push := &request{AutoRenew: true, BatchSize: settings.GetSubscription().GetReceiveBatchSize()}
	var sizes []int
	for _, backlog := range []int{8*32 + 128 + 1, 33} {
		messages := make([]*v2.Message, backlog)
		for i := range messages {
			messages[i] = r.message("m", nil)
		}
		r.send(messages...) // to one queue, where they appear at once
		for backlog > 0 {
			got, err := r.receive(push)
			r.expect(v2.Code_OK)(got, err)
			sizes, backlog = append(sizes, len(got.messages)), backlog-len(got.messages)
		}
	}
	if want := []int{32, 32, 32, 32, 32, 32, 32, 32, 128, 1, 32, 1}; !slices.Equal(sizes, want) {
		t.Errorf("answers of %v messages, want %v", sizes, want)
	}
}
