package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// The scene pairs takes its facts from the files of the logs: only these show the tail of a master that is dead.

// entry is a record of a log.
type entry struct {
	message
	stored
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
		message: identify(unpacked(&client.Message{Body: v.Body, SysFlag: v.SysFlag})),
		stored:  stored{place{broker, string(v.Topic), v.QueueID}, v.QueueOffset},
		at:      v.PhysicalOffset, time: time.UnixMilli(v.StoreTimestamp), goal: string(v.Topic), attempts: v.ReconsumeTimes,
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
			r.facts.addNext(e.message, e.stored)
		}
	}
}

// truncate removes the tail of a broker group's log from an offset on, and returns it. A message that has no other
// record is given up if mayLose says so. All else must still reach its end: a retry or a dead letter in the tail must
// be made again, and a delayed message must be delivered again.
func (f *facts) truncate(all []*broker, b *broker, end int64, mayLose func(message) bool) (tail []entry) {
	if i := slices.IndexFunc(b.log, func(e entry) bool { return e.at >= end }); i >= 0 {
		b.log, tail = slices.Clip(b.log[:i]), b.log[i:]
	}
	b.end = end
	clear(f.copies)
	clear(f.dead)
	clear(f.ends)
	kept := map[message]bool{}
	for _, b := range all {
		for _, e := range b.log {
			f.addNext(e.message, e.stored)
			kept[e.message] = kept[e.message] || e.goal == e.topic()
		}
	}
	for _, e := range tail {
		if !kept[e.message] && mayLose(e.message) {
			f.lost[e.message] = givenUp
		}
	}
	for _, spans := range [][]span{f.skipped, f.replayed} { // other messages will get those offsets
		for i, s := range spans {
			spans[i].to = min(s.to, f.ends[s.place])
		}
	}
	return tail
}

// excessCopies returns the messages of which a group has stored more retries and dead letters than its listeners have
// failed, or a retry beyond its attempts. It also returns the most copies of one message. A copy that a kill follows at
// once does not count: without the answer, its client has to store it again.
func excessCopies(g group, log []entry, h *history, kills harness.Spans) (all []string, most int) {
	copies := map[message]int{}
	for _, e := range log {
		waits := e.goal != e.place.topic && strings.HasPrefix(e.goal+"_", rocketmq.RetryPrefix+g.name+"_")
		if waits && int(e.attempts) > g.retries {
			all = append(all, fmt.Sprintf("%v has retry %d in group %s", e.message, e.attempts, g.name))
		}
		if (waits || e.goal == rocketmq.DeadLetterPrefix+g.name) && !kills.Near(e.time, time.Second, 0) {
			copies[e.message]++
		}
	}
	for m, n := range copies {
		if failed := h.stories[inGroup{g.name, m}].failed; n > failed {
			all = append(all, fmt.Sprintf("%v has %d copies after %d failures in group %s", m, n, failed, g.name))
		}
		most = max(most, n)
	}
	return all, most
}

// routeAge is the time after which every client has read a topic's route again.
const routeAge = 40 * time.Second

// movedKeys returns the confirmed FIFO messages that are in another queue than the one before them in their stream,
// although none of the remaps can be the reason.
func movedKeys(queues map[message]place, h *history, remaps []time.Time) (all []string) {
	last := map[string]message{}
	for _, m := range h.sent {
		at, known := queues[m]
		if !known {
			continue
		}
		before, follows := last[m.stream]
		explains := func(t time.Time) bool { return t.Before(h.sentAt[m]) && h.sentAt[before].Sub(t) < routeAge }
		last[m.stream] = m
		if follows && queues[before] != at && !slices.ContainsFunc(remaps, explains) {
			all = append(all, fmt.Sprintf("%v went to %v at %s, and %v to %v",
				m, at, h.sentAt[m].Format("15:04:05.0"), before, queues[before]))
		}
	}
	return all
}

// sharedQueues returns the listeners that began in an ordered queue while another member worked there, or while
// another listener had their message group.
func sharedQueues(queues map[message]place, h *history) (all []string) {
	for _, o := range slices.Concat(h.overlaps, h.sides) {
		if at, known := queues[o.began]; known && at == queues[o.other] {
			all = append(all, fmt.Sprint(o, " in ", queues[o.began]))
		}
	}
	return all
}
