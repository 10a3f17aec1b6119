package app

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// awaitStats repeats a request until its answer matches a pattern.
func (c *classicClient) awaitStats(code int32, f fields, pattern string) {
	c.t.Helper()
	want := regexp.MustCompile(pattern)
	c.eventually(code, f, "", func(a reply) bool { return want.Match(a.body) })
}

func TestToolsSeeWhatIsInFlightAtAnotherProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member, tool := r.classic().joinAs(pushing), r.twin().classic()
	member.putAll(6)
	member.pulls(11, 0, 4)
	member.commit(1)
	row := r.name.GetName() + `"}:{"brokerOffset":6,"consumerOffset":1,"lastTimestamp":[1-9]\d+,"pullOffset":4}`
	tool.awaitStats(208, nil, row)
	tool.awaitStats(317, nil, row+`.*"totalDiff":[1-9]`)
	if a := tool.call(0, 317, fields{"isOrder": "true"}, ""); strings.Contains(string(a.body), r.name.GetName()+`"`) {
		t.Errorf("a topic without order is listed: %s", a.body)
	}
}

func TestToolsSeeWhatGRPCMembersHold(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	tool := r.classic()
	tool.putAll(2)
	r.take(2, &request{})
	tool.awaitStats(208, nil, `"brokerOffset":2,"consumerOffset":0,"lastTimestamp":0,"pullOffset":2}`)
}

func TestATopicThatARunningGroupHasDroppedIsNoLag(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member, tool, name := r.classic().joinAs(pushing), r.twin().classic(), r.name.GetName()
	member.putAll(3)
	member.pulls(11, 0, 1)
	member.commit(1)
	const row = `"brokerOffset":3,"consumerOffset":1,`
	tool.awaitStats(208, fields{"topic": ""}, row)

	member.call(0, 34, nil, fmt.Sprintf(
		`{"clientID":%q,"consumerDataSet":[{"groupName":%q,"subscriptionDataSet":[{"topic":"other"}]}]}`, member.id, name))
	tool.awaitStats(208, fields{"topic": ""}, `"offsetTable":{}`)
	tool.awaitStats(208, fields{"topicList": name}, row)
	if a := tool.call(0, 317, nil, ""); strings.Contains(string(a.body), `"topic":"`+name+`"`) {
		t.Errorf("the dropped topic is listed: %s", a.body)
	}

	member.nc.Close()
	tool.awaitStats(208, fields{"topic": ""}, row) // nothing shows what a group without members needs
}

func TestBrokerPermissionClosesABrokerGroupAtAllProxies(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRig(t, "NORMAL", both, func(c *Config) { c.Classic.AllowAdmin = true })
	name := r.name.GetName()
	r.must(second.AddTopic(r.ctx(), name, "NORMAL"))
	tool, c := r.classic(), r.twin(both).classic()
	tool.call(16, 25, nil, "brokerPermission=4\n") // it could mean either broker group
	tool.common["bname"], c.common["bname"] = "broker-b", "broker-b"
	c.call(16, 25, nil, "brokerPermission=4\n") // this proxy allows no changes
	tool.call(3, 25, nil, "brokerPermission=4\ndeleteWhen=05\n")
	c.awaitStats(26, nil, "brokerPermission=6\n")
	set := func(perm string) {
		tool.call(0, 25, nil, "brokerPermission="+perm+"\n")
		c.awaitStats(26, nil, "brokerPermission="+perm+"\n")
		c.awaitRoute(name, "broker-a:4:6 broker-b:4:"+perm)
	}

	set("4")
	c.call(0, 310, c.sendFields(), "by the old route")
	c.pulls(11, 0, 1)
	held := c.begin(11, pullFields(1, long), "")
	set("2")
	c.call(0, 310, c.sendFields(), "not to be read yet")
	c.is(16, held())
	c.call(16, 11, pullFields(0, long), "")

	set("0")
	tool.call(0, 100, fields{"namespace": "ORDER_TOPIC_CONFIG", "key": name, "value": "broker-a:4;broker-b:4"}, "")
	c.eventually(310, c.sendFields(), "ordered", func(a reply) bool { return a.Code == 16 })
	set("6")
	c.call(0, 310, c.sendFields(), "ordered")
	c.pulls(11, 1, 2)
}
