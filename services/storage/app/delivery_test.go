package app

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/retention"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const laterTopic = "Later"

// later sends a put to queue 0 of laterTopic, with properties given as name=value.
func later(properties ...string) func(*storagev1.PutRequest) {
	return func(r *storagev1.PutRequest) {
		to(laterTopic, 0)(r)
		r.Message.Properties = map[string]string{}
		for _, p := range properties {
			name, value, _ := strings.Cut(p, "=")
			r.Message.Properties[name] = value
		}
	}
}

func levels(table string) func(*Config) { return func(c *Config) { c.MessageDelayLevel = table } }

// awaitWaiting waits until the node has read its entire log and that many messages wait in it.
func (n *node) awaitWaiting(levels, timers, halves int64) {
	n.t.Helper()
	n.await(fmt.Sprint("waiting messages: ", levels, timers, halves), func(s *storagev1.StatusResponse) bool {
		d, w := s.GetDelivery(), s.GetWatermarks()
		return d.GetLevelMessages() == levels && d.GetTimedMessages() == timers && d.GetOpenTransactions() == halves &&
			w.GetDispatchedOffset() == w.GetWrittenOffset() &&
			!slices.ContainsFunc(s.GetIndexes(), func(i *storagev1.IndexStatus) bool { return i.GetLagBytes() > 0 })
	})
}

// queued returns all messages of queue 0 of a topic, once the queues have all that the log has.
func (n *node) queued(topic string) (all []*storagev1.StoredMessage) {
	n.t.Helper()
	n.awaitEnd(n.end64())
	for req := (&storagev1.GetRequest{Topic: topic, MaxMessages: 1024}); ; {
		r, err := n.message().Get(n.t.Context(), req)
		testkit.Must(n.t, err)
		all, req.QueueOffset = append(all, r.GetMessages()...), r.GetNextQueueOffset()
		if req.GetQueueOffset() >= r.GetMaxQueueOffset() {
			return all
		}
	}
}

func (n *node) wantBodies(topic string, want ...string) {
	n.t.Helper()
	var got []string
	for _, m := range n.queued(topic) {
		got = append(got, string(m.GetMessage().GetBody()))
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("%s has %.20q, want %.20q", topic, got, want)
	}
}

// recall returns the reason of the error; empty for none.
func (n *node) recall(topic, handle string) string {
	_, err := storagev1.NewDeliveryServiceClient(n.conn).Recall(n.t.Context(),
		&storagev1.RecallRequest{Topic: topic, RecallHandle: handle})
	return reasonOrEmpty(err)
}

func reasonOrEmpty(err error) string {
	if err == nil {
		return ""
	}
	return asError(err).Reason
}

func TestDelayedMessagesComeOnceAndNotEarly(t *testing.T) {
	t.Parallel()
	n := alone(t, levels("1s 1h")).start().awaitWritable()
	due := map[string]int64{}
	at := time.Now().UnixMilli() + 700
	for property, delay := range map[string]int64{
		"DELAY=1": 1000, "DELAY=0": 0, "TIMER_DELAY_MS=300": 300, "TIMER_DELAY_SEC=1": 1000, "TIMER_DELIVER_MS=5": 0,
		fmt.Sprint("TIMER_DELIVER_MS=", at): -1,
	} {
		r := n.put([]byte(property), later(property, "own=kept"), func(r *storagev1.PutRequest) {
			r.Message.ReconsumeTimes, r.Message.BornHost, r.Message.Flag = 3, "[2001:db8::1]:99", 7
		})
		due[property] = r.GetStoreTimestamp() + delay
		if delay < 0 {
			due[property] = at
		} else if (r.GetQueueOffset() < 0) != (delay > 0) || r.GetQueueId() != 0 {
			t.Errorf("%s: %v", property, r)
		}
	}
	n.put([]byte("stays"), later("DELAY=2", "TIMER_DELAY_MS=1"))
	n.awaitWaiting(1, 0, 0)
	for _, s := range n.queued(laterTopic) {
		m := s.GetMessage()
		if at, ok := due[string(m.GetBody())]; !ok || s.GetStoreTimestamp() < at || m.GetTag() != "TagA" || m.GetFlag() != 7 ||
			m.GetProperties()["own"] != "kept" || s.GetReconsumeTimes() != 3 || s.GetBornHost() != "[2001:db8::1]:99" {
			t.Errorf("due at %d: %v", at, s)
		}
		delete(due, string(m.GetBody()))
	}
	if len(due) > 0 {
		t.Errorf("not delivered: %v", due)
	}
}

func TestBadWaitingMessagesAreRefused(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	for properties, want := range map[string]string{
		"DELAY=one": "[DELAY]", "TIMER_DELIVER_MS=noon": "not an integer",
		"TIMER_DELAY_SEC=259201": "timerMaxDelaySec", "TIMER_DELAY_SEC=99999999999999999999": "timerMaxDelaySec",
		"TIMER_DELIVER_MS=9 TIMER_DEL_UNIQKEY=a": "time has passed", "TRAN_MSG=true": "[PGROUP]",
		"TRAN_MSG=true PGROUP=g DELAY=1": "cannot be delayed", "TRAN_MSG=true PGROUP=g TIMER_DELAY_MS=9": "cannot be delayed",
		"DELAY=1 long=" + strings.Repeat("x", 32670): "more than the 32767",
	} {
		_, err := n.tryPut(make([]byte, n.cfg.MaxMessageSize), later(strings.Fields(properties)...))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.60s: %v, want %s", properties, err, want)
		}
	}
	if end := n.end64(); end != 0 {
		t.Errorf("the log has %d bytes", end)
	}
}

func TestTheLargestMessagesAreDeliveredAfterTheLimitWasLowered(t *testing.T) {
	t.Parallel()
	n := alone(t, levels("1s"), func(c *Config) { c.TimerMaxDelaySec = 40 * secondsPerDay }).start().awaitWritable()
	long := "long=" + strings.Repeat("x", 32400)
	n.put(noise(128<<10), later("DELAY=1", long))
	n.put(noise(95<<10), later("TIMER_DELAY_SEC=1", long))
	n.put([]byte("beyond 32 bits of milliseconds"), later(fmt.Sprint("TIMER_DELAY_SEC=", 40*secondsPerDay)))
	n.halt()
	n.cfg.MaxMessageSize = 1 << 10
	n.start().awaitWaiting(0, 1, 0)
	if got := len(n.queued(laterTopic)); got != 2 {
		t.Errorf("%d delivered", got)
	}
}

func TestRecall(t *testing.T) {
	t.Parallel()
	n, other := alone(t).start().awaitWritable(), alone(t).start().awaitWritable()
	handle := n.put([]byte("recalled"), later("TIMER_DELAY_SEC=3600")).GetRecallHandle()
	foreign := other.put([]byte("elsewhere"), later("TIMER_DELAY_SEC=3600")).GetRecallHandle()
	past := n.put([]byte("delivered"), later("TIMER_DELAY_MS=1")).GetRecallHandle()
	n.awaitWaiting(0, 1, 0)
	for _, c := range [][3]string{
		{"Other", handle, "MESSAGE_NOT_FOUND"},
		{laterTopic, foreign, "MESSAGE_NOT_FOUND"},
		{laterTopic, past, "RECALL_TOO_LATE"},
		{laterTopic, handle[2:] + "00", "INVALID_FIELD"},
		{laterTopic, handle, ""},
		{laterTopic, handle, ""},
	} {
		if got := n.recall(c[0], c[1]); got != c[2] {
			t.Errorf("%v: %s", c, got)
		}
	}
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, "delivered")
	n.wantBodies(rocketmq.TopicTimer, "recalled", "delivered", "0")
}

// A record that names no topic, as RocketMQ may leave it, and one with a damaged body.
func TestAnUndeliverableMessageHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	n := alone(t, levels("0s 1h")).start().awaitWritable()
	w, _ := n.app.store.Writer()
	if _, err := w.Append(t.Context(), record.Draft{Topic: rocketmq.TopicSchedule, QueueID: 1, Body: []byte("no topic")}); err != nil {
		t.Fatal(err)
	}
	rotten := n.put([]byte("rotten"), later("DELAY=2"))
	n.put([]byte("sound"), later("DELAY=2"))
	n.halt()
	log, err := os.OpenFile(filepath.Join(n.cfg.StorePathRootDir, "commitlog", strings.Repeat("0", 20)), os.O_RDWR, 0)
	testkit.Must(t, err)
	defer log.Close()
	const bodyAt = 88
	if _, err := log.WriteAt([]byte("R"), rotten.GetOffset()+bodyAt); err != nil {
		t.Fatal(err)
	}
	n.removeIndex()
	n.change(levels("0s")) // their level is gone, too
	n.start().awaitWaiting(1, 0, 0)
	n.wantBodies(laterTopic, "sound")
	n.wantBodies(waiting.TopicUndeliverable, "no topic")
	if _, err := log.WriteAt([]byte("r"), rotten.GetOffset()+bodyAt); err != nil {
		t.Fatal(err)
	}
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, "sound", "rotten")
}

func TestARepairBringsBackAMessageThatTheIndexHasPassedOver(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	n.fill(10)
	r := n.put([]byte("x"), later("DELAY=18"))
	n.put([]byte("y"), later("DELAY=18"))
	n.awaitWaiting(2, 0, 0)
	setMagic := func(first byte) {
		if _, err := n.app.log.Overwrite(r.GetOffset()+4, []byte{first}, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
	setMagic(0)
	n.app.waiting.Rewind(0)
	n.awaitWaiting(1, 0, 0)
	setMagic(byte(record.MagicV1 >> 24))
	if _, err := (unitRepairer{n.app}).Repair(r.GetOffset(), r.GetOffset()+int64(r.GetSize())); err != nil {
		t.Fatal(err)
	}
	n.awaitWaiting(2, 0, 0)
}

func (n *node) removeIndex() {
	n.t.Helper()
	testkit.Must(n.t, n.fs.RemoveAll(filepath.Join(n.cfg.StorePathRootDir, waiting.Dir)))
}

// copies counts the records of each message: those that wait, and all others.
func (n *node) copies() (waited, others map[string]int) {
	n.t.Helper()
	waited, others = map[string]int{}, map[string]int{}
	records := derived.Records{Viewer: n.app.log, End: n.app.log.End}
	for at := n.app.log.FirstOffset(); at < n.app.log.End(); {
		var err error
		if at, err = records.Scan(at, func(v *record.View) {
			id, _ := v.Property(record.PropertyUniqueKey)
			if id == nil { // as the records of pop
				id = v.Body
			}
			topic, _ := v.Property("REAL_TOPIC")
			if q, waits := waiting.QueueOf(v.Topic, v.QueueID); !waits {
				others[fmt.Sprintf("%s %s %d", v.Topic, id, v.ReconsumeTimes)]++
			} else if q != waiting.Halves {
				waited[fmt.Sprintf("%s %s %d", topic, id, v.ReconsumeTimes)]++
			}
		}); err != nil {
			n.t.Fatal(err)
		}
	}
	return waited, others
}

// RocketMQ's progress files are not needed, so it does not matter whether they are old, missing or out of range.
func TestWhatRocketMQLeftWaitingIsDeliveredOnce(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	stores := goldenStores(t)
	stores["waiting"], stores["timers"] = testkit.Folder(t, "waiting"), testkit.Folder(t, "timers")
	for name, from := range stores {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := alone(t, asOnDisk).takeOver(from)
			offsets := filepath.Join(n.cfg.StorePathRootDir, "config", "delayOffset.json")
			testkit.Must(t, os.WriteFile(offsets, []byte(`{"offsetTable":{1:0,5:9999}}`), 0o600))
			for range 2 {
				n.start().awaitWritable().awaitWaiting(0, 0, map[string]int64{"timers": 4}[name])
				waited, others := n.copies()
				for id, want := range waited {
					if others[id] != want {
						t.Errorf("%s: %d copies, want %d", id, others[id], want)
					}
				}
				if len(waited) == 0 {
					t.Error("nothing has waited")
				}
				n.halt()
				n.removeIndex()
			}
		})
	}
}

// The old master has delivered and committed what its slave never got.
func TestANewMasterDeliversWhatItsLogLacks(t *testing.T) {
	t.Parallel()
	nodes := group(t, asyncMaster, 1, levels("0s 1s"))
	next, old := nodes[1].start(), nodes[0].start().awaitWritable()
	old.put([]byte("before"), later("DELAY=1"))
	old.awaitWaiting(0, 0, 0)
	id := old.half("half")
	old.put([]byte("level"), later("DELAY=2"))
	old.put([]byte("timer"), later("TIMER_DELAY_MS=1100"))
	next.awaitEnd(old.end64())
	next.halt()
	old.put([]byte("truncated"), later("TIMER_DELAY_SEC=3600"))
	old.wantEnd(id, true, "")
	old.awaitWaiting(0, 1, 0)
	old.halt()
	if _, err := next.start().admin().Promote(t.Context(), &storagev1.PromoteRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	next.awaitWaiting(0, 0, 1)
	old.start().await("the new master", func(s *storagev1.StatusResponse) bool {
		return s.GetUpstream().GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC
	})
	old.awaitWaiting(0, 0, 1)
	old.wantEnd(id, true, "NOT_MASTER")
	next.wantEnd(id, true, "")
	old.awaitWaiting(0, 0, 0)
	old.wantBodies(laterTopic, "before", "level", "timer", "half")
}

func TestAKillInTheMiddleOfADeliveryRepeatsNothing(t *testing.T) {
	t.Parallel()
	n := alone(t, asOnDisk, func(c *Config) { c.MappedFileSizeCommitLog = 4 << 20 }).spawn().awaitWritable()
	stream, err := n.message().PutStream(t.Context())
	testkit.Must(t, err)
	var want []string
	for range scaled(10, 100) {
		req := &storagev1.PutStreamRequest{Sequence: uint64(len(want) + 1)}
		for range 1000 {
			want = append(want, strconv.Itoa(len(want)))
			put := &storagev1.PutRequest{Message: &storagev1.Message{Body: []byte(want[len(want)-1])}}
			later("DELAY=1")(put)
			req.Messages = append(req.Messages, put.GetMessage())
		}
		err := stream.Send(req)
		for r := (&storagev1.PutStreamResponse{}); err == nil && r.GetSequence() < uint64(len(want)); {
			r, err = stream.Recv()
		}
		testkit.Must(t, err)
	}
	testkit.Eventually(t, "a delivery", func() bool {
		r, _ := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: laterTopic})
		return len(r.GetMessages()) > 0
	})
	n.kill()
	n.start().awaitWritable().awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, want...)
}

func TestDeliveriesWaitOutAFullDisk(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	fsys := memfs.New()
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if full.Load() && op.Kind == memfs.KindAllocate {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	n := alone(t, levels("1h"))
	n.fs = fsys
	n.start().awaitWritable()
	var want []string
	for i := range 12 { // more than the files hold that are there already
		want = append(want, strings.Repeat(strconv.Itoa(i+10), 30<<10))
		n.put([]byte(want[i]), later("DELAY=1"))
	}
	n.halt()
	n.removeIndex()
	n.change(levels("0s"))
	full.Store(true)
	n.start()
	testkit.Eventually(t, "the warning", func() bool {
		return strings.Contains(n.log.String(), "messages that are due have to wait")
	})
	full.Store(false)
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, want...)
}

func TestWhatWaitsOutlivesItsFile(t *testing.T) {
	t.Parallel()
	nodes := group(t, syncMaster, 1, keeps(2), levels("1h"))
	other, n := nodes[1].start(), nodes[0].start().awaitWritable()
	n.awaitSlaves(1)
	id := n.half("half")
	handle := n.put([]byte("timer"), later("TIMER_DELAY_SEC=3600")).GetRecallHandle()
	due := n.put([]byte("level"), later("DELAY=1")).GetStoreTimestamp() + 3600_000
	for range 2 {
		n.putLarge(14)
		for _, n := range nodes {
			n.awaitRetention(nodes[0].end64())
			n.awaitWaiting(1, 1, 1)
		}
	}
	if moved := n.queued(rocketmq.TopicSchedule); len(moved) == 0 || moved[0].GetQueueOffset() < 2 ||
		moved[0].GetMessage().GetProperties()["TANDEM_DUE_MS"] != strconv.FormatInt(due, 10) {
		t.Errorf("due at %d: %v", due, moved)
	}
	n.wantEnd(id, true, "")
	n.wantEnd(id, false, "TRANSACTION_ENDED")
	if got := n.recall(laterTopic, handle); got != "" {
		t.Error(got)
	}
	other.awaitWaiting(1, 0, 0)
	other.wantBodies(laterTopic, "half")
}

func TestAMovedMessageKeepsItsFileUntilASlaveHasIt(t *testing.T) {
	t.Parallel()
	nodes := group(t, asyncMaster, 1, keeps(2))
	other, n := nodes[1].start(), nodes[0].start().awaitWritable()
	n.put([]byte("x"), later("TIMER_DELAY_SEC=3600"))
	n.putLarge(5)
	other.awaitEnd(n.end64())
	other.halt()
	n.awaitSlaves(0)
	n.putLarge(5)
	n.await("the hold", func(s *storagev1.StatusResponse) bool {
		return s.GetRetention().GetReason() == retention.ReasonMessagesWait && s.GetWatermarks().GetFirstOffset() == 0 &&
			len(n.queued(rocketmq.TopicTimer)) == 2
	})
	other.start()
	n.awaitRetention(n.end64())
	other.halt()
	n.putLarge(30) // a slave that stays away does not fill the disk
	n.awaitRetention(n.end64())
	n.awaitWaiting(0, 1, 0)
}

func TestMoreWaitingMessagesThanTheLogMayHoldStayInPlace(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2)).start().awaitWritable()
	for range 14 {
		n.put(noise(60<<10), later("DELAY=18"))
	}
	n.await("the hold", func(s *storagev1.StatusResponse) bool {
		return s.GetRetention().GetReason() == retention.ReasonMessagesWait
	})
	n.awaitWaiting(14, 0, 0)
	if n.end64() > 1<<20 {
		t.Errorf("the log has grown to %d", n.end64())
	}
}

func TestAStopLeavesTheProgressForRocketMQ(t *testing.T) {
	t.Parallel()
	n := alone(t, levels("0s 1h"), func(c *Config) { c.MappedFileSizeTimerLog = 1 << 10 }).start().awaitWritable()
	waits := n.put([]byte("x"), later("TIMER_DELAY_SEC=3600"))
	for _, property := range []string{"DELAY=1", "DELAY=1", "DELAY=2", "TIMER_DELAY_MS=1"} {
		n.put([]byte("x"), later(property))
	}
	n.awaitWaiting(1, 1, 0)
	n.halt()
	left := files(t, n.cfg.StorePathRootDir, "config", "timerlog")
	if got := string(left["config/delayOffset.json"]); got != `{"offsetTable":{1:2,2:0}}`+"\n" {
		t.Errorf("delayOffset.json: %s", got)
	}
	unit, next := left["timerlog/"+strings.Repeat("0", 20)], binary.BigEndian.Uint64(left["config/timercheck"][16:])
	if size := binary.BigEndian.Uint32(unit[36:]); int32(size) != waits.GetSize() || next != 2 {
		t.Errorf("the first unit names %d bytes, the queue goes on at %d", size, next)
	}
	if !strings.Contains(n.log.String(), "timed_messages=1") {
		t.Error("the stop does not say what RocketMQ 4.9 would leave")
	}
}
