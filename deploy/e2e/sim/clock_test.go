package sim

import (
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

func TestASlavesWrongClockRefusesNoDelayedMessage(t *testing.T) {
	if !replay.Available() {
		t.Skip("it needs the changed runtime")
	}
	onStage(t, "3", world.Brokers, func(s *stage) {
		topic, slave := newTopic("later"), s.slaves[0]
		topic.Attributes = map[string]string{"message.type": "DELAY"}
		_, err := s.tables.Topics().Create(s.t.Context(), topic, nil)
		s.check(err)
		s.await("the proxy has the topic", func() bool { return s.ready(slave) && s.routeAt(slave, "later").writable > 0 })
		dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Network: network.New(s.clients.NewSockets())})
		s.check(err)
		conn, err := dialer.Dial(slave.Address(world.ProxyPort))
		s.check(err)
		defer conn.Close()

		slave.SetClock(-144 * time.Hour)
		ctx := metadata.AppendToOutgoingContext(s.t.Context(), "x-mq-client-id", "producer")
		codes := map[time.Duration]v2.Code{time.Hour: v2.Code_OK, 25 * time.Hour: v2.Code_ILLEGAL_DELIVERY_TIME}
		for delay, want := range codes {
			resp, err := v2.NewMessagingServiceClient(conn).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
				Topic: &v2.Resource{Name: "later"}, Body: []byte("x"),
				SystemProperties: &v2.SystemProperties{
					MessageId: "1", MessageType: v2.MessageType_DELAY, DeliveryTimestamp: timestamppb.New(time.Now().Add(delay)),
				},
			}}})
			if resp.GetStatus().GetCode() != want {
				t.Errorf("a delay of %v gets %v (%v), want %v", delay, resp.GetStatus(), err, want)
			}
		}
	})
}
