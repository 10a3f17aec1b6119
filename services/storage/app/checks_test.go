package app

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func quickChecks(most int) func(*Config) {
	return func(c *Config) {
		c.TransactionTimeOut, c.TransactionCheckInterval = time.Millisecond, 10*time.Millisecond
		c.TransactionCheckMax = most
	}
}

// relay is the caller's end of RelayChecks.
type relay struct {
	storagev1.DeliveryService_RelayChecksClient
	t *testing.T
}

func (n *node) relay(t *testing.T) relay {
	stream, err := storagev1.NewDeliveryServiceClient(n.conn).RelayChecks(t.Context())
	testkit.Must(t, err)
	return relay{stream, t}
}

func (r relay) live(id string, groups ...string) {
	_ = r.Send(&storagev1.RelayChecksRequest{ // Recv says why not
		News: &storagev1.RelayChecksRequest_Live{Live: &storagev1.LiveProducer{Id: id, Groups: groups}},
	})
}

func (r relay) report(reached bool) {
	_ = r.Send(&storagev1.RelayChecksRequest{News: &storagev1.RelayChecksRequest_Reached{Reached: reached}})
}

func TestACheckThatARelayCouldNotPassOnDoesNotCount(t *testing.T) {
	t.Parallel()
	n := alone(t, quickChecks(2)).start().awaitWritable()
	r := n.relay(t)
	r.live("sender")
	n.half("x", "TANDEM_PRODUCER=sender")
	for i, want := range []int32{1, 1, 1, 2, 2} {
		resp, err := r.Recv()
		if err != nil || resp.GetProducerId() != "sender" || resp.GetCheck().GetCheck() != want {
			t.Fatalf("%v, %v; want check %d", resp, err, want)
		}
		r.report(i == 2 || i == 4)
	}
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(rocketmq.TopicTransactionCheckMax, "x")
}

func TestProducersThatMayHaveNoCheckerUseUpNoCheck(t *testing.T) {
	t.Parallel()
	n := alone(t, quickChecks(3)).start().awaitWritable()
	r := n.relay(t)
	for _, id := range []string{"a", "b"} {
		_ = r.Send(&storagev1.RelayChecksRequest{News: &storagev1.RelayChecksRequest_Live{
			Live: &storagev1.LiveProducer{Id: id, PossibleGroups: []string{"shop"}, MarksAnswers: true},
		}})
	}
	asked := func(checks int) (ids string) {
		for range checks {
			resp, err := r.Recv()
			testkit.Must(t, err)
			ids += resp.GetProducerId()
			r.report(true)
		}
		return ids
	}
	id := n.half("without its sender")
	if ids := asked(5); !strings.Contains(ids, "a") || !strings.Contains(ids, "b") {
		t.Errorf("asked %s", ids)
	}
	n.wantEnd(id, false, "")
	n.wantBodies(rocketmq.TopicTransactionCheckMax)
}

func TestAnOpenTransactionWithoutAProducerShowsInAMetric(t *testing.T) {
	t.Parallel()
	const name = "storage_delivery_unanswered_seconds"
	n := alone(t, quickChecks(2)).start().awaitWritable()
	n.half("not due", "CHECK_IMMUNITY_TIME_IN_SECONDS=3600")
	id := n.half("x")
	n.awaitMetric(1, name)
	n.wantEnd(id, true, "")
	n.awaitWaiting(0, 0, 1)
	if seconds, _ := n.metric(name); seconds != 0 {
		t.Errorf("%v s after the commit", seconds)
	}
}

func TestBadNewsEndARelay(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	for i, say := range []func(relay){
		func(r relay) { r.live("") }, func(r relay) { r.live(strings.Repeat("x", 256)) },
		func(r relay) { r.live("p", "") }, func(r relay) { r.report(true) },
	} {
		r := n.relay(t)
		say(r)
		if _, err := r.Recv(); reasonOrEmpty(err) != "INVALID_FIELD" {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

// question is a check, and the producer that has got it.
type question struct {
	producer string
	number   int32
}

// checkedProducer is a producer of the group "shop" that reports its name for each check, and decides nothing.
func checkedProducer(ctx context.Context, c *client.Client, name string, asked chan<- question) *client.Producer {
	p, ready := c.Producer(client.ProducerOptions{}), make(chan string, 16)
	go p.AnswerChecks(ctx, client.CheckOptions{
		Group: "shop", OnReady: func(addr string) { ready <- addr },
		Decide: func(_ context.Context, check *client.Check) client.Decision {
			asked <- question{name, check.GetCheck()}
			return client.Undecided
		},
	})
	<-ready
	return p
}

func TestTheSenderIsAskedAndThenTheOthersInTurn(t *testing.T) {
	t.Parallel()
	n := alone(t, quickChecks(100)).start().awaitWritable()
	c, err := client.Dial(t.Context(), client.Options{Addresses: []string{n.cfg.Listen}})
	testkit.Must(t, err)
	defer c.Close()
	asked := make(chan question, 1000)
	for _, name := range []string{"a", "b", "c"} {
		checkedProducer(t.Context(), c, name, asked)
	}
	half, err := checkedProducer(t.Context(), c, "sender", asked).PutHalf(t.Context(), "shop",
		&client.Message{Topic: laterTopic, QueueId: new(int32(0)), Body: []byte("x")})
	testkit.Must(t, err)
	// The checks reach their producers side by side, so each one reports its number.
	names := make([]string, 5)
	for slices.Contains(names, "") {
		if check := <-asked; int(check.number) <= len(names) {
			names[check.number-1] = check.producer
		}
	}
	if !slices.Equal(names, []string{"sender", "a", "b", "c", "sender"}) {
		t.Errorf("asked %v", names)
	}
	if err := c.Producer(client.ProducerOptions{}).EndTransaction(t.Context(), "shop", half.GetTransactionId(),
		client.Commit); err != nil {
		t.Fatal(err)
	}
	if m := n.queued(laterTopic)[0].GetMessage(); m.GetProperties()[rocketmq.PropertySender] != "" {
		t.Errorf("consumers see the sender: %v", m)
	}
}
