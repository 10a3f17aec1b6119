package interop

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// leading is the story of scenario lead: Tandem takes over a RocketMQ master's folder and feeds a RocketMQ slave.
type leading struct {
	*stage
	newer  *rocketmq.RocketMQ
	store  string // the folder taken over
	origin string // a copy of what RocketMQ wrote
	taken  int64  // where RocketMQ's part of the log ends
	begun  int64  // where Tandem's puts begin
	tandem *node
	slave  *broker
	puts   []string // Tandem's messages as RocketMQ should show them: see lineOf
	shown  []string // all records as RocketMQ's decoder shows them
}

// Topics of Tandem's puts: one of its own, and one that RocketMQ's client has written to.
const (
	newTopic = "TandemInterop"
	oldTopic = "Plain"
)

func lead(ctx context.Context, s *stage, version string) string {
	newer := resolve("5.3.3")
	l := &leading{stage: s, newer: newer, store: filepath.Join(s.dir, "master", "store"), origin: filepath.Join(s.dir, "origin")}
	steps(ctx, l.write, l.takeOver, l.put, l.compare, l.decode)
	received := l.promote(ctx, l.q, "the slave's", l.slave.store)
	l.promote(ctx, l.newer, "Tandem's own", l.store, "enabledAppendPropCRC=true") // it checks the CRC of each record
	return fmt.Sprintf("%d of Tandem's puts arrived in a RocketMQ 4.9.7 slave behind %d bytes of RocketMQ's, decoded by 4.9.7 and 5.3.3; "+
		"%d messages received by RocketMQ's consumer from the slave's folder, and as many by 5.3.3's from Tandem's", len(l.puts), l.taken, received)
}

// write lets a RocketMQ master write a store and stops it.
func (l *leading) write(ctx context.Context) {
	j := l.jury(ctx, l.q)
	master := j.master(ctx, "master", l.store)
	j.client.ask(ctx, "load 2")
	log := newWalker(l.store)
	log.reach(ctx, "the load writing", historySize)
	j.client.ask(ctx, "halt")
	stop(ctx, j.client, master, j.names)
	l.taken = log.end()
	l.say("a RocketMQ %s master wrote %d bytes and was stopped", l.q.Version, l.taken)
	must.Do(os.CopyFS(l.origin, os.DirFS(l.store)))
}

// takeOver opens Tandem on that folder as a sync master, with a RocketMQ slave. The folder may have delayed messages
// that RocketMQ has not delivered any more. The log grows by itself until Tandem has done that.
func (l *leading) takeOver(ctx context.Context) {
	l.tandem = l.stage.tandem(ctx, l.store, "brokerRole=SYNC_MASTER", legacySlaves, legacyPeers)
	l.tandem.await(ctx, "opening", (*client.NodeStatus).GetOpen)
	l.slave = l.javaSlave(ctx, l.q, l.tandem.at.HAAddr)
	l.tandem.await(ctx, "delivering the delayed messages", func(st *client.NodeStatus) bool {
		l.begun = st.GetWatermarks().GetWrittenOffset()
		return st.GetDelivery().GetDelivering() && st.GetDelivery().GetLevelMessages() == 0 &&
			st.GetWatermarks().GetDispatchedOffset() == l.begun &&
			!slices.ContainsFunc(st.GetIndexes(), func(i *storagev1.IndexStatus) bool { return i.GetLagBytes() > 0 })
	})
	must.Hold(l.begun >= l.taken, "Tandem's log ends at %d, and RocketMQ's ended at %d", l.begun, l.taken)
	l.inSync(ctx, l.tandem)
	l.say("Tandem took the folder over as SYNC_MASTER; an empty RocketMQ %s slave has all of it", l.q.Version)
}

// javaSlave starts an empty RocketMQ slave of a replication port.
func (s *stage) javaSlave(ctx context.Context, q *rocketmq.RocketMQ, haAddr string) *broker {
	return s.broker(ctx, q, "slave", filepath.Join(s.dir, "slave", "store"), "brokerId=1", "brokerRole=SLAVE", "haMasterAddress="+haAddr)
}

// inSync waits until the node's RocketMQ slave has reported the node's end.
func (s *stage) inSync(ctx context.Context, n *node) {
	n.await(ctx, "seeing its RocketMQ slave in sync", func(st *client.NodeStatus) bool {
		for _, sl := range st.GetSlaves() {
			if sl.GetLegacy() && sl.GetInSync() && sl.GetAckedOffset() == st.GetWatermarks().GetWrittenOffset() {
				return true
			}
		}
		return false
	})
}

// put puts messages by each way that the client has; all must be PUT_OK.
func (l *leading) put(ctx context.Context) {
	producer := l.tandem.Producer(client.ProducerOptions{})
	for i := range 60 {
		m := message(i, newTopic)
		r, err := producer.Put(ctx, m)
		l.note(m, r, err)
	}
	for b := range 10 {
		var ms []*client.Message
		for i := range 6 {
			m := message(1000+10*b+i, oldTopic)
			queue := int32(b % 4)
			m.QueueId = &queue
			ms = append(ms, m)
		}
		rs := must.Get(producer.PutBatch(ctx, ms))
		for i, m := range ms {
			l.note(m, rs[i], nil)
		}
	}
	l.stream(ctx, producer)
	l.say("%d puts by Tandem's client (one by one, in batches, by a stream): all PUT_OK", len(l.puts))
}

// stream puts with many in flight.
func (l *leading) stream(ctx context.Context, producer *client.Producer) {
	const n = 1000
	outcomes := make(chan client.Outcome, n)
	must.Do(producer.Stream(ctx, func(sender *client.Sender) error {
		for i := range n {
			_, err := sender.Send(ctx, message(10_000+i, newTopic), func(o client.Outcome) { outcomes <- o })
			if err != nil {
				return err
			}
		}
		return nil
	}))
	close(outcomes)
	for o := range outcomes {
		l.note(o.Message, o.Result, o.Err)
	}
	want := 60 + 60 + n
	must.Hold(len(l.puts) == want, "%d puts have an outcome, due are %d", len(l.puts), want)
}

// message makes the i-th message.
func message(i int, topic string) *client.Message {
	m := &client.Message{
		Topic: topic, Body: fmt.Appendf(nil, "%d %s", i, strings.Repeat("körper ", i%97)),
		Keys: []string{"t" + strconv.Itoa(i)}, Properties: map[string]string{"свойство": "значение " + strconv.Itoa(i)},
	}
	if i%3 > 0 {
		m.Tag = "tag" + strconv.Itoa(i%3)
	}
	return m
}

// note checks a put's outcome and keeps what RocketMQ should show of it.
func (l *leading) note(m *client.Message, r *client.Result, err error) {
	must.Dof(err, "put %s", m.GetKeys()[0])
	l.puts = append(l.puts, lineOf(m, r))
}

// lineOf is a line of peer/Records.java.
func lineOf(m *client.Message, r *client.Result) string {
	sum := sha1.Sum(m.GetBody())
	return strings.Join([]string{
		strconv.FormatInt(r.GetOffset(), 10), m.GetTopic(), strconv.Itoa(int(r.GetQueueId())),
		strconv.FormatInt(r.GetQueueOffset(), 10), m.GetTag(), m.GetKeys()[0], hex.EncodeToString(sum[:]),
	}, "\t")
}

// compare stops both and compares their files.
func (l *leading) compare(ctx context.Context) {
	l.inSync(ctx, l.tandem)
	stop(ctx, l.slave, l.tandem)
	all := sameStores(l.store, l.slave.store)
	l.say("the slave's files are Tandem's: %v", all)
	before := partOf(l.origin, l.slave.store)
	l.say("what RocketMQ's master had written stands unchanged in both: %d bytes, %d units", before.end-before.from, before.units)
}

// decode reads the slave's log by RocketMQ's own decoder, of both versions.
func (l *leading) decode(ctx context.Context) {
	for _, q := range []*rocketmq.RocketMQ{l.q, l.newer} {
		lines := l.records(ctx, q, l.slave.store)
		tandem := slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
			offset, _, _ := strings.Cut(line, "\t")
			at, err := strconv.ParseInt(offset, 10, 64)
			return err == nil && at < l.begun
		})
		must.Dof(sameLines(l.puts, tandem), "RocketMQ %s's decoder, on the slave's log", q.Version)
		l.say("RocketMQ %s's own decoder reads %d records in the slave's log, the last %d as Tandem's client put them", q.Version, len(lines), len(tandem))
		l.shown = lines
	}
}

// sameLines compares two sets of lines.
func sameLines(want, got []string) error {
	slices.Sort(want)
	slices.Sort(got)
	for i := range min(len(want), len(got)) {
		if want[i] != got[i] {
			return fmt.Errorf("it shows %q where %q is due", got[i], want[i])
		}
	}
	if len(want) != len(got) {
		return fmt.Errorf("it shows %d, due are %d", len(got), len(want))
	}
	return nil
}

// promote starts a broker as master on a folder and lets RocketMQ's consumer read both topics from it.
func (l *leading) promote(ctx context.Context, q *rocketmq.RocketMQ, name, store string, settings ...string) int {
	j := l.jury(ctx, q)
	master := j.master(ctx, "promoted-"+q.Version, store, settings...)
	// A slave without a name server asks for no tables, so the broker is given the topics; their queues are there.
	for _, topic := range []string{newTopic, oldTopic} {
		j.client.ask(ctx, "topic %s %s 8", master.addr, topic)
	}
	want := slices.DeleteFunc(slices.Clone(l.shown), func(line string) bool {
		topic := strings.Split(line, "\t")[1]
		return topic != newTopic && topic != oldTopic
	})
	j.delivers(ctx, want, newTopic, oldTopic)
	l.say("a %s broker is master on %s folder: RocketMQ's own consumer received all %d messages of two topics, each once",
		q.Version, name, len(want))
	must.Do(errors.Join(j.client.Kill(), master.Kill(), j.names.Kill())) // their clean stop takes long
	return len(want)
}
