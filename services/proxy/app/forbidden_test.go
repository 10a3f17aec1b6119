package app

import (
	"testing"
	"time"
)

func TestAForbiddenTopicIsRefusedToClassicPushConsumersOnly(t *testing.T) {
	t.Parallel()
	const forbid, pull, noPermission = 353, 11, 16
	r := newRig(t, "NORMAL", allowingAdmin)
	c, other := r.classic(), fields{"consumerGroup": r.name.GetName() + "-other", "queueOffset": "0", "maxMsgNums": "1", "sysFlag": "0"}
	refused := func(a reply) bool { return a.Code == noPermission }
	readable := func(f fields, want string) {
		t.Helper()
		c.says(c.call(0, forbid, f, ""), `"readable":`+want)
	}
	readable(nil, "true")
	holder := r.classic()
	held := holder.begin(pull, pullFields(0, time.Minute), "")
	readable(fields{"readable": "false"}, "false")
	readable(fields{"readable": "true", "topic": "another"}, "true") // lifts nothing else
	readable(nil, "false")
	c.says(c.eventually(pull, pullFields(0, 0), "", refused), "--forbidden-topics")
	c.put("a")
	holder.is(noPermission, held())
	c.eventually(pull, other, "", succeeds)
	for _, flags := range []string{"4", "7", "22"} { // a pull consumer, postSubscriptionWhenPull, a lite pull consumer
		c.eventually(pull, with(pullFields(0, 0), "sysFlag", flags, "subscription", "*"), "", succeeds)
	}

	c.call(1, forbid, fields{"readable": "no"}, "")
	readable(fields{"readable": "true"}, "true")
	c.eventually(pull, pullFields(0, 0), "", succeeds)
}

func TestGRPCConsumersReadAForbiddenTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", allowingAdmin)
	r.classic().call(0, 353, fields{"readable": "false"}, "")
	r.send(r.message("a", nil))
	if got := r.take(1, &request{}); string(got[0].GetBody()) != "a" {
		t.Errorf("got %v", got)
	}
}

func TestAWokenPullGetsTheChecksOfANewOne(t *testing.T) {
	t.Parallel()
	const pull, noPermission = 11, 16
	for name, forbid := range map[string]func(*classicClient){
		"a disabled group": func(c *classicClient) {
			c.call(0, 200, nil, `{"groupName":"`+c.name.GetName()+`","consumeEnable":false}`)
		},
		"a topic that is only written": func(c *classicClient) {
			c.call(0, 17, fields{"readQueueNums": "4", "writeQueueNums": "4", "perm": "2", "topicFilterType": "SINGLE_TAG"}, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL", allowingAdmin)
			c, holder := r.classic(), r.classic()
			subscribing := func(wait time.Duration) fields {
				return with(pullFields(0, wait), "sysFlag", "6", "subscription", "*")
			}
			held := holder.begin(pull, subscribing(time.Minute), "")
			holder.call(0, 30, nil, "") // The proxy has read the pull.
			forbid(c)
			c.eventually(pull, subscribing(0), "", func(a reply) bool { return a.Code == noPermission })
			c.put("a")
			holder.is(noPermission, held())
		})
	}
}
