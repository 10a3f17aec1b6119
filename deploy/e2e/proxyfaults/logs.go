package proxyfaults

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// The scene pairs takes its facts from the files of the logs: only these show the tail of a master that is dead.

// The reasons for which a confirmed message need not be stored.
const (
	givenUp = "given up with a log's tail"
	untaken = "one-way to a killed proxy"
)

// entry is a record of a log.
type entry struct {
	message message
	judge.QueueCopy
	at       int64 // in the log
	time     time.Time
	goal     string // the topic for which it waits, else its own
	attempts int32
	waited   bool // it waits for its goal, or is the delivery of a record that did
}

// readLog returns the records in a node's folder from an offset on, and where they end.
func readLog(dir, broker string, at int64) (all []entry, end int64) {
	for {
		first := at - at%fileSize
		file, err := os.ReadFile(filepath.Join(dir, "commitlog", fmt.Sprintf("%020d", first)))
		if errors.Is(err, fs.ErrNotExist) {
			return all, at
		}
		must.Do(err)
		for at < first+fileSize {
			var v record.View
			rest := file[min(at-first, int64(len(file))):]
			size, kind, unfinished := record.CheckView(rest, at, record.CheckOptions{CRC: true, Offset: true}, &v)
			if unfinished != nil || kind == record.End {
				return all, at // it is being written, or its writer was killed
			}
			if kind == record.Record {
				all = append(all, entryOf(broker, &v))
			}
			at += int64(size)
		}
	}
}

func entryOf(broker string, v *record.View) entry {
	e := entry{
		message: steady.Identify(unpacked(&client.Message{Body: v.Body, SysFlag: v.SysFlag})),
		QueueCopy: judge.QueueCopy{
			Queue: place{Broker: broker, Topic: string(v.Topic), ID: v.QueueID}, Offset: v.QueueOffset,
		},
		at: v.PhysicalOffset, time: time.UnixMilli(v.StoreTimestamp),
		goal: string(v.Topic), attempts: v.ReconsumeTimes,
	}
	goal, waited := v.Property("REAL_TOPIC")
	e.waited = waited
	if waited && rocketmq.IsInternalTopic(e.goal) {
		e.goal = string(goal)
	}
	return e
}

// readLogs adds what the masters have stored since its last call.
func (r *run) readLogs() {
	for _, b := range r.brokers {
		more, end := readLog(b.Nodes[b.master].Dir, b.name, b.end)
		b.log, b.end = append(b.log, more...), end
		for _, e := range more {
			r.facts.Add(e.message, e.QueueCopy)
		}
	}
}

// truncate removes the tail of a broker group's log from an offset on, and returns it. A message that has no other
// record is given up if mayLose says so. All else must still reach its end: a retry or a dead letter in the tail must
// be made again, and a delayed message must be delivered again.
func (r *run) truncate(b *broker, end int64, mayLose func(message) bool) (tail []entry) {
	if i := slices.IndexFunc(b.log, func(e entry) bool { return e.at >= end }); i >= 0 {
		b.log, tail = slices.Clip(b.log[:i]), b.log[i:]
	}
	b.end = end
	kept := map[message]bool{}
	r.facts.Truncate(func() {
		for _, b := range r.brokers {
			for _, e := range b.log {
				r.facts.Add(e.message, e.QueueCopy)
				kept[e.message] = kept[e.message] || e.goal == e.message.Topic()
			}
		}
	})
	for _, e := range tail {
		if !kept[e.message] && mayLose(e.message) {
			r.facts.Excused[e.message] = givenUp
		}
	}
	return tail
}

// retryCopies counts the retries and dead letters of a group, and returns the most of one message too. A copy that a
// kill follows at once does not count: without the answer, its client has to store it again.
func retryCopies(g group, log []entry, kills rig.Spans) (all map[message]judge.RetryCopies, most int) {
	all = map[message]judge.RetryCopies{}
	for _, e := range log {
		copies := all[e.message]
		if e.goal != e.Queue.Topic && strings.HasPrefix(e.goal+"_", rocketmq.RetryPrefix+g.Name+"_") {
			copies.HighestRetry = max(copies.HighestRetry, int(e.attempts))
		} else if e.goal != rocketmq.DeadLetterPrefix+g.Name {
			continue
		}
		if !kills.Near(e.time, time.Second, 0) {
			copies.Count++
		}
		all[e.message], most = copies, max(most, copies.Count)
	}
	return all, most
}
