package sends

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// preparedOneWaySend returns a one-way send of some messages after prepareBatch.
func preparedOneWaySend(t *testing.T, topic string, count int) *pendingSend {
	t.Helper()
	s := overloadServer()
	x := &pendingSend{
		sendRequest: sendBornAt(connAtPortOf(s, nil), time.Now(), frame.FlagOneWay), ctx: t.Context(), broker: s.brokers[0],
	}
	for range count {
		x.messages = append(x.messages, produce.Message{Topic: topic})
	}
	if err := x.prepareBatch(); err != nil {
		t.Fatal(err)
	}
	return x
}

func wantUnrefusableOfItsSender(t *testing.T, x *pendingSend, batch route.Batch) {
	t.Helper()
	if !batch.Unrefusable || batch.Sender != x.conn {
		t.Errorf("Unrefusable is %t, and the sender is kept: %t", batch.Unrefusable, batch.Sender == x.conn)
	}
}

func TestThePartsOfAOneWayBatchAreUnrefusableAndCountForTheirSender(t *testing.T) {
	x := preparedOneWaySend(t, "parent", 3)
	for i := range x.messages {
		x.homeByMessage = append(x.homeByMessage, route.QueueData{Broker: x.conn.service.brokers[i%2].Broker})
	}
	parts := x.splitByHome()
	if len(parts) != 2 || len(parts[0].batch.Messages) != 2 || len(parts[1].batch.Messages) != 1 {
		t.Fatalf("the parts are %+v", parts)
	}
	for _, p := range parts {
		wantUnrefusableOfItsSender(t, x, p.batch)
	}
}

func TestAOneWayRetryIsUnrefusableAndCountsForItsSender(t *testing.T) {
	x := preparedOneWaySend(t, "%RETRY%billing", 1)
	wantUnrefusableOfItsSender(t, x, x.batch)
}
