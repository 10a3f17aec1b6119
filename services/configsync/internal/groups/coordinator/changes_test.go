package coordinator

import (
	"bytes"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

// saveNow takes a snapshot without letting time pass.
func (r *rig) saveNow() *snapshot.Snapshot {
	r.c.session.Load().saver.sweepSoon()
	synctest.Wait()
	return r.c.snapshotFile.Latest()
}

// encodeAsBase encodes all of a subscription, and leaves it as it was. A lease reports its changes to the writer that
// has last written it, so w must be the subscription's own writer.
func encodeAsBase(x snapshot.Subscription, w *inflight.Writer, now int64) []byte {
	defer func(before inflight.Writer) { *w = before }(*w)
	*w, x.LastRetryLogEnd = inflight.Writer{Now: now}, 0
	for i, q := range x.Queues {
		x.Queues[i].Queue = new(*q.Queue)
		x.Queues[i].MarkUnsaved()
	}
	return x.Append(nil, w)
}

// checkRebuilt compares the session with what the base and the changes in its file give.
func (r *rig) checkRebuilt() {
	r.t.Helper()
	s, head := r.c.session.Load(), r.saveNow()
	live := map[string][]byte{}
	for _, g := range s.allGroups() {
		g.mu.Lock() // else nothing orders these reads before the next sweep
		defer g.mu.Unlock()
		for _, sub := range g.subs {
			x := snapshot.Subscription{Group: g.name, Topic: sub.topic(), OrderedCallerIDs: sub.replayCallers.ids()}
			for _, q := range sub.queues {
				x.Queues = append(x.Queues, q.forSnapshot())
			}
			live[x.Group+"/"+x.Topic] = encodeAsBase(x, sub.snapshotWriter, head.UptimeMs)
		}
	}
	rebuilt, err := snapshot.OpenFile(r.fs, "/", slog.New(slog.DiscardHandler)).Latest().
		DecodeOnWriterClock(inflight.Reader{})
	r.must(err)
	got := map[string][]byte{}
	for _, x := range rebuilt.Subscriptions {
		got[x.Group+"/"+x.Topic] = encodeAsBase(x, new(inflight.Writer), head.UptimeMs)
	}
	r.check(maps.EqualFunc(got, live, bytes.Equal), "the file gives\n%x, but the session has\n%x", got, live)
	r.check(bytes.Equal(rebuilt.Meta.AppendChanges(nil, true), s.groupMeta.AppendChanges(nil, true)),
		"the notes differ")
}

// TestBaseAndChangesGiveTheState adds to the walk of one group: renewing members of other groups in two topics with two
// queues each, and subscriptions that end and begin again.
func TestBaseAndChangesGiveTheState(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			simulate(t, func(r *rig) {
				w := &walk{rig: r, Rand: rand.New(rand.NewPCG(seed, 2)), ordered: seed%2 == 0}
				w.pledges, w.snapshots = map[*fact]pledge{}, []kept{{}}
				r.expect(&request{})
				var held []message
				for range 300 {
					if facts := len(w.facts); w.IntN(3) == 0 {
						w.step()
						if len(w.facts) < facts {
							return // a truncation has removed the messages of the other topics too
						}
					}
					if held = w.stepOthers(held); w.IntN(3) == 0 {
						r.checkRebuilt()
					}
				}
			})
		})
	}
}

func (w *walk) stepOthers(held []message) []message {
	group, topic, id := "g"+strconv.Itoa(w.IntN(2)), "U"+strconv.Itoa(w.IntN(2)), strconv.Itoa(w.IntN(2))
	switch n := w.IntN(40); {
	case n < 10 || len(held) == 0:
		w.put(topic, w.Int32N(2), 3)
		return append(held, w.lease(&request{
			Group: group, Topic: topic, ClientId: id, Renew: id == "0", MaxMessages: 4, Invisible: seconds(4),
		})...)
	case n < 11:
		w.must(w.c.DropIdleSubscriptions(w.ctx(), group))
	case n < 20:
		w.transit([]configsyncv1.Transit{written, arrived}[w.IntN(2)], held[w.IntN(len(held))])
	default:
		outcome := []configsyncv1.Outcome{sent, acked, later, returned}[w.IntN(4)]
		w.settle(outcome, time.Second, held[max(0, len(held)-1-w.IntN(12))])
	}
	return held
}

// slaveCopy stands for a slave: it asks a snapshot for what it lacks, and saves the result.
type slaveCopy struct {
	file    *snapshot.File
	fetched int // in bytes
}

func (c *slaveCopy) follow(r *rig, master *snapshot.Snapshot) {
	own := c.file.Latest()
	req := &configsyncv1.FetchSnapshotRequest{
		Size: int64(len(own.Data)), Checksum: own.Checksum(),
	}
	previous, data := new(snapshot.Snapshot), []byte(nil)
	r.must(master.Send(req, func(resp *configsyncv1.FetchSnapshotResponse) error {
		if data == nil && resp.GetContinues() {
			previous, data = own, own.Data
		}
		data, c.fetched = append(data, resp.GetPiece()...), c.fetched+len(resp.GetPiece())
		return nil
	}))
	next, err := previous.ParseAppended(data)
	r.must(err)
	r.must(c.file.Save(next))
}

// costOfMessages returns the bytes that the master writes and sends to a slave for messages of a group, one a snapshot.
func (r *rig) costOfMessages(group, topic string, count int) (written, sent int) {
	disk := memfs.New()
	slave := slaveCopy{file: snapshot.OpenFile(disk, "/", slog.New(slog.DiscardHandler))}
	slave.follow(r, r.saveNow())
	slave.fetched = 0
	r.fs.SetHook(func(op memfs.Op) memfs.Action {
		if op.Seq > 0 { // it is no read
			written += int(op.N)
		}
		return memfs.Proceed
	})
	defer r.fs.SetHook(nil)
	for range count {
		r.put(topic, 0, 1)
		got := r.lease(&request{Group: group, Topic: topic})
		r.check(len(got) == 1, "%d messages", len(got))
		slave.follow(r, r.saveNow())
		r.ack(got...)
		slave.follow(r, r.saveNow())
	}
	masters, err := durable.ReadFile(r.fs, "/inflight")
	r.must(err)
	slaves, err := durable.ReadFile(disk, "/inflight")
	r.must(err)
	r.check(bytes.Equal(masters, slaves), "the master has %d bytes, and the slave %d others", len(masters), len(slaves))
	return written, slave.fetched
}

// The messages are enough for a new base. Retries wait as postponed messages, or for a SimpleConsumer as held ones.
func TestWaitingRetriesAtMostDoubleTheBytesOfAMessage(t *testing.T) {
	const retries, messages = 10_000, 1500
	for _, outcome := range []configsyncv1.Outcome{later, sent} {
		simulate(t, func(r *rig) {
			r.expect(&request{})
			written, fetched := r.costOfMessages("G", "T", messages/10)
			r.put("T", 0, retries)
			for got := 0; got < retries; {
				all := r.lease(&request{MaxMessages: maxBatch, Invisible: seconds(3600)})
				r.settle(outcome, time.Hour, all...)
				got += len(all)
			}
			before := r.saveNow()
			writtenBeside, fetchedBeside := r.costOfMessages("G", "T", messages)
			r.check(!r.saveNow().HasPrefix(int64(len(before.Data)), before.Checksum()), "no new base was taken")
			r.check(written > 0 && writtenBeside <= 2*10*written && fetchedBeside <= 2*10*fetched,
				"a message costs %d bytes on the disk and %d to a slave beside the retries, and %d and %d before",
				writtenBeside/messages, fetchedBeside/messages, 10*written/messages, 10*fetched/messages)
		})
	}
}

func TestIdleGroupsAddNothingToAChange(t *testing.T) {
	simulate(t, func(r *rig) {
		r.expect(&request{})
		alone, _ := r.costOfMessages("G", "T", 5)
		r.put("Idle", 0, 1)
		for i := range 100 {
			r.settle(sent, 0, r.lease(&request{Group: "g" + strconv.Itoa(i), Topic: "Idle", ClientId: "a"})...)
		}
		beside, _ := r.costOfMessages("G", "T", 5)
		r.check(beside <= alone+alone/10, "%d bytes beside idle groups, and %d before", beside, alone)
	})
}
