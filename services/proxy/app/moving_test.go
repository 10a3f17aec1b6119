package app

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// joinAsPush sends the heartbeat of a push consumer, which also reads the group's retry topic.
func (c *classicClient) joinAsPush() *classicClient {
	c.t.Helper()
	c.call(0, 34, nil, fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"groupName":%q,"messageModel":"CLUSTERING",
		"subscriptionDataSet":[{"topic":%[2]q},{"topic":"%%RETRY%%%[2]s"}]}]}`, c.id, c.name.GetName()))
	c.awaitMembers(c.id)
	return c
}

func (c *classicClient) retryTopic() string { return "%RETRY%" + c.name.GetName() }

// leave ends the rig's gRPC member. The proxy answers OK also when it has given up on a slow coordinator.
func (r *rig) leave() {
	r.t.Helper()
	tool := r.classic()
	r.must(r.broker.Await(r.ctx(), "a group without members", func() bool {
		r.expect(v2.Code_OK)(r.NotifyClientTermination(r.ctx(), &v2.NotifyClientTerminationRequest{Group: r.name}))
		return tool.begin(203, nil, "")().Code == 206
	}))
}

// awaitLag waits until the group has so much lag in all of its topics together.
func (r *rig) awaitLag(want int64) {
	r.t.Helper()
	r.must(r.broker.Await(r.ctx(), fmt.Sprint("a lag of ", want), func() bool {
		sum := int64(0)
		r.must(r.broker.Config.Offsets().LagOfAllQueues(r.ctx(), r.name.GetName(), "", func(l *config.Lag) error {
			sum += l.GetLag()
			return nil
		}))
		return sum == want
	}))
}

func TestRetriesFollowAGroupToGRPC(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, name := r.classic().joinAsPush(), r.name.GetName()
	back := func(offset, level string) { c.sendBack(fields{"offset": offset, "delayLevel": level}) }
	back(offsetOf(c.put("twice", "UNIQ_KEY=A", "TAGS=tag", "p=v")), "1")
	first := c.records(c.begin(11, with(pullFields(0, long), "topic", c.retryTopic()), "")())[0]
	back(fmt.Sprint(first.PhysicalOffset), "1")
	c.records(c.begin(11, with(pullFields(1, long), "topic", c.retryTopic()), "")())
	c.call(0, 15, fields{"commitOffset": "1", "topic": c.retryTopic()}, "")
	back(offsetOf(c.put("delayed", "UNIQ_KEY=B", "TAGS=tag", "p=v")), "2") // 5 s
	c.call(0, 15, fields{"commitOffset": "2"}, "")
	c.call(0, 35, fields{"clientID": c.id}, "")

	got, messages := map[string]string{}, r.take(2, &request{})
	for _, m := range messages {
		sys := m.GetSystemProperties()
		got[string(m.GetBody())] = fmt.Sprintln(m.GetTopic().GetName(), sys.GetMessageId(), sys.GetDeliveryAttempt(),
			sys.GetTag(), m.GetUserProperties())
	}
	want := map[string]string{"twice": name + " A 3 tag map[p:v]\n", "delayed": name + " B 2 tag map[p:v]\n"}
	if !maps.Equal(got, want) {
		t.Errorf("received %q, want %q", got, want)
	}
	r.awaitLag(2)
	r.expect(v2.Code_OK)(r.ack(handleOf(messages[0]), handleOf(messages[1])))
	r.awaitLag(0)
	r.expectNothing()
}

func TestRetriesFollowAGroupToClassic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, name := r.classic(), r.name.GetName()
	receive := func() string { return handleOf(r.take(1, &request{InvisibleDuration: durationpb.New(time.Hour)})[0]) }
	c.put("twice", "UNIQ_KEY=A")
	r.expect(v2.Code_OK)(r.postpone(receive(), time.Millisecond))
	r.expect(v2.Code_OK)(r.postpone(receive(), time.Hour))
	c.put("finished")
	r.expect(v2.Code_OK)(r.ack(receive()))
	c.put("invisible", "UNIQ_KEY=B")
	receive()
	aside := c.retryTopic() + "_" + name
	r.must(r.broker.AddTopic(r.ctx(), aside, "NORMAL"))
	setAside := func(body, id, origin string) {
		m := &client.Message{
			Topic: aside, QueueId: new(int32(0)), Body: []byte(body), ReconsumeTimes: 4,
			Properties: map[string]string{"UNIQ_KEY": id, "RETRY_TOPIC": origin},
		}
		r.must(r.broker.Await(r.ctx(), "a put", func() bool {
			result, err := r.broker.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
			return err == nil && result.GetStatus() == client.StatusOK
		}))
	}
	setAside("aside", "C", name)
	receive()
	r.leave()
	c.put("new")
	r.awaitLag(4)

	if offset := c.joinAsPush().call(0, 14, nil, "").Fields["offset"]; offset != "3" {
		t.Errorf("the classic member begins at %s, want 3", offset)
	}
	setAside("of another group", "X", "other")
	setAside("late", "D", name)
	got, count := map[string]string{}, 0
	for count < 4 {
		for _, v := range c.records(c.begin(11, with(pullFields(count, long), "topic", c.retryTopic()), "")()) {
			got[string(v.Body)] = fmt.Sprintln(property(v, "RETRY_TOPIC"), property(v, "UNIQ_KEY"), v.ReconsumeTimes)
			count++
		}
	}
	want := map[string]string{
		"twice": name + " A 2\n", "invisible": name + " B 1\n", "aside": name + " C 5\n", "late": name + " D 4\n",
	}
	if !maps.Equal(got, want) {
		t.Errorf("pulled %q, want %q", got, want)
	}
	r.awaitLag(5)
	c.call(0, 15, fields{"commitOffset": "4"}, "")
	c.call(0, 15, fields{"commitOffset": "4", "topic": c.retryTopic()}, "")
	r.awaitLag(0)
}

// A consumer that reads no retry topic, such as a lite pull consumer, gets a failed message from its queue.
func TestAPullConsumerBeginsAtTheFirstFailedMessage(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c := r.classic()
	c.put("failed")
	r.expect(v2.Code_OK)(r.postpone(handleOf(r.take(1, &request{})[0]), time.Hour))
	r.leave()
	c.join("TAG", "*").awaitMembers(c.id)
	if offset := c.call(0, 14, nil, "").Fields["offset"]; offset != "0" {
		t.Errorf("it begins at %s", offset)
	}
}
