package app

import (
	"encoding/json"
	"testing"
)

func TestTheAdminLibraryAsksAboutAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", allowingAdmin)
	c, name := r.classic().join("TAG", "a||b"), r.name.GetName()
	c.putAll(3)
	c.call(0, 15, fields{"commitOffset": "1"}, "")
	c.eventually(343, nil, "", func(a reply) bool { return string(a.body) == `{"topicList":["`+name+`"]}` })
	r.awaitConnections(c)
	c.says(c.call(0, 345, nil, ""), `"subString":"a\|\|b"`)

	var body struct {
		ConsumeTimeSpanSet []struct {
			MessageQueue                                            struct{ QueueID int }
			MinTimeStamp, MaxTimeStamp, ConsumeTimeStamp, DelayTime int64
		}
	}
	if err := json.Unmarshal(c.call(0, 303, nil, "").body, &body); err != nil || len(body.ConsumeTimeSpanSet) == 0 {
		t.Fatalf("%+v, %v", body, err)
	}
	for _, s := range body.ConsumeTimeSpanSet {
		hasMessages := s.MessageQueue.QueueID == 0
		if s.MinTimeStamp > 0 != hasMessages || s.ConsumeTimeStamp != s.MinTimeStamp || s.MaxTimeStamp < s.MinTimeStamp ||
			!hasMessages && s.DelayTime != 0 {
			t.Errorf("%+v", s)
		}
	}
}

func TestTheAdminLibraryListsTopics(t *testing.T) {
	t.Parallel()
	r := newRig(t, "FIFO")
	c, name := r.classic(), r.name.GetName()
	c.says(c.call(0, 224, fields{"cluster": "DefaultCluster"}, ""), `"`+name+`"`)
	c.says(c.call(0, 224, fields{"cluster": "another"}, ""), `"topicList":\[\]`)
	order := fields{"namespace": "ORDER_TOPIC_CONFIG", "key": name}
	c.says(c.call(0, 219, order, ""), `"`+name+`":"`+c.call(0, 101, order, "").Fields["value"]+`"`)
	c.call(22, 219, fields{"namespace": "another"}, "")
}
