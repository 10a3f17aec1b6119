package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const reviveTopic = rocketmq.RevivePrefix + "Some.Cluster"

func (n *node) awaitQueued(topic string, count int) {
	n.t.Helper()
	n.await(fmt.Sprint(count, " in ", topic), func(*storagev1.StatusResponse) bool { return len(n.queued(topic)) >= count })
}

// popRecord appends RocketMQ's receipt or acknowledgement for a message of laterTopic that is invisible until a time.
// With timed it goes through the timer; else RocketMQ's timer has delivered it.
func (n *node) popRecord(tag string, offset int, until time.Time, timed bool) {
	n.t.Helper()
	d := record.Draft{
		Topic: reviveTopic, Properties: fmt.Appendf(nil, "TAGS\x01%s\x02TIMER_DELIVER_MS\x01%d\x02", tag, until.UnixMilli()),
		Body: fmt.Appendf(nil, `{"c":"g","t":%q,"n":1,"so":%d,"ao":%[2]d,"it":%d}`, laterTopic, offset, until.UnixMilli()),
	}
	w, err := n.app.store.Writer()
	if err == nil && timed {
		_, err = n.cfg.waitingRules().Divert(&d, until.UnixMilli()-1, record.Limits{})
	}
	if err == nil {
		_, err = w.Append(n.t.Context(), d)
	}
	testkit.Must(n.t, err)
}

// afterPop starts a node with these messages, whose broker has dealt with its revive queue up to the offset last.
func afterPop(t *testing.T, last int, bodies string) *node {
	t.Helper()
	n := alone(t).start().awaitWritable()
	dir := n.cfg.StorePathRootDir + "/config"
	progress := fmt.Appendf(nil, `{"offsetTable":{"%s@%s":{0:%d}}}`, reviveTopic, rocketmq.ReviveGroup, last)
	if durable.MkdirAll(vfs.OS(), dir) != nil || durable.WriteFile(vfs.OS(), dir+"/consumerOffset.json", progress) != nil {
		t.Fatal("the progress is not written")
	}
	for body := range strings.FieldsSeq(bodies) {
		n.put([]byte(body), later())
	}
	return n
}

func TestPoppedMessagesOfABrokerComeAgain(t *testing.T) {
	t.Parallel()
	const retries = "%RETRY%gpop_TopicP"
	n := alone(t).at(testkit.Folder(t, "timers")).start().awaitWritable()
	n.awaitQueued(retries, 6)
	ids := map[string]bool{}
	for _, m := range n.queued(retries) {
		ids[m.GetMessage().GetProperties()[record.PropertyUniqueKey]] = true
		if m.GetReconsumeTimes() != 1 {
			t.Errorf("not a first retry: %v", m)
		}
	}
	if len(ids) != 6 || len(n.queued(retries)) != 6 {
		t.Errorf("messages: %v", ids)
	}
}

const laterRetries = "%RETRY%g_" + laterTopic

func TestAPoppedMessageComesOnceAndNotEarly(t *testing.T) {
	t.Parallel()
	n, past := afterPop(t, 0, "done invisible first second"), time.Now().Add(-time.Hour)
	n.popRecord("ck", 0, past, false)
	n.popRecord("ck", 1, time.Now().Add(time.Hour), false)
	n.popRecord("ck", 99, past, false) // not in the queue
	n.popRecord("ck", 2, past, false)
	n.awaitQueued(reviveTopic, 6)
	n.halt()
	if !strings.Contains(n.log.String(), "removed=1") {
		t.Error("the message that is gone is not reported")
	}
	n.start().awaitWritable().popRecord("ck", 3, past, false)
	n.awaitQueued(laterRetries, 2)
	n.wantBodies(laterRetries, "first", "second")
}

// The offsets of a broker can be newer than the log that its slave has got.
func TestProgressOfPopBeyondTheLogSkipsNothing(t *testing.T) {
	t.Parallel()
	n, past := afterPop(t, 50, "done open"), time.Now().Add(-time.Hour)
	n.popRecord("ck", 0, past, false)
	n.popRecord("ck", 1, past, true)
	n.awaitQueued(laterRetries, 1)
	n.wantBodies(laterRetries, "open")
}
