package app

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// routed marks a put as a proxy does.
func routed(r *storagev1.PutRequest) { r.Message.Routed = new(true) }

// sentOn makes a put of a consumed message, with further properties given as name=value.
func sentOn(m *storagev1.StoredMessage, properties ...string) func(*storagev1.PutRequest) {
	return func(r *storagev1.PutRequest) {
		later(properties...)(r)
		all := maps.Clone(m.GetMessage().GetProperties())
		maps.Copy(all, r.GetMessage().GetProperties())
		r.Message.Properties, r.Message.Tag = all, ""
		routed(r)
	}
}

func inAnHour() string { return fmt.Sprint("TIMER_DELIVER_MS=", time.Now().Add(time.Hour).UnixMilli()) }

func TestASendCancelsATimedMessage(t *testing.T) {
	t.Parallel()
	n, at := alone(t).start().awaitWritable(), inAnHour()
	for _, id := range []string{"kept", "plain", "prefixed", "plain"} {
		n.put([]byte(id), later(at, "UNIQ_KEY="+id))
	}
	n.put([]byte("of another topic"), later(at, "TIMER_DEL_UNIQKEY=kept"), to("Other", 0))
	n.put([]byte("of another time"), later("TIMER_DELAY_SEC=60", "TIMER_DEL_UNIQKEY=kept"))
	n.awaitWaiting(0, 4, 0)
	n.put([]byte("x"), later(at, "TIMER_DEL_UNIQKEY=plain"))
	n.put([]byte("x"), later(at, "TIMER_DEL_UNIQKEY="+laterTopic+"+prefixed"))
	n.awaitWaiting(0, 1, 0)
	n.halt()
	n.removeIndex()
	n.start().awaitWaiting(0, 1, 0)
	n.wantBodies(laterTopic)
}

func TestATimedMessageThatIsSentOnDoesNotWaitAgain(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	n.put([]byte("timed"), later("TIMER_DELAY_MS=1"))
	n.awaitWaiting(0, 0, 0)
	m := n.queued(laterTopic)[0]
	if r := n.put([]byte("x"), sentOn(m)); r.GetQueueOffset() < 0 {
		t.Errorf("%v waits again", m)
	}
	if r := n.put([]byte("x"), sentOn(m, "TRAN_MSG=true", "PGROUP=g")); r.GetTransactionId() == "" {
		t.Errorf("in a transaction: %v", r)
	}
	n.put([]byte("a new level"), sentOn(m, "DELAY=18"))
	n.put([]byte("a new time"), later("TIMER_OUT_MS=1000", inAnHour()), routed)
	n.awaitWaiting(1, 1, 1)
}

func TestAMessageThatIsSentOnClosesNoTimer(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	n.put([]byte("x"), later("TIMER_DELAY_SEC=3600"))
	n.put([]byte("x"), sentOn(n.queued(rocketmq.TopicTimer)[0]))
	n.halt()
	n.removeIndex()
	n.start().awaitWaiting(0, 1, 0)
	n.wantBodies(laterTopic, "x")
}

func TestWhatRocketMQLetsWaitIsStored(t *testing.T) {
	t.Parallel()
	n := alone(t, levels("1h 2h")).start().awaitWritable()
	long, half := " long="+strings.Repeat("x", 32580), "TRAN_MSG=true PGROUP=g "
	for _, properties := range []string{
		"DELAY=3", "DELAY=99999999999", "DELAY=1 TIMER_DELAY_MS=soon", "DELAY=1" + long, "TIMER_DELAY_SEC=3600" + long,
		half + long, half + "TIMER_DELIVER_MS=5", half + "CHECK_IMMUNITY_TIME_IN_SECONDS=-1",
		half + "CHECK_IMMUNITY_TIME_IN_SECONDS=172800", half + "CHECK_IMMUNITY_TIME_IN_SECONDS=soon",
	} {
		n.put(make([]byte, n.cfg.MaxMessageSize), later(strings.Fields(properties)...))
	}
	n.put([]byte("a retry"), later("TRAN_MSG=true", "DELAY=1"), func(r *storagev1.PutRequest) {
		r.Message.ReconsumeTimes = 1
	})
	n.put([]byte("a retry that is sent on"), later("TRAN_MSG=true", "PGROUP=g", "DELAY=1", "MAX_OFFSET=1"))
	n.put([]byte("at once"), later("DELAY=-1", "text=a\x01b"))
	n.awaitWaiting(6, 1, 5)
	if got := n.queued(laterTopic); len(got) != 1 || got[0].GetMessage().GetProperties()["text"] != "a\x01b" {
		t.Errorf("delivered: %v", got)
	}
	if got := n.filled(rocketmq.TopicSchedule); got != "map[0:4 1:2]" {
		t.Errorf("messages by level: %s", got)
	}
}

func TestTheFirstCheckComesAfterAnyImmunity(t *testing.T) {
	rules := defaultConfig().waitingRules()
	for seconds, want := range map[string]int64{"-1": 6000, "soon": 6000, "172800": 172_800_000} {
		half := &record.View{Properties: record.AppendProperty(nil, "CHECK_IMMUNITY_TIME_IN_SECONDS", seconds)}
		if got := rules.Immunity(half); got != want {
			t.Errorf("%s: after %d ms", seconds, got)
		}
	}
}

func TestAQueueThatIsOnlyReadTakesASend(t *testing.T) {
	t.Parallel()
	n, f := withTable(t)
	f.Set(chunk.Topic{Name: "T", ReadQueues: 8, WriteQueues: 2, Perm: 6})
	n.put([]byte("x"), to("Fence", 0))
	n.put([]byte("x"), to("T", 7), routed)
	n.wantRefused("message.queue_id", to("T", 7))
	n.wantRefused("message.queue_id", func(r *storagev1.PutRequest) { to("T", 8)(r); routed(r) })
}

func TestADeadLetterEntersNoLightQueue(t *testing.T) {
	t.Parallel()
	n := alone(t, lightQueues).start().awaitWritable()
	n.put([]byte("x"), into("%LMQ%a"))
	n.put([]byte("x"), into("%LMQ%a"), to("%DLQ%g", 0))
	n.hasLight("%LMQ%a", 1)
}

// The consumer gets the same MAX_OFFSET each time, as it may from different queues.
func TestAConsumedMessageThatIsSentAgainIsNoRepeat(t *testing.T) {
	t.Parallel()
	n := alone(t)
	withWindow(t, n)
	n.put([]byte("x"), later())
	for round := range 4 {
		again := sentOn(n.queued(laterTopic)[round], "MIN_OFFSET=0", "MAX_OFFSET=1")
		wantRepeat(t, wantStored(t, n.put([]byte("x"), again)), n.put([]byte("x"), again))
	}
}
