package app

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestToolsSeeLiteTopics(t *testing.T) {
	t.Parallel()
	c := newRig(t, "LITE").classic()
	parent := c.name.GetName()
	group := &config.Group{Name: parent + "-all", Attributes: map[string]string{
		rocketmq.AttributeLiteParent: parent, rocketmq.AttributeLiteWildcard: "true",
	}}
	_, err := c.broker.Config.Groups().Create(c.ctx(), group, nil)
	c.must(err)
	for _, name := range []string{"a", "b", "b"} {
		c.put("x", rocketmq.PropertyLiteTopic+"="+name)
	}
	asking := func(liteTopic string) fields {
		return fields{"parentTopic": parent, "group": group.GetName(), "liteTopic": liteTopic, "clientId": "c", "topK": "1"}
	}
	for _, x := range []struct {
		code       int32
		lite, want string
	}{
		{200074, "", `"` + parent + `":["` + group.GetName() + `"]`},
		{200075, "", `"liteTopicCount":2`},
		{200076, "b", `"maxOffset":2`},
		{200076, "unused", `"shardingToBroker":false`},
		{200077, "", `"liteTopicCount":-1`},
		{200078, "", `"lagCount":2,"liteTopic":"b"}]`},
		{200078, "", `"totalLagCount":3`},
		{200078, "a", `{"brokerOffset":1,"consumerOffset":0}`},
	} {
		if body := string(c.call(0, x.code, asking(x.lite), "").body); !strings.Contains(body, x.want) {
			t.Errorf("the answer to %d for %q lacks %s: %s", x.code, x.lite, x.want, body)
		}
	}
	progress := string(c.call(0, 208, fields{"consumerGroup": group.GetName()}, "").body)
	if strings.Count(progress, "brokerOffset") != 1 || !strings.Contains(progress, `"brokerOffset":3,"consumerOffset":0`) {
		t.Errorf("consumerProgress has not one row for all lite topics: %s", progress)
	}
	c.says(c.call(29, 200077, with(asking(""), "parentTopic", "other"), ""), "not bound to the topic other")
	c.says(c.call(17, 200076, with(asking("a"), "parentTopic", "absent"), ""), "does not exist")
}
