package app

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// A push consumer has got a message and has asked for more when its link fails.
func TestACutOffPushConsumerKeepsItsMessage(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for leases to end")
	}
	t.Parallel()
	holding := func() (*rig, *testkit.Proxy) {
		r := newRig(t, "NORMAL")
		link, behind := testkit.NewProxy(t, r.cfg.Listen), *r
		behind.MessagingServiceClient = v2.NewMessagingServiceClient(servicetest.Dial(t, link.Addr()))
		beat := &v2.HeartbeatRequest{Group: r.name, ClientType: v2.ClientType_PUSH_CONSUMER}
		r.expect(v2.Code_OK)(behind.Heartbeat(r.ctx(), beat))
		r.send(r.message("held", nil))
		queue := &v2.MessageQueue{Topic: r.name, Broker: &v2.Broker{Name: "broker-a"}}
		behind.take(1, &request{MessageQueue: queue, AutoRenew: true})
		next := &request{MessageQueue: queue, AutoRenew: true, LongPollingTimeout: durationpb.New(0)}
		r.expect(v2.Code_MESSAGE_NOT_FOUND)(behind.receive(next))
		return r, link
	}
	taken := func(r *rig) bool {
		got, err := r.receiveWith(r.as("other"), &request{LongPollingTimeout: durationpb.New(time.Second)})
		r.must(err)
		return len(got.messages) > 0
	}
	silent, link := holding()
	link.Stall(testkit.Up)
	link.Stall(testkit.Down)
	closed, link := holding()
	link.Close()

	// A lease ends after 30 s without a heartbeat, and after 45 s if its answer is not known to have arrived.
	handedOver := false
	for end := time.Now().Add(50 * time.Second); time.Now().Before(end); {
		if taken(silent) {
			t.Fatal("another member has got the message of a silent consumer")
		}
		handedOver = handedOver || taken(closed)
	}
	if !handedOver {
		t.Error("a consumer whose connection is closed keeps its message")
	}
}
