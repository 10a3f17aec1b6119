package sim

import (
	"context"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// A half message that may be stored goes to no other broker group, so it gets the time that was spared for one.
func TestAHalfMessageMayWaitForAllOfItsTimeout(t *testing.T) {
	onStage(t, "mutual", world.Services, func(s *stage) {
		s.addTopic("payments", "TRANSACTION", 1)
		producer := s.grpcCallerAt(s.world.Proxies[0], "payments", "payers")
		asHalf := func(p *v2.SystemProperties) { p.MessageType = v2.MessageType_TRANSACTION }
		producer.sendBatch(1, 1, asHalf)
		for _, m := range s.world.Machines {
			m.SetSyncTime(300 * time.Millisecond) // The confirmation then takes about 2 s.
		}
		ctx, cancel := context.WithTimeout(producer.callContext(), requestTime)
		defer cancel()
		began := time.Now()
		resp, err := producer.stub.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
			Topic: producer.topic, Body: []byte("x"),
			SystemProperties: &v2.SystemProperties{MessageId: "slow", MessageType: v2.MessageType_TRANSACTION},
		}}})
		if took := time.Since(began); resp.GetStatus().GetCode() != v2.Code_OK || took < requestTime/2 {
			s.t.Errorf("after %v, the send has ended with %v, %v; want a late success", took, resp.GetStatus(), err)
		}
		for _, m := range s.world.Machines {
			m.SetSyncTime(0)
		}
	}, func(o *world.Options) { o.AsyncFlush = false })
}
