package derived_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// served is the model of RocketMQ's master: by topic/queue, the log offsets of the messages that it serves when its log
// ends at to, and the log offset at which the queue last began again.
func served(l *fakeLog, to int64) (offsets map[string][]int64, recreated map[string]int64) {
	offsets, recreated = map[string][]int64{}, map[string]int64{}
	eachRecord(l, func(v *record.View) {
		if !record.Queued(v.SysFlag) || v.PhysicalOffset >= to {
			return
		}
		k := fmt.Sprint(string(v.Topic), "/", v.QueueID)
		if v.QueueOffset == 0 && offsets[k] != nil {
			offsets[k], recreated[k] = nil, v.PhysicalOffset
		}
		offsets[k] = append(offsets[k], v.PhysicalOffset)
	})
	return offsets, recreated
}

// agree compares the queues with the model. While the log is read again, a queue may be ahead of the log offset to.
func agree(t *testing.T, what string, s *queue.Set, l *fakeLog, to int64) {
	t.Helper()
	want, _ := served(l, to)
	for _, q := range s.List() {
		var got []int64
		for _, u := range units(t, s, q.Topic(), q.ID()) {
			got = append(got, u.LogOffset)
		}
		k := fmt.Sprint(q.Topic(), "/", q.ID())
		ahead := to < l.end() && len(got) > 0 && got[len(got)-1] >= to
		if !ahead && !slices.Equal(got, want[k]) {
			t.Fatalf("%s: queue %s has the messages at %v, want %v", what, k, got, want[k])
		}
		delete(want, k)
	}
	if len(want) > 0 {
		t.Fatalf("%s: queues are missing: %v", what, want)
	}
}

// node is a log with its queues in small files.
type node struct {
	t    *testing.T
	fsys *memfs.FS
	log  *fakeLog
	q    *queue.Set
	d    *derived.Dispatcher
}

func newNode(t *testing.T, first int64) *node {
	n := &node{t: t, fsys: newFS(t), log: newLog(4096, first)}
	n.open()
	return n
}

func (n *node) open() {
	n.q = openQueues(n.t, n.fsys, "/s", queue.Options{FileSize: queueFileSize})
	n.d = newDispatcher(n.t, n.log, n.q)
}

func (n *node) reopen() {
	check(n.t, n.q.Close())
	n.open()
}

// put appends the messages with the queue offsets [from, to) and returns the log offset of the first.
func (n *node) put(topic string, from, to int64) int64 {
	first := n.log.put(msg{topic: topic, at: from})
	for at := from + 1; at < to; at++ {
		n.log.put(msg{topic: topic, at: at})
	}
	return first
}

// want catches up, and checks all queues against the model and the bounds of T.
func (n *node) want(lo, hi int64) {
	n.t.Helper()
	n.log.show()
	catchUp(n.t, n.d, n.log)
	agree(n.t, "caught up", n.q, n.log, n.log.end())
	q := n.q.Lookup("T", 0)
	if q == nil {
		n.t.Fatal("no queue")
	}
	if q.Min() != lo || q.Max() != hi {
		n.t.Fatalf("queue from %d to %d, want %d to %d", q.Min(), q.Max(), lo, hi)
	}
}

// brokersQueues returns the files that a broker has for the messages of T from the log offset from on.
func (n *node) brokersQueues(from int64) map[string][]byte {
	fsys := newFS(n.t)
	q := openQueues(n.t, fsys, "/s", queue.Options{FileSize: queueFileSize})
	eachRecord(n.log, func(v *record.View) {
		if v.PhysicalOffset >= from {
			check(n.t, q.Append(v.Topic, 0, v.QueueOffset, queue.Unit{LogOffset: v.PhysicalOffset, Size: v.Size}))
		}
	})
	check(n.t, q.Close())
	return queueFiles(n.t, fsys, "/s")
}

func TestARecreatedTopicHasItsNewMessagesOnly(t *testing.T) {
	for _, lo := range []int64{0, 7} { // 7: retention has removed the first old messages
		for _, count := range []int64{1, 3, 10, 14} {
			for _, how := range []string{"built", "followed", "taken over", "taken back"} {
				t.Run(fmt.Sprint(how, ", old from ", lo, ", new ", count), func(t *testing.T) {
					n := newNode(t, 4096*lo)
					n.put("T", lo, 10)
					if how == "followed" || how == "taken back" {
						n.want(lo, 10)
						check(t, n.q.Flush())
					}
					n.put("T", 10, 12)
					brokers := n.brokersQueues(n.put("T", 0, count))
					if strings.HasPrefix(how, "taken") {
						check(t, n.q.Close())
						check(t, n.fsys.RemoveAll("/s/consumequeue"))
						check(t, durable.MkdirAll(n.fsys, "/s/consumequeue/T/0"))
						for name, b := range brokers {
							check(t, durable.WriteFile(n.fsys, "/s/"+name, b))
						}
						n.open()
					}
					n.want(0, count)
					n.reopen()
					sameFiles(t, "closed", queueFiles(t, n.fsys, "/s"), brokers)
					if got := n.q.Dispatched(); got != n.log.end() {
						t.Errorf("the next start reads the log from %d", got)
					}
					n.put("T", count, count+1)
					n.want(0, count+1)
				})
			}
		}
	}
}

func TestAGapSearchPassesOverTheDeletedTopic(t *testing.T) {
	n := newNode(t, 0)
	n.put("U", 0, 1)
	n.put("T", 0, 10)
	n.put("T", 0, 6)
	n.put("T", 0, 3)
	n.want(0, 3)
	n.reopen()
	want := units(t, n.q, "T", 0)
	n.put("U", 2, 3)
	n.log.show()
	catchUp(t, n.d, n.log)
	if got := units(t, n.q, "T", 0); !slices.Equal(got, want) || len(units(t, n.q, "U", 0)) != 3 {
		t.Errorf("units %v, want %v", got, want)
	}
}

func TestATruncationBringsTheDeletedTopicBack(t *testing.T) {
	for _, how := range []string{"running", "after a start", "at a start", "disk full"} {
		t.Run(how, func(t *testing.T) {
			n := newNode(t, 4096)
			n.put("T", 7, 10)
			second := n.put("T", 0, 6)
			n.put("U", 0, 2)
			third := n.put("T", 0, 3)
			n.want(0, 3)
			for _, c := range []struct{ to, lo, hi int64 }{{third, 0, 6}, {second, 7, 10}} {
				if how == "after a start" {
					n.reopen()
					check(t, n.d.Ready())
				}
				n.log.truncate(c.to)
				switch how {
				case "at a start":
					n.reopen()
				case "disk full":
					n.fsys.SetHook(func(op memfs.Op) memfs.Action {
						if op.Kind.Mutates() && strings.Contains(op.Name, "recreated") {
							return memfs.FailBefore(vfs.ErrNoSpace)
						}
						return memfs.Proceed
					})
					if err := n.d.Truncated(c.to); !errors.Is(err, vfs.ErrNoSpace) {
						t.Fatal(err)
					}
					n.fsys.SetHook(nil)
				default:
					check(t, n.d.Truncated(c.to))
				}
				n.want(c.lo, c.hi)
			}
			n.put("T", 10, 30) // beyond the places at which the queue had begun again
			n.want(7, 30)
			n.reopen()
			if got := n.q.Lookup("T", 0).RecreatedAtLogOffset(); got != 0 {
				t.Errorf("still recreated at %d", got)
			}
		})
	}
}

func TestOtherTruncationsDoNotReadTheLogAgain(t *testing.T) {
	n := newNode(t, 0)
	n.put("T", 0, 10)
	n.put("T", 0, 1)
	to := n.put("T", 1, 3)
	n.put("U", 0, 2)
	n.want(0, 3)
	n.log.truncate(to)
	check(t, n.d.Truncated(to))
	if got := n.d.Dispatched().Load(); got != to {
		t.Errorf("dispatched %d, want %d", got, to)
	}
	n.want(0, 1)
}

// Retention has removed all old messages: only tandem/starts knows where the queue ended.
func TestAnExpiredQueueIsRecreated(t *testing.T) {
	n := newNode(t, 4096)
	check(t, n.d.Ready())
	check(t, n.q.Seed(4096, []queue.Start{{Topic: "T", Offset: 10}}))
	n.put("U", 0, 1)
	n.want(10, 10)
	to := n.put("T", 0, 3)
	n.want(0, 3)
	n.reopen()
	n.want(0, 3)
	n.log.truncate(to)
	check(t, n.d.Truncated(to))
	n.want(10, 10)
}

func TestABrokenListOfRecreatedQueuesIsBuiltAnew(t *testing.T) {
	n := newNode(t, 0)
	n.put("T", 0, 10)
	n.put("T", 0, 6)
	at := n.put("T", 0, 3)
	n.want(0, 3)
	check(t, n.q.Close())
	check(t, durable.WriteFile(n.fsys, "/s/tandem/recreated", []byte("rot")))
	n.open()
	n.want(0, 3)
	if got := n.q.Lookup("T", 0).RecreatedAtLogOffset(); got != at {
		t.Errorf("recreated at %d, want %d", got, at)
	}
}

func TestMendPutsNoUnitOfTheDeletedTopicBack(t *testing.T) {
	n := newNode(t, 0)
	n.put("T", 0, 10)
	n.put("T", 0, 3)
	n.want(0, 3)
	check(t, n.q.Close())
	name := "/s/consumequeue/T/0/00000000000000000000"
	b, err := durable.ReadFile(n.fsys, name)
	check(t, err)
	b[7]++ // the log offset in unit 0
	check(t, durable.WriteFile(n.fsys, name, b))
	n.open()
	check(t, n.d.Ready())
	if written, err := n.d.Repair(n.q, 0, n.log.end()); written != 1 || err != nil {
		t.Errorf("%d units written, %v", written, err)
	}
	n.want(0, 3)
}

// Prepared and rollback records have queue offset 0, and so has the first message that is sent to a light queue itself.
func TestOtherRecordsWithQueueOffset0EmptyNoQueue(t *testing.T) {
	n := newNode(t, 0)
	n.put("T", 0, 5)
	n.log.put(msg{topic: "T", sysFlag: record.TransactionPrepared})
	n.log.put(msg{topic: "T", sysFlag: record.TransactionRollback})
	n.want(0, 5)
	n.put("%LMQ%a", 0, 5)
	n.put("%LMQ%a", 0, 1)
	n.log.show()
	catchUp(t, n.d, n.log)
	if got := units(t, n.q, "%LMQ%a", 0); len(got) != 5 {
		t.Errorf("the light queue has %v", got)
	}
}

func TestReadersAndWatchersOfARecreatedQueue(t *testing.T) {
	n := newNode(t, 0)
	n.put("T", 0, 12)
	n.want(0, 12)
	q, w := n.q.Lookup("T", 0), n.q.Watch()
	defer w.Close()
	var stop atomic.Bool
	var reader sync.WaitGroup
	defer func() { stop.Store(true); reader.Wait() }()
	reader.Go(func() {
		var dst [12]queue.Unit
		for !stop.Load() {
			count, err := q.Read(0, dst[:])
			if err != nil && !errors.Is(err, queue.ErrOutOfRange) {
				t.Error(err)
			}
			for _, u := range dst[:count] {
				if !u.Valid() || u.TagsCode != dst[0].TagsCode {
					t.Errorf("one read has the units %v", dst[:count])
					return
				}
			}
		}
	})
	for round := range 100 {
		grown := q.Grown()
		for at := range int64(12) {
			n.log.put(msg{topic: "T", at: at, tags: fmt.Sprint(round)})
		}
		n.want(0, 12)
		if round%2 == 0 {
			check(t, n.q.Flush())
		}
		if !errors.Is(grown.Err(), watermark.ErrTruncated) || q.Grown().Load() != 12 || len(w.Take(nil)) != 1 {
			t.Fatalf("round %d: the old mark says %v, the new one %d", round, grown.Err(), q.Grown().Load())
		}
	}
}
