package app

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func (r *rig) expectAccepted(want ...v2.MessageType) {
	r.t.Helper()
	route, err := r.queryRoute()
	r.expect(v2.Code_OK)(route, err)
	if got := route.GetMessageQueues()[0].GetAcceptMessageTypes(); !slices.Equal(got, want) {
		r.t.Errorf("the route lists the types %v, want %v", got, want)
	}
}

func (r *rig) expectRefusal(code v2.Code, cause string, sys *props) {
	r.t.Helper()
	resp, err := r.trySend(r.message("refused", sys))
	r.expect(code)(resp, err)
	if text := resp.GetStatus().GetMessage(); !strings.Contains(text, cause) {
		r.t.Errorf("the refusal is %q, want the cause %q", text, cause)
	}
}

const wrongType = v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE

func TestAPriorityChoosesTheQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t, "PRIORITY")
	r.expectAccepted(v2.MessageType_PRIORITY)
	level := func(n int32) *props { return &props{Priority: &n} }
	r.expectRefusal(wrongType, "not NORMAL", nil)
	r.expectRefusal(v2.Code_BAD_REQUEST, "negative", level(-1))
	r.expectRefusal(wrongType, "a delivery time", &props{Priority: new(int32(1)), DeliveryTimestamp: timestamppb.Now()})
	r.expectRefusal(wrongType, "a message group", &props{Priority: new(int32(1)), MessageGroup: new("g")})

	r.send(r.message("0 in 0", level(0)), r.message("100 in 3", level(100)), r.message("2 in 2", level(2)))
	c := r.classic()
	if queue := c.put("1 in 1", "_SYS_MSG_PRIORITY_=1").Fields["queueId"]; queue != "1" {
		t.Errorf("the answer names queue %s, want 1", queue)
	}
	c.put("none in 0", "_SYS_MSG_PRIORITY_=3", "__SHARDINGKEY=g")
	for _, m := range r.take(5, &request{}) {
		sys := m.GetSystemProperties()
		got := fmt.Sprint("none in ", sys.GetQueueId())
		if sys.Priority != nil && sys.GetMessageType() == v2.MessageType_PRIORITY {
			got = fmt.Sprint(sys.GetPriority(), " in ", sys.GetQueueId())
		}
		if got != string(m.GetBody()) {
			t.Errorf("the priority and the queue are %q, want %q", got, m.GetBody())
		}
	}
}

func TestAMessageEntersOnlyItsOwnLiteTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	r.expectAccepted(v2.MessageType_LITE)
	r.expectRefusal(wrongType, "not NORMAL", nil)
	r.expectRefusal(v2.Code_ILLEGAL_LITE_TOPIC, `character "$"`, &props{LiteTopic: new("a$b")})
	r.expectRefusal(wrongType, "a priority", &props{LiteTopic: new("a"), Priority: new(int32(0))})
	c := r.classic()
	c.says(c.call(13, 310, c.sendFields("__LITE_TOPIC=a,b"), "refused"), `character ","`)

	const foreign = "%LMQ%$other$a"
	passedOn := r.message("a", &props{LiteTopic: new("a")})
	passedOn.UserProperties = map[string]string{record.PropertyInnerMultiDispatch: foreign}
	r.send(passedOn, r.message("b", &props{LiteTopic: new("b")}))
	r.send(r.message("a", &props{LiteTopic: new("a")}))
	c.put("c", "__LITE_TOPIC=c", "INNER_MULTI_DISPATCH="+foreign)
	queues := map[string]int32{}
	for _, m := range r.take(4, &request{}) {
		sys, name := m.GetSystemProperties(), string(m.GetBody())
		if sys.GetLiteTopic() != name || sys.GetMessageType() != v2.MessageType_LITE ||
			m.GetUserProperties()[record.PropertyInnerMultiDispatch] != "%LMQ%$"+r.name.GetName()+"$"+name {
			t.Errorf("a message of the lite topic %s arrives as %v", name, m)
		}
		if queue, seen := queues[name]; seen && queue != sys.GetQueueId() {
			t.Errorf("the lite topic %s is in the queues %d and %d", name, queue, sys.GetQueueId())
		}
		queues[name] = sys.GetQueueId()
	}
}

func TestOtherTopicsHaveNoLiteTopics(t *testing.T) {
	t.Parallel()
	r := newRig(t, "MIXED")
	r.expectAccepted(v2.MessageType_NORMAL, v2.MessageType_FIFO, v2.MessageType_DELAY, v2.MessageType_TRANSACTION)
	r.expectRefusal(wrongType, "not LITE", &props{LiteTopic: new("a")})
	r.expectRefusal(wrongType, "not PRIORITY", &props{Priority: new(int32(0))})
	const list = "%LMQ%$other$a,%LMQ%plain"
	passedOn := r.message("gRPC", nil)
	passedOn.UserProperties = map[string]string{record.PropertyInnerMultiDispatch: list}
	r.send(passedOn)
	r.classic().put("classic", "__LITE_TOPIC=a", "INNER_MULTI_DISPATCH="+list)
	for _, m := range r.take(2, &request{}) {
		if got := m.GetUserProperties()[record.PropertyInnerMultiDispatch]; got != "%LMQ%plain" {
			t.Errorf("the %s message names the light queues %q", m.GetBody(), got)
		}
	}
}

func TestARetryThatLeavesACrowdedQueueKeepsItsPriority(t *testing.T) {
	t.Parallel()
	const crowded = 5001
	r := newRig(t, "PRIORITY")
	backlog := make([]*v2.Message, crowded)
	for i := range backlog {
		backlog[i] = r.message("m", &props{Priority: new(int32(2))})
	}
	r.send(backlog...)
	failed := r.take(crowded, &request{BatchSize: 32})[crowded-1]
	r.expect(v2.Code_OK)(r.postpone(handleOf(failed), time.Millisecond))
	retry := r.take(1, &request{})[0].GetSystemProperties()
	if retry.GetMessageId() != failed.GetSystemProperties().GetMessageId() || retry.GetQueueOffset() != 0 ||
		retry.GetQueueId() != 2 || retry.GetPriority() != 2 {
		t.Errorf("got %v, want the first message in queue 2 of the retry topic", retry)
	}
}
