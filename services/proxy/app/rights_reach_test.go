package app

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestLookupsCountInTheQuota(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	free := r.may("Pub,Sub Topic:$").classic()
	free.put("x", "KEYS=k")
	byID, byKey := fields{"offset": offsetOf(free.put("x", "KEYS=k"))}, fields{"key": "k", "maxNum": "32"}
	free.eventually(12, byKey, "", func(a reply) bool { return succeeds(a) && len(free.records(a)) == 2 })
	free.eventually(33, byID, "", succeeds)
	for code, f := range map[int32]fields{12: byKey, 33: byID} {
		c := r.may(sub).classic()
		c.update(&configsyncv1.UpdateAccount{ReceiveBytes: new(int64(1))}) // a record overdraws it by a minute
		if got := c.records(c.call(0, code, f, "")); len(got) != 1 {
			t.Errorf("%d: %d messages with a quota of 1 byte", code, len(got))
		}
		c.call(19, 11, with(pullFields(0, 50*time.Millisecond), "consumerGroup", "TOOLS_CONSUMER"), "")
	}
}

// The name could also be read as the retries of the caller's own group in its own topic.
func TestARevocationEndsAReceiveFromTheRetriesOfAnotherGroup(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	const otherGroup = "Sub Group:$_$"
	retries := &v2.Resource{Name: strings.ReplaceAll("%RETRY%$_$", "$", r.name.GetName())}
	r.must(r.broker.AddTopic(t.Context(), retries.GetName(), "NORMAL"))
	user, ended := r.may(sub, member, otherGroup), make(chan received, 1)
	go func() {
		got, _ := user.receive(&request{
			MessageQueue: &v2.MessageQueue{Topic: retries}, LongPollingTimeout: durationpb.New(long),
		})
		ended <- got
	}()
	r.awaitMetric("proxy_receives", 1)
	user.revoke(otherGroup)
	r.expect(v2.Code_FORBIDDEN)(<-ended, nil)
}

func TestADenialHoldsForRetriesAndDeadLetters(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	name, admin := r.name.GetName(), r.may("Super").classic()
	pair, dead := "%RETRY%"+name+"_"+name, "%DLQ%"+name
	admin.call(0, 15, fields{"commitOffset": "0"}, "") // like a Go consumer, the group has no entry
	r.must(r.broker.AddTopic(t.Context(), dead, "MIXED"))
	barred := r.may("All Topic:*", "Sub Group:*")
	barred.change(&config.RightsChange{Change: &configsyncv1.RightsChange_Grant{Grant: &configsyncv1.Rules{
		Rules: []*config.Rule{{Resource: "Topic:" + name, Actions: []string{"Pub", "Sub"}, Deny: true}},
	}}})
	c := barred.classic()
	for _, topic := range []string{pair, dead, name} {
		send := with(admin.sendFields("RETRY_TOPIC="+name, "KEYS=k"), "b", topic, "j", "1")
		offset := offsetOf(admin.call(0, 310, send, "confidential"))
		pull := with(pullFields(0, long), "topic", topic, "consumerGroup", name+"-own")
		admin.call(0, 11, pull, "")
		lookup := fields{"topic": topic, "key": "k", "maxNum": "1"}
		admin.eventually(12, lookup, "", succeeds)
		c.call(16, 11, pull, "")
		c.call(16, 11, with(pull, "consumerGroup", "TOOLS_CONSUMER"), "")
		c.call(16, 12, lookup, "")
		c.call(16, 33, fields{"offset": offset}, "")
		c.call(16, 36, fields{"offset": offset, "delayLevel": "1", "group": name + "-own"}, "")
		c.call(16, 310, send, "forged")
	}
	c.call(16, 310, with(c.sendFields(), "b", pair), "forged")
	c = r.may("Sub Group:*").classic()
	c.call(0, 310, with(c.sendFields(), "b", "%RETRY%"+name), "as if the group had classic members")
	c.call(16, 310, with(c.sendFields(), "b", pair), "forged")
	r.expect(v2.Code_FORBIDDEN)(barred.receive(&request{
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: dead}}, LongPollingTimeout: durationpb.New(long),
	}))
}

func TestAProducerCannotNameAnotherOrigin(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	c, dead := r.may("Super").classic(), "%DLQ%"+r.name.GetName()
	offset := offsetOf(c.put("x", "DLQ_ORIGIN_TOPIC=other", "TANDEM_FIRST_TOPIC=other"))
	c.eventually(33, fields{"offset": offset}, "", succeeds)
	c.sendBack(fields{"offset": offset, "delayLevel": "-1", "group": r.name.GetName()})
	pull := with(pullFields(0, long), "topic", dead, "consumerGroup", "reader")
	if got := c.call(0, 11, pull, ""); len(c.records(got)) != 1 || strings.Contains(string(got.body), "other") {
		t.Errorf("the dead letter is %q", got.body)
	}
}

func TestAGroupDoesNotShowTheTopicsOfOthers(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	name := r.name.GetName()
	member := r.may("Super").classic().join("TAG", "*")
	member.awaitMembers(member.id)
	for grant, shown := range map[string]bool{"Get Topic:$": true, "Get Cluster:*": true, "Get Topic:other": false} {
		c := r.may("Get Group:$", grant).classic()
		if body := string(c.call(0, 203, nil, "").body); strings.Contains(body, `"topic":"`+name) != shown {
			t.Errorf("with %s: %s", grant, body)
		}
		if !shown {
			if a := c.call(16, 307, fields{"clientId": member.id}, ""); strings.Contains(a.Remark, name) {
				t.Errorf("the denial names the topic: %s", a.Remark)
			}
		}
	}
}
