package app

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// batchBody encodes messages that have no properties.
func batchBody(bodies ...string) string {
	var b []byte
	for _, body := range bodies {
		b = append(binary.BigEndian.AppendUint32(b, uint32(22+len(body))), make([]byte, 12)...)
		b = append(append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...), 0, 0)
	}
	return string(b)
}

func TestAnEmptyBodyOfABatchIsDeliveredAndCanBecomeADeadLetter(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, want := r.classic(), []string{"", "b", ""}
	c.call(0, 320, c.sendFields(), batchBody(want...))
	for _, m := range r.take(len(want), &request{}) {
		if len(m.GetBody()) == 0 {
			r.expect(v2.Code_OK)(r.deadLetter(handleOf(m)))
		}
	}
	reader := r.name.GetName() + "-classic"
	c.common["consumerGroup"], c.common["group"] = reader, reader
	got := c.records(c.begin(11, pullFields(0, long), "")())
	if !slices.Equal(bodiesOf(got), want) {
		t.Fatalf("pulled %q, want %q", bodiesOf(got), want)
	}
	for _, level := range []string{"1", "-1"} { // a retry, and a dead letter
		c.sendBack(fields{"offset": fmt.Sprint(got[0].PhysicalOffset), "delayLevel": level})
	}
	for group, count := range map[string]string{r.name.GetName(): "2", reader: "1"} {
		c.eventually(30, fields{"topic": "%DLQ%" + group}, "", func(a reply) bool { return a.Fields["offset"] == count })
	}
}

func TestClientsWithLongIDsAreMembersAndLockQueues(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	a, b := r.classic(), r.twin().classic()
	common := strings.Repeat("i", 4096-len(a.id))
	a.id, b.id = common+a.id, common+b.id
	a.join("TAG", "*")
	b.join("TAG", "*").awaitMembers(a.id, b.id)
	if !a.locks() || b.locks() {
		t.Error("the first has not got the queue alone")
	}
	c := r.classic()
	c.says(c.call(1, 34, nil, fmt.Sprintf(`{"clientID":%q}`, a.id+"x")), "instanceName")
}

func TestTheLargestReplyReachesAClientAtAnotherProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	asker, replier := r.classic(), r.twin().classic()
	replier.id += strings.Repeat("i", 300)
	asker.id += strings.Repeat("i", 300)
	asker.join("TAG", "*")
	replier.join("TAG", "*").awaitMembers(asker.id, replier.id) // both proxies are connected to the coordinator
	asker.awaitMembers(asker.id, replier.id)
	asker.put("question", "REPLY_TO_CLIENT="+asker.id)
	to := property(replier.records(replier.begin(11, pullFields(0, long), "")())[0], "REPLY_TO_CLIENT")

	body := strings.Repeat("x", record.DefaultMaxBody)
	// Each reply must arrive whole. On a busy machine its confirmation can miss the request's time, so it has five tries.
	var answer reply
	for range 5 {
		replied := replier.begin(325, replier.sendFields("REPLY_TO_CLIENT="+to, "p="+strings.Repeat("p", 32000)), body)
		pushed := asker.pushed(326)
		_, err := asker.nc.Write(frame.Append(nil, &frame.Command{Flag: frame.FlagResponse, Opaque: pushed.Opaque}, 0))
		r.must(err)
		if string(pushed.body) != body {
			t.Fatalf("the reply has %d bytes", len(pushed.body))
		}
		if answer = replied(); !strings.Contains(answer.Remark, "has not answered") {
			break
		}
	}
	replier.is(0, answer)
}

// After a reset, a client gives a queue up by a one-way unlock, and locks it again at once.
func TestALockDoesNotOvertakeTheUnlockBeforeIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	a, b := r.classic().join("TAG", "*"), r.classic().join("TAG", "*")
	a.awaitMembers(a.id, b.id)
	for round := range 10 {
		a.put("x")
		a.begin(15, fields{"commitOffset": fmt.Sprint(round + 1)}, "") // The unlock waits for this commit.
		unlocked := a.begin(42, nil, a.lockBody())
		locked := a.begin(41, nil, a.lockBody())
		if unlocked().Code == 0 && locked().Code == 0 && b.locks() {
			t.Fatalf("both members have the lock in round %d", round)
		}
	}
}
