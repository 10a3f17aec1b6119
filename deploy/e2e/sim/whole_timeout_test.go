package sim

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// Such a message goes to no other broker group once it may be stored, so it gets the time that was spared for one.
func TestAHalfOrTimedMessageMayWaitForAllOfItsTimeout(t *testing.T) {
	for _, kind := range []v2.MessageType{v2.MessageType_TRANSACTION, v2.MessageType_DELAY} {
		t.Run(kind.String(), func(t *testing.T) {
			onStage(t, "mutual", world.Services, func(s *stage) { s.sendToSlowDisks(kind) },
				func(o *world.Options) { o.AsyncFlush = false })
		})
	}
}

// sendToSlowDisks wants a message to be confirmed in the second half of its timeout, and to be stored once.
func (s *stage) sendToSlowDisks(kind v2.MessageType) {
	s.addTopic("payments", kind.String(), 1)
	producer := s.grpcCallerAt(s.world.Proxies[0], "payments", "payers")
	setKind := func(p *v2.SystemProperties) {
		if p.MessageType = kind; kind == v2.MessageType_DELAY {
			p.DeliveryTimestamp = timestamppb.New(time.Now().Add(time.Hour))
		}
	}
	producer.sendBatch(1, 1, setKind)
	for _, m := range s.world.Machines {
		m.SetSyncTime(300 * time.Millisecond) // The confirmation then takes about 2 s.
	}
	ctx, cancel := context.WithTimeout(producer.callContext(), requestTime)
	defer cancel()
	began, properties := time.Now(), &v2.SystemProperties{MessageId: "slow"}
	setKind(properties)
	resp, err := producer.stub.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: producer.topic, Body: []byte("x"), SystemProperties: properties,
	}}})
	if took := time.Since(began); resp.GetStatus().GetCode() != v2.Code_OK || took < requestTime/2 {
		s.t.Errorf("after %v, the send has ended with %v, %v; want a late success", took, resp.GetStatus(), err)
	}
	for _, m := range s.world.Machines {
		m.SetSyncTime(0)
	}
	s.await("each of the two messages waits once", func() bool { return s.countWaitingMessages() == 2 })
}

// countWaitingMessages returns the timed messages and the open transactions of all broker groups.
func (s *stage) countWaitingMessages() (count int64) {
	for _, g := range s.world.Groups {
		for _, node := range g.Nodes {
			_, status, err := s.statusOf(s.t.Context(), node)
			if s.check(err); status.GetOpen() {
				count += status.GetDelivery().GetTimedMessages() + status.GetDelivery().GetOpenTransactions()
			}
		}
	}
	return count
}
