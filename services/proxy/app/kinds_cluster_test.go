package app

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// gather receives as a simple consumer until it has so many messages, and acknowledges them.
func (r *rig) gather(n int) (all []*v2.Message) {
	r.t.Helper()
	r.must(r.broker.Await(r.ctx(), "the messages", func() bool {
		got, err := r.receive(&request{LongPollingTimeout: durationpb.New(time.Second)})
		r.must(err)
		for _, m := range got.messages {
			all = append(all, m)
			r.expect(v2.Code_OK)(r.ack(handleOf(m)))
		}
		return len(all) >= n
	}))
	return all
}

func TestLiteTopicsAndPrioritiesInTwoBrokerGroupsWithWindows(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	lite := newRigAt(t, ownGroup(t), "", both)
	urgent := lite.on(lite.name.GetName() + "-urgent")
	for _, tables := range []*config.Client{lite.broker.Config, second.Config} {
		for r, kind := range map[*rig]string{lite: "LITE", urgent: "PRIORITY"} {
			_, err := tables.Topics().Create(r.ctx(), &config.Topic{
				Name: r.name.GetName(), ReadQueues: 4, WriteQueues: 4,
				Attributes: map[string]string{rocketmq.AttributeType: kind, rocketmq.AttributeDedupWindow: "2m"},
			}, nil)
			r.must(err)
		}
	}
	lite.must(lite.broker.AwaitWindows(lite.ctx(), 2))
	lite.must(second.AwaitWindows(lite.ctx(), 2))
	lite.awaitMetric(`proxy_broker_up{.*broker="broker-b"`, 1)
	liteTopicsKeepOrderWithoutRepeats(lite)
	prioritiesHoldInEachBrokerGroup(urgent)
}

func liteTopicsKeepOrderWithoutRepeats(r *rig) {
	r.bindGroup() // only in the first broker group
	names := strings.Split("abcdefgh", "")
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, names...))
	for i := range 2 {
		for _, name := range append(names, "x") {
			m := r.message(fmt.Sprint(name, i), &props{LiteTopic: &name})
			if first, repeat := r.send(m), r.send(m); first.GetOffset() != repeat.GetOffset() {
				r.t.Errorf("a send gets %v, and its repeat %v", first, repeat)
			}
		}
	}
	next, places, brokers := map[string]int64{}, map[string]string{}, map[string]bool{}
	for _, m := range r.gather(2 * len(names)) {
		name, offset := m.GetSystemProperties().GetLiteTopic(), m.GetSystemProperties().GetQueueOffset()
		broker, _, _ := strings.Cut(handleOf(m), "/")
		if name == "x" || offset != next[name] || string(m.GetBody()) != fmt.Sprint(name, offset) ||
			offset > 0 && places[name] != broker {
			r.t.Errorf("after %d messages from %q comes %v", next[name], places[name], m)
		}
		next[name], places[name], brokers[broker] = offset+1, broker, true
	}
	if len(brokers) != 2 {
		r.t.Errorf("the lite topics are in %v, want both broker groups", places)
	}
	r.expectNothing()
}

func prioritiesHoldInEachBrokerGroup(r *rig) {
	const each = 8 // the sends take the queues of both broker groups in turn
	for _, priority := range []int32{1, 3, 0} {
		for range each {
			r.send(r.message("m", &props{Priority: &priority}))
		}
	}
	levels := map[string][]int32{}
	for _, m := range r.gather(3 * each) {
		broker, _, _ := strings.Cut(handleOf(m), "/")
		levels[broker] = append(levels[broker], m.GetSystemProperties().GetPriority())
	}
	for broker, got := range levels {
		if len(levels) != 2 || !slices.Equal(slices.Compact(got), []int32{3, 1, 0}) {
			r.t.Errorf("%s, one of %d broker groups, gives the priorities %v", broker, len(levels), got)
		}
	}
	// A window holds within a broker group, whatever the priority of the repeat.
	c := r.twin(func(c *Config) { c.Storages, c.ConfigSyncs = r.broker.Addrs, r.broker.SyncAddrs }).classic()
	c.put("first", "DEDUP_KEY=job", "_SYS_MSG_PRIORITY_=1")
	c.put("repeat", "DEDUP_KEY=job", "_SYS_MSG_PRIORITY_=3")
	if got := r.gather(1); len(got) != 1 || string(got[0].GetBody()) != "first" {
		r.t.Errorf("received %v, want only the first message", got)
	}
	r.expectNothing()
}

func TestQuotasHoldForLiteTopicsAndPriorities(t *testing.T) {
	t.Parallel()
	for kind, sys := range map[string]func() *props{
		"LITE":     func() *props { return &props{LiteTopic: new("a")} },
		"PRIORITY": func() *props { return &props{Priority: new(int32(1))} },
	} {
		r, body := newSecuredRig(t, kind), strings.Repeat("x", 1000)
		user, other := r.may("Pub,Sub Topic:$", member), r.may("Pub,Sub Topic:$", member)
		if kind == "LITE" {
			r.bindGroup()
			r.expect(v2.Code_OK)(user.syncLite(user.ctx(), partialAdd, "a"))
			r.expect(v2.Code_OK)(other.syncLite(other.ctx(), partialAdd, "a"))
		}
		user.update(&configsyncv1.UpdateAccount{SendBytes: new(int64(1)), ReceiveBytes: new(int64(1))})
		user.send(r.message(body, sys())) // overdraws by a minute
		r.expect(v2.Code_TOO_MANY_REQUESTS)(user.trySend(r.message(body, sys())))
		r.expect(v2.Code_OK)(user.ack(handleOf(user.take(1, &request{})[0])))
		other.send(r.message(body, sys()))
		user.expectNothing()
		other.take(1, &request{})
	}
}

func TestAResentDeadLetterKeepsItsPriority(t *testing.T) {
	t.Parallel()
	r := newRig(t, "PRIORITY")
	r.send(r.message("urgent", &props{Priority: new(int32(9))}))
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.take(1, &request{})[0])))
	o := r.operator()
	o.finds(admin.FindingDeadLetters, "")
	o.resendsOne()
	if sys := r.take(1, &request{})[0].GetSystemProperties(); sys.GetPriority() != 9 || sys.GetQueueId() != 3 {
		t.Errorf("got %v, want the priority 9 in queue 3", sys)
	}
}

func TestAResentDeadLetterKeepsItsLiteTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "LITE")
	r.bindGroup()
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a"))
	r.sendLite("a0")
	r.expect(v2.Code_OK)(r.deadLetter(handleOf(r.takeLite(r.ctx(), false, "a0")[0])))
	o := r.operator()
	o.finds(admin.FindingDeadLetters, "")
	o.resendsOne()
	r.takeLite(r.ctx(), true, "a0")
}
