package entry

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestGraceCoversEveryRouteThatAClientMayHave(t *testing.T) {
	const grace = 45
	topic := NewTopic("T")
	for _, step := range []struct {
		now    int64
		write  int32
		perm   Perm
		queues int32
		end    int64
		change string
	}{
		{100, 8, PermWrite, 16, 145, "fewer queues"},
		{110, 4, PermWrite, 16, 155, "fewer again"},
		{120, 6, PermWrite, 16, 155, "more, but not all"},
		{160, 6, PermRead, 6, 205, "no permission, after the end"},
		{170, 6, PermWrite, 0, 0, "the permission is back"},
	} {
		next := topic.Clone() // a change that brings the old internal fields along cannot set them
		next.WriteQueues, next.Perm = step.write, step.perm
		topic = next.InheritInternalFields(topic, step.now, grace)
		if queues, end := topic.GraceQueuesAndEnd(); queues != step.queues || end != step.end {
			t.Errorf("%s: %d queues until %d", step.change, queues, end)
		}
	}
}

func TestNotesOnOtherGroupsOutlastChanges(t *testing.T) {
	topic, err := NewTopic("T").WithRemoteQueues(
		[]RemoteQueueData{{Broker: "c", WriteQueues: 1}, {Broker: "b", WriteQueues: 2}}, nil)
	if err == nil {
		topic, err = topic.WithRemoteQueues([]RemoteQueueData{{Broker: "c", WriteQueues: 3}}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	changed := NewTopic("T")
	changed.Order = true
	got := changed.InheritInternalFields(topic, 1, 1).RemoteQueues()
	if len(got) != 2 || got[0].WriteQueues != 2 || got[1].WriteQueues != 3 {
		t.Errorf("notes %v", got)
	}
	if imported := topic.InheritInternalFields(nil, 1, 1); imported.RemoteQueues() != nil {
		t.Errorf("an import has set %v", imported.RemoteQueues())
	}
}

func TestATopicNotesSinceWhenItHasAWindow(t *testing.T) {
	var topic *TopicConfig
	for i, step := range []struct{ window, since string }{{"2m", "0"}, {"2m", "0"}, {"1h", "0"}, {"0", ""}, {"1m", "4"}} {
		next := &TopicConfig{Attributes: map[string]string{rocketmq.AttributeDedupWindow: step.window}}
		topic = next.InheritInternalFields(topic, int64(i), 0)
		since := GetRawField(topic.UnknownFields, rocketmq.FieldDedupSince)
		if since != step.since || !topic.WithoutInternalFields().Equal(next) {
			t.Errorf("step %d: %+v", i, topic)
		}
	}
}

func TestANewNoteKeepsThatLiteTopicsAreDisplaced(t *testing.T) {
	topic := NewTopic("T")
	for i, step := range []struct {
		displaced map[string]bool
		want      bool
	}{{map[string]bool{"b": true}, true}, {nil, true}, {map[string]bool{"b": false}, false}} {
		var err error
		if topic, err = topic.WithRemoteQueues([]RemoteQueueData{{Broker: "b"}}, step.displaced); err != nil {
			t.Fatal(err)
		}
		if got := topic.RemoteQueues()[0].HasDisplacedLiteTopics; got != step.want {
			t.Errorf("after step %d, Displaced is %v", i, got)
		}
	}
}
