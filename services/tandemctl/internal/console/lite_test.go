package console

import (
	"maps"
	"testing"
)

func TestFormsCreateLiteTopicsAndLiteGroups(t *testing.T) {
	d := newDesk(t)
	for path, form := range map[string]string{
		"/topic/create": "name=chat&type=LITE&expiry=2h",
		"/group/create": "name=chat&parent=chat&model=exclusive&factor=80",
	} {
		d.post(path, d.post(path, "step=review&"+form, 200), 200, "is created")
	}
	topics, _ := d.c.TopicTable().Get(t.Context(), "chat")
	want := map[string]string{"message.type": "LITE", "lite.topic.expiration": "120"}
	if len(topics) != 2 || !maps.Equal(topics[0].Value.GetAttributes(), want) {
		t.Errorf("the topic is %v, want the attributes %v in both broker groups", topics, want)
	}
	change := "step=review&name=chat&parent=chat&was.parent=chat&model=wildcard&was.model=exclusive"
	d.post("/group/change", d.post("/group/change", change, 200), 200, "any member")
	groups, _ := d.c.GroupTable().Get(t.Context(), "chat")
	want = map[string]string{"lite.bind.topic": "chat", "lite.sub.wildcard": "true", "priority.factor": "80"}
	if len(groups) != 2 || !maps.Equal(groups[0].Value.GetAttributes(), want) {
		t.Errorf("the group is %v, want the attributes %v in both broker groups", groups, want)
	}

	d.post("/send", "step=review&topic=chat&body=x&lite_topic=a", 200, "Lite topic", "to chat on b?")
	d.post("/send", "step=review&topic=chat&body=x&lite_topic=b", 200, "to chat on a?")
	for _, x := range [][3]string{
		{"/topic/create", "name=n&expiry=2h", "needs a topic of the type LITE"},
		{"/topic/create", "name=n&type=LITE&expiry=5m", `cannot be "5m"`},
		{"/group/create", "name=n&model=exclusive", "Parent topic is empty"},
		{"/send", "topic=chat&body=x", "Lite topic is missing"},
		{"/send", "topic=chat&body=x&lite_topic=a.b", `Lite topic cannot be "a.b"`},
		{"/send", "topic=chat&body=x&lite_topic=a&broker=a", "a belongs to the broker group b"},
		{"/send", "topic=chat&body=x&lite_topic=a&delay=1s", "Delay does not go with"},
		{"/send", "topic=t&body=x&priority=1", "Priority needs a topic of the type PRIORITY"},
		{"/reset", "group=chat&topic=chat&to=latest&lite_topic=a.b", `Lite topic cannot be "a.b"`},
	} {
		d.post(x[0], "step=review&"+x[1], 400, x[2])
	}
}
