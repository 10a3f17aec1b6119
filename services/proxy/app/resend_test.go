package app

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// operator is the rig's broker group as tandemctl sees it.
type operator struct {
	*rig
	c *admin.Cluster
}

func (r *rig) operator() operator {
	o := admin.Options{Timeout: long, Patience: long}
	c, err := admin.Open(r.t.Context(), slices.Concat(r.broker.Addrs, r.broker.SyncAddrs), o)
	r.must(err)
	r.t.Cleanup(func() { c.Close() })
	return operator{r, c}
}

// finds waits for a finding with a text, and returns the description that has it.
func (o operator) finds(code, text string) (d *admin.GroupDescription) {
	o.t.Helper()
	err := o.broker.Await(o.t.Context(), code+": "+text, func() bool {
		d, _ = o.c.DescribeGroup(o.t.Context(), o.name.GetName())
		return d != nil && slices.ContainsFunc(d.Findings, func(f admin.Finding) bool {
			return f.Code == code && strings.Contains(f.Text, text)
		})
	})
	if err != nil {
		o.t.Fatalf("%v: %+v", err, d)
	}
	return d
}

func (o operator) resend() (admin.Resent, error) {
	result, err := o.c.Resend(o.t.Context(), admin.DeadLetterQuery{Group: o.name.GetName()}, admin.ResendOptions{})
	return result.Total(), err
}

func (o operator) resendsOne() {
	o.t.Helper()
	if done, err := o.resend(); err != nil || done.Sent != 1 {
		o.t.Fatalf("%+v, %v", done, err)
	}
}

func TestResendToAGRPCConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	_, _, err := greet(r.ctx(), r, r.consumerSettings())
	r.must(err)
	sent := r.message("body", &props{Tag: new("tag"), Keys: []string{"k1", "k2"}})
	sent.UserProperties = map[string]string{"p": "v"}
	id := r.send(sent).GetMessageId()
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.take(1, &request{})[0])))
	o := r.operator()
	r.must(r.broker.Await(t.Context(), "one gRPC member", func() bool {
		if members := o.finds(admin.FindingDeadLetters, id).Members; len(members) == 1 && members[0].Protocol == "gRPC" {
			return true
		}
		_, _, err := greet(r.ctx(), r, r.consumerSettings()) // the proxy gives up a join that takes a second
		r.must(err)
		return false
	}))
	o.resendsOne()
	m := r.take(1, &request{})[0]
	if sys := m.GetSystemProperties(); string(m.GetBody()) != "body" || m.GetTopic().GetName() != r.name.GetName() ||
		sys.GetMessageId() != id || sys.GetTag() != "tag" || !slices.Equal(sys.GetKeys(), []string{"k1", "k2"}) ||
		sys.GetDeliveryAttempt() != 1 || sys.GetDeadLetterQueue() != nil ||
		!maps.Equal(m.GetUserProperties(), map[string]string{"p": "v"}) {
		t.Errorf("the consumer gets %v", m)
	}
}

func TestResendToAClassicConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, o, id := r.classic().joinAsPush(), r.operator(), "ID"+r.name.GetName()
	retry := func(offset int) fields { return with(pullFields(offset, long), "topic", c.retryTopic()) }
	original := c.put("body", "UNIQ_KEY="+id, "TAGS=tag", "KEYS=k1 k2", "p=v")
	c.sendBack(fields{"offset": offsetOf(original), "delayLevel": "1"})
	offset := fmt.Sprint(c.records(c.begin(11, retry(0), "")())[0].PhysicalOffset)
	c.sendBack(fields{"offset": offset, "delayLevel": "18"})
	c.call(0, 15, fields{"commitOffset": "1", "topic": c.retryTopic()}, "")
	if d := o.finds(admin.FindingPoison, id); len(d.Members) != 1 || d.Members[0].Protocol != "classic" {
		t.Errorf("members: %+v", d.Members)
	}
	c.sendBack(fields{"offset": offset, "delayLevel": "-1"})
	o.finds(admin.FindingDeadLetters, id)
	o.resendsOne()
	v := c.records(c.begin(11, retry(1), "")())[0]
	if string(v.Body) != "body" || v.ReconsumeTimes != 0 || property(v, "RETRY_TOPIC") != r.name.GetName() ||
		property(v, "UNIQ_KEY") != id || property(v, "TAGS") != "tag" || property(v, "KEYS") != "k1 k2" || property(v, "p") != "v" {
		t.Errorf("the consumer gets %+v", v)
	}
}

func TestAClassicPullConsumerWithAWrongTag(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, o := r.classic().join("TAG", "shipepd"), r.operator()
	c.awaitMembers(c.id)
	sent := c.put("body", "TAGS=shipped")
	c.call(0, 15, fields{"commitOffset": "0"}, "")
	o.finds(admin.FindingNoMatch, `"shipped" (1)`)
	c.sendBack(fields{"offset": offsetOf(sent), "delayLevel": "-1"})
	o.finds(admin.FindingDeadLetters, "1 dead letter")
	if done, err := o.resend(); !errors.Is(err, coordinator.ErrNoRetryTopic) || done.Sent != 0 {
		t.Errorf("%+v, %v", done, err)
	}
}
