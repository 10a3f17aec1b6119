package sim

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// A receive ends while the coordinator's answer is on its way to a far proxy. The message must go to another member at
// once, and not only when its lease has run out.
func TestALeaseOnItsWayIsGivenBack(t *testing.T) {
	for name, endReceive := range map[string]func(*world.Machine, context.CancelFunc){
		"the consumer cancels": func(_ *world.Machine, cancel context.CancelFunc) { cancel() },
		"the proxy stops":      func(proxy *world.Machine, _ context.CancelFunc) { proxy.Services[0].Terminate() },
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, "sync", world.Services, func(s *stage) {
				far, near := s.world.Proxies[0], s.grpcCallerAt(s.world.Proxies[1], "orders", "readers")
				s.addTopic("orders", "NORMAL", 1)
				near.receive(0) // The group starts before the message.
				s.moveApart(simnet.Path{RoundTrip: 150 * time.Millisecond}, far)
				leaving := s.grpcCallerAt(far, "orders", "readers")
				ctx, cancel := context.WithTimeout(
					metadata.AppendToOutgoingContext(s.t.Context(), "x-mq-client-id", "leaving"), 30*time.Second)
				defer cancel()
				stream, err := leaving.stub.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{
					Group: leaving.group, MessageQueue: &v2.MessageQueue{Topic: leaving.topic}, BatchSize: 32,
					FilterExpression:  &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"},
					InvisibleDuration: durationpb.New(time.Hour), LongPollingTimeout: durationpb.New(20 * time.Second),
				})
				s.check(err)
				groups, err := s.cluster.Brokers()[0].Coordinator()
				s.check(err)
				s.await("the receive waits at the coordinator", func() bool { // Its lease makes it the second member.
					group, _ := groups.Describe(s.t.Context(), "readers")
					return len(group.GetMembers()) == 2
				})
				endReceive(far, cancel)
				_, _ = stream.Recv() // The receive has ended, but the coordinator cannot know that yet.
				if !s.store("<message>") {
					s.t.Fatal("the message is not confirmed")
				}
				if got := near.receive(2 * time.Second); len(got) != 1 {
					s.t.Errorf("the other member gets %d messages within 2 s, want 1", len(got))
				}
			})
		})
	}
}

// A connection is reset while the coordinator's answer is on its way to a far proxy. The proxy's next try must get the
// message, although the consumer has named no attempt id.
func TestALeaseOnAResetConnectionIsRepeated(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		const roundTrip = 150 * time.Millisecond
		far := s.world.Proxies[0]
		consumer := s.grpcCallerAt(far, "orders", "readers")
		s.addTopic("orders", "NORMAL", 1)
		consumer.receive(0) // The group starts before the message.
		s.moveApart(simnet.Path{RoundTrip: roundTrip}, far)
		// One of these resets meets the answer, however many round trips come before it.
		for after := time.Duration(0); after < 4*roundTrip; after += roundTrip / 4 {
			if !s.store("<message>") {
				s.t.Fatal("the message is not confirmed")
			}
			reset := time.AfterFunc(after, func() { far.Host.Reset(s.master.Host) })
			got := consumer.receive(5 * time.Second)
			reset.Stop()
			if len(got) != 1 {
				s.t.Fatalf("with a reset after %v, the consumer gets %d messages within 5 s, want 1", after, len(got))
			}
			consumer.acknowledge(got[0])
		}
	})
}
