package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// resendLite resends one dead letter of the lite group G for each of these lite topics, which have all expired.
func (r *rig) resendLite(names ...string) *keeper {
	k := &keeper{rig: r, messages: map[string][]*storagev1.StoredMessage{}}
	r.storage = k
	r.handOver(0)
	r.put("T", 0, 5)
	for i, name := range names {
		r.must(k.Put(r.ctx(), &storagev1.Message{Topic: "%DLQ%G", Properties: map[string]string{
			rocketmq.PropertyDeadTopic: "T", rocketmq.PropertyLiteTopic: name,
		}}, 0))
		results, err := k.resend(int64(i))
		r.must(err)
		r.check(results[0].GetTopic() == "%RETRY%G_T" == (name != ""), "the result for %q is %v", name, results[0])
	}
	r.awaitResent()
	return k
}

// awaitResent lets a member without lite topics call, and waits until the coordinator has offered the copies.
func (r *rig) awaitResent() {
	_, err := r.tryLite("bystander", &request{})
	r.must(err)
	pass(2 * saveInterval)
}

func TestAResentLiteMessageReachesOnlyItsSubscriberInOrder(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.subscribe("two", "b")
		k := r.resendLite("late", "a", "a", "b", "")
		r.check(len(k.messages) == 3, "the log has other topics than dead letters, retries and notes: %v", k.messages)
		r.expectLite("bystander", "")
		first := r.expectLite("one", "resent1")
		r.ack(r.expectLite("two", "resent3")...)
		r.awaitResent()
		r.expectLite("one", "")
		r.after(time.Millisecond, func() { r.ack(first...) })
		r.ack(r.expectLiteAfter(time.Millisecond, "one", "resent2")...)

		r.subscribe("two", "late")
		r.putLite("late", 1)
		r.awaitResent()
		r.ack(r.expectLite("two", "late0 resent0")...)
		r.awaitResent()
		r.check(r.tables.Offsets("%RETRY%G_T", "G")[0].Offset == 4, "the copies still count as lag")
		r.check(len(r.tables.Offsets("T", "G")) == 0, "the group has got offsets in the parent topic")
	})
}

func TestResentLiteMessagesOutlastTheirCoordinator(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"a planned change": func(r *rig) { r.handOver(time.Second) },
		"a crash":          func(r *rig) { r.restart(r.snapshot(), r.log.ReadableOffset) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.bind()
				r.subscribe("one", "a")
				r.resendLite("b", "a", "a", "a")
				r.ack(r.expectLite("one", "resent1")...)
				held := r.expectLite("one", "resent2")
				change(r)
				r.subscribe("two", "b")
				r.awaitResent()
				r.expectLite("one", "")
				r.ack(held...)
				r.expectLite("one", "resent3")
				r.expectLite("two", "resent0")
				r.check(len(r.tables.Offsets("T", "G")) == 0, "the group has got offsets in the parent topic")
			})
		})
	}
}

func TestAResentLiteMessageHasAllItsAttempts(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
		r.subscribe("one", "a")
		r.resendLite("a")
		r.subscribe("two", "a")
		r.expectLite("one", "a!")
		r.awaitResent()
		for _, suspends := range []bool{true, true, false, false} {
			m := r.expectLite("two", "resent0")[0]
			r.check(m.action == configsyncv1.LeaseAction_LEASE_ACTION_DELIVER, "the message is given up early")
			r.send(0, 0, &configsyncv1.Settlement{Handle: m.handle, Outcome: later, Suspend: suspends})
		}
		m := r.expectLite("two", "resent0")[0]
		r.check(m.action == configsyncv1.LeaseAction_LEASE_ACTION_DEAD_LETTER, "the message gets a third attempt")
	})
}

func TestARepeatedRequestGetsItsResentLiteMessageAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteWildcard, "true")
		r.resendLite("a")
		for range 2 {
			got, err := r.tryLite("one", &request{AttemptId: "same"})
			r.check(err == nil && got.text == "resent0", "the member has got %q, %v", got.text, err)
		}
	})
}

func TestAGroupWithResentLiteMessagesCanBecomeOrdinary(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.resendLite("a")
		r.setGroup(func(g *entry.GroupConfig) { g.Attributes = nil })
		r.handOver(0)
		got := r.lease(&request{Start: latest})
		r.check(len(got) == 1 && got[0].Source == receipt.Retry, "the group has got %v, want only the copy", got)
		r.put("T", 0, 1)
		r.expect(&request{}, 5)
	})
}

func TestResentLiteMessagesLetOtherLiteTopicsTakeTurns(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b")
		r.resendLite("a", "a", "a")
		r.putLite("b", 1)
		for _, want := range []string{"resent0", "b0", "resent1", "resent2"} {
			got, err := r.tryLite("one", &request{MaxMessages: 1})
			r.check(err == nil && got.text == want, "the member has got %q, %v, want %q", got.text, err, want)
			r.ack(got.messages...)
		}
	})
}
