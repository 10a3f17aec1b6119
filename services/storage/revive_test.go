package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/message"
)

const reviveTopic = rocketmq.RevivePrefix + "DefaultCluster"

func (n *node) awaitQueued(topic string, count int) {
	n.t.Helper()
	n.await(fmt.Sprint(count, " in ", topic), func(*storagev1.StatusResponse) bool { return len(n.queued(topic)) >= count })
}

// popped appends RocketMQ's receipt for a message of laterTopic, which is invisible for that long.
func (n *node) popped(offset int, invisible time.Duration) {
	n.t.Helper()
	w, err := n.app.store.Writer()
	if err == nil {
		_, err = w.Append(n.t.Context(), message.Draft{
			Topic: reviveTopic, Properties: []byte("TAGS\x01ck\x02"),
			Body: fmt.Appendf(nil, `{"c":"g","t":%q,"n":1,"so":%d,"pt":1,"it":%d}`,
				laterTopic, offset, time.Now().Add(invisible).UnixMilli()),
		})
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func TestPoppedMessagesOfABrokerComeAgain(t *testing.T) {
	t.Parallel()
	const retries = "%RETRY%gpop_TopicP"
	n := alone(t).at(testkit.Folder(t, "timers")).start().awaitWritable()
	n.awaitQueued(retries, 6)
	ids := map[string]bool{}
	for _, m := range n.queued(retries) {
		ids[m.GetMessage().GetProperties()[message.PropertyUniqueKey]] = true
		if m.GetReconsumeTimes() != 1 {
			t.Errorf("not a first retry: %v", m)
		}
	}
	if len(ids) != 6 {
		t.Errorf("messages: %v", ids)
	}
}

func TestAPoppedMessageComesOnceAndNotEarly(t *testing.T) {
	t.Parallel()
	const retries = "%RETRY%g_" + laterTopic
	n := alone(t).start().awaitWritable()
	dir := n.cfg.StorePathRootDir + "/config"
	progress := fmt.Appendf(nil, `{"offsetTable":{"%s@%s":{0:0}}}`, reviveTopic, rocketmq.ReviveGroup)
	if durable.MkdirAll(vfs.OS(), dir) != nil || durable.WriteFile(vfs.OS(), dir+"/consumerOffset.json", progress) != nil {
		t.Fatal("the progress is not written")
	}
	for body := range strings.FieldsSeq("done invisible first second") {
		n.put([]byte(body), later())
	}
	n.popped(0, -time.Hour)
	n.popped(1, time.Hour)
	n.popped(99, -time.Hour) // not in the queue
	n.popped(2, -time.Hour)
	n.awaitQueued(reviveTopic, 5)
	n.halt()
	n.start().awaitWritable().popped(3, -time.Hour)
	n.awaitQueued(retries, 2)
	n.wantBodies(retries, "first", "second")
}
