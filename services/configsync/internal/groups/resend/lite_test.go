package resend

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
)

func TestTheIndexOfLiteCopies(t *testing.T) {
	var q inflight.Queue
	q.SetBounds(0, 2*maxIndexed)
	x, resp := NewLiteRetryIndex("G", "T", &q), &storagev1.GetResponse{NextQueueOffset: maxIndexed}
	for i, origin := range []string{"other", "T", "T"} {
		props := map[string]string{rocketmq.PropertyRetryTopic: origin, rocketmq.PropertyLiteTopic: "a"}
		resp.Messages = append(resp.Messages,
			&storagev1.StoredMessage{QueueOffset: int64(i), Message: &storagev1.Message{Properties: props}})
	}
	if x.Add(resp); x.NextReadRequest() != nil {
		t.Error("a full index reads on")
	}
	for _, want := range []int64{1, 2} {
		if offset, _ := x.FirstUnfinished("a"); offset != want {
			t.Fatalf("the first copy is at %d, want %d", offset, want)
		}
		q.TakeOffset(1, &inflight.Lease{DeliveryID: 1}, want)
		x.OfferDue(1, func(string) { t.Errorf("a copy is offered while offset %d is in flight", want) })
		q.Acknowledge(1, want, 1)
	}
	if _, found := x.FirstUnfinished("a"); found || len(x.topicByOffset)+len(x.offsetsByTopic) > 0 ||
		x.NextReadRequest().GetMaxMessages() != 2 {
		t.Errorf("finished copies left %v and %v; the next read is %v",
			x.topicByOffset, x.offsetsByTopic, x.NextReadRequest())
	}
	if q.SyncCommitted(1, 1, 0); x.IsValidFor(&q) {
		t.Error("the index outlasts a reset")
	}
}
