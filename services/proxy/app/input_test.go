package app

import (
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

func TestBadSends(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	type batch = []*v2.Message
	long := func(n int) string { return strings.Repeat("x", n) }
	with := func(sys *props) batch { return batch{r.message("x", sys)} }
	to := func(topic string) batch {
		b := with(nil)
		b[0].Topic = &v2.Resource{Name: topic}
		return b
	}
	user := func(n int, name, value string) batch {
		b := with(nil)
		b[0].UserProperties = map[string]string{}
		for i := range n {
			b[0].UserProperties[name+long(i)] = value
		}
		return b
	}
	in := func(d time.Duration) batch {
		return with(&props{DeliveryTimestamp: timestamppb.New(time.Now().Add(d))})
	}
	for code, cases := range map[v2.Code][]batch{
		v2.Code_ILLEGAL_TOPIC: {
			{{}},
			to("a b"), to(long(128)), to("TBW102"), to("SCHEDULE_TOPIC_XXXX"), to("rmq_sys_x"),
			to("RMQ_SYS_TRACE_TOPIC"),
		},
		v2.Code_TOPIC_NOT_FOUND: {to(long(127)), to("%DLQ%none"), to("RMQ_SYS_X")},
		v2.Code_ILLEGAL_MESSAGE_TAG: {
			with(&props{Tag: new(" ")}), with(&props{Tag: new("a|b")}), with(&props{Tag: new("\x01")}),
		},
		v2.Code_ILLEGAL_MESSAGE_KEY:   {with(&props{Keys: []string{" "}}), with(&props{Keys: []string{"a\x02"}})},
		v2.Code_ILLEGAL_MESSAGE_GROUP: {with(&props{MessageGroup: new(long(64))}), with(&props{MessageGroup: new(" ")})},
		v2.Code_ILLEGAL_MESSAGE_ID:    {with(&props{MessageId: " "}), {{Topic: r.name, Body: []byte("x")}}},
		v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY: {
			user(1, "DELAY", "1"), user(1, "p", "\x02WAIT\x01false"),
		},
		v2.Code_MESSAGE_PROPERTIES_TOO_LARGE: {
			user(129, "p", "v"), user(1, "p", long(16<<10)), with(&props{BornHost: long(32 << 10)}),
		},
		v2.Code_MESSAGE_BODY_EMPTY: {{r.message("", nil)}},
		v2.Code_MESSAGE_BODY_TOO_LARGE: {
			{r.message(long(4<<20+1), nil)}, slices.Repeat(batch{r.message(long(3<<20), nil)}, 2),
		},
		v2.Code_MESSAGE_CORRUPTED: {nil, append(with(nil), to("other")...)},
		v2.Code_ILLEGAL_DELIVERY_TIME: {
			in(25 * time.Hour), with(&props{DeliveryTimestamp: &timestamppb.Timestamp{Seconds: math.MaxInt64}}),
		},
		v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: {
			in(time.Hour), with(&props{MessageGroup: new("g")}), with(&props{MessageType: v2.MessageType_TRANSACTION}),
			with(&props{MessageGroup: new("g"), DeliveryTimestamp: timestamppb.Now()}),
			user(1, "__SHARDINGKEY", "g"), append(with(nil), in(time.Hour)...),
			with(&props{LiteTopic: new("l")}), with(&props{Priority: new(int32(0))}),
		},
		v2.Code_UNSUPPORTED: {with(&props{MessageType: v2.MessageType_PRIORITY + 1})},
		v2.Code_BAD_REQUEST: {
			with(&props{
				MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(2 * time.Hour),
			}),
			with(&props{BornHost: "\x02WAIT\x01false"}),
		},
	} {
		for i, messages := range cases {
			resp, err := r.trySend(messages...)
			if s := resp.GetStatus(); s.GetCode() != code || !strings.Contains(s.GetMessage(), "; ") {
				t.Errorf("case %d: %v, %v; want %v with a remedy", i, s, err, code)
			}
		}
	}
	r.expect(v2.Code_CLIENT_ID_REQUIRED)(r.SendMessage(t.Context(), &v2.SendMessageRequest{Messages: with(nil)}))
	if _, err := r.trySend(r.message(long(10<<20), nil)); grpcstatus.Code(err) != codes.ResourceExhausted {
		t.Errorf("a request of 10 MiB: %v", err)
	}
	r.expectNothing()
}

func TestBadReceives(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) { c.AutoCreateSubscriptionGroup = false })
	of := func(group string) *request { return &request{Group: &v2.Resource{Name: group}} }
	by := func(kind v2.FilterType, text string) *request {
		return &request{FilterExpression: &v2.FilterExpression{Type: kind, Expression: text}}
	}
	off := &config.Group{Name: r.name.Name + "-off", ConsumeEnable: new(false)}
	_, err := r.broker.Config.Groups().Create(r.ctx(), off, nil)
	r.must(err)
	for code, cases := range map[v2.Code][]*request{
		v2.Code_ILLEGAL_CONSUMER_GROUP:   {of(""), of("a b"), of(strings.Repeat("g", 121)), of("CID_RMQ_SYS_TRANS")},
		v2.Code_CONSUMER_GROUP_NOT_FOUND: {{}},
		v2.Code_FORBIDDEN:                {of(off.Name)},
		v2.Code_TOPIC_NOT_FOUND:          {{MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "none"}}}},
		v2.Code_BAD_REQUEST:              {{BatchSize: -1}},
		v2.Code_ILLEGAL_FILTER_EXPRESSION: {
			by(v2.FilterType_SQL, "a >"), by(v2.FilterType_TAG, "||"), by(0, "||||"),
		},
		v2.Code_ILLEGAL_INVISIBLE_TIME: {
			{InvisibleDuration: durationpb.New(9 * time.Second)}, {InvisibleDuration: durationpb.New(13 * time.Hour)},
		},
	} {
		for _, req := range cases {
			got, err := r.receive(req)
			if s := got.GetStatus(); s.GetCode() != code || !strings.Contains(s.GetMessage(), "; ") {
				t.Errorf("%v: %v, %v; want %v with a remedy", req, s, err, code)
			}
		}
	}
	r.expect(v2.Code_ILLEGAL_ACCESS_POINT)(r.QueryRoute(r.ctx(), &v2.QueryRouteRequest{Topic: r.name}))
	r.expect(v2.Code_BAD_REQUEST)(r.syncLite(r.ctx(), 4, "a"))
	if _, _, err := greet(r.ctx(), r, &v2.Settings{}); grpcstatus.Code(err) != codes.InvalidArgument {
		t.Errorf("empty settings: %v", err)
	}
}

func TestBadReceiptHandles(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.send(r.message("x", nil))
	good := handleOf(r.take(1, &request{})[0])
	foreign := handleOf(r.take(1, &request{Group: &v2.Resource{Name: "another"}})[0])
	parsed, err := receipt.Parse(strings.TrimPrefix(good, "broker-a/"))
	r.must(err)
	forged := "broker-a/" + parsed.Handle(1)
	for _, bad := range []string{"", "0 1700000000000 60000 0 0 broker-a 0 0 0", "x" + good, good[:20], foreign, forged} {
		r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.ack(bad))
		r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.postpone(bad, 0))
		r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.deadLetter(bad))
	}
	r.expect(v2.Code_BAD_REQUEST)(r.ack())
	r.expect(v2.Code_ILLEGAL_INVISIBLE_TIME)(r.postpone(good, -1))
	r.expect(v2.Code_OK)(r.postpone(good, 0))
	next := handleOf(r.take(1, &request{})[0])
	r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(r.postpone(good, 0))
	resp, err := r.ack("", next, forged)
	r.expect(v2.Code_MULTIPLE_RESULTS)(resp, err)
	r.expect(v2.Code_OK)(resp.GetEntries()[1], nil)
}

// Not parallel: it counts the goroutines and the heap of the process.
func TestClientsThatVanish(t *testing.T) {
	testmark.Heavy(t)
	r := newRig(t, "TRANSACTION", func(c *Config) { c.EnableTopicMessageTypeCheck = false })
	r.send(r.message("x", nil))
	r.take(1, &request{})
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // pools are emptied in two steps
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	total, goroutines, before := 500, runtime.NumGoroutine(), heap()
	if os.Getenv("TANDEM_SOAK") != "" {
		total = 10000
	}
	var all errgroup.Group
	all.SetLimit(32)
	conns := make([]*grpc.ClientConn, total/2) // both ends count against this process's limit of open files
	for i := range total {
		if i%2 == 0 {
			conns[i/2] = servicetest.Dial(t, r.cfg.Listen)
		}
		all.Go(func() (err error) {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", strconv.Itoa(i))
			c, settings := v2.NewMessagingServiceClient(conns[i/2]), r.producerSettings()
			if i%2 == 0 {
				settings = r.consumerSettings()
				_, err = c.ReceiveMessage(ctx,
					&request{Group: r.name, MessageQueue: &v2.MessageQueue{Topic: r.name}, AutoRenew: true})
			}
			if err == nil {
				_, _, err = greet(ctx, c, settings)
			}
			return err
		})
	}
	r.must(all.Wait())
	r.awaitMetric("proxy_clients", total)
	t.Logf("%d clients and their proxy: %d MiB of heap", total, (heap()-before)>>20)
	for _, conn := range conns {
		conn.Close()
	}
	clear(conns)
	r.awaitMetric("proxy_clients", 0)
	r.awaitMetric("proxy_receives", 0)
	r.must(r.broker.Await(r.ctx(), "goroutines to end", func() bool { return runtime.NumGoroutine() < goroutines+50 }))
	left := heap() - before
	t.Logf("afterwards: %d KiB", left>>10)
	if left > int64(total)*12<<10+1<<20 { // the runtime keeps the descriptor of each goroutine
		t.Errorf("%d bytes are left of %d clients", left, total)
	}
	r.send(r.message("after", nil))
	r.take(1, &request{})
}
