package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// simLogs are the logs of a schedule's epochs, and what was consumed of them. Each byte is a message in every queue.
type simLogs struct {
	w        *world
	lossy    bool // new epochs truncate
	lineages map[int64]lineage.List
	messages map[int64][]int // by epoch; each message has a number of its own
	written  int
	consumed map[string]map[int]bool // by the key of an offset
	reset    map[string]bool         // keys that an operator has reset
}

func newSimLogs(w *world) *simLogs {
	return &simLogs{
		w: w, lossy: w.seed%2 == 1, lineages: map[int64]lineage.List{}, messages: map[int64][]int{},
		consumed: map[string]map[int]bool{}, reset: map[string]bool{},
	}
}

// begin begins an epoch on the log of an earlier one, and drops epochs without bytes as a storage does.
func (s *simLogs) begin(epoch int64) lineage.List {
	parent := epoch - 1
	if s.lossy && s.w.dice(3) == 0 {
		parent = max(0, parent-1-int64(s.w.dice(2)))
	}
	start := int64(len(s.messages[parent]))
	if s.lossy {
		start = max(0, start-int64(s.w.dice(30)))
	}
	l := slices.DeleteFunc(slices.Clone(s.lineages[parent]), func(e lineage.Entry) bool { return e.Start >= start })
	l = append(l, lineage.Entry{Epoch: epoch, Start: start, ID: 7})
	s.lineages[epoch], s.messages[epoch] = l, slices.Clone(s.messages[parent][:start])
	s.write(epoch, s.w.dice(2)*40)
	return l
}

func (s *simLogs) write(epoch int64, count int) {
	for range count {
		s.written++
		s.messages[epoch] = append(s.messages[epoch], s.written)
	}
}

// consume reads the log of an epoch until near its end, and returns the offset to commit under key.
func (s *simLogs) consume(epoch int64, key string) int64 {
	if s.lossy || epoch == s.w.epoch {
		s.write(epoch, s.w.dice(2)*10)
	}
	if s.consumed[key] == nil {
		s.consumed[key] = map[int]bool{}
	}
	offset := max(0, len(s.messages[epoch])-s.w.dice(20))
	for _, m := range s.messages[epoch][:offset] {
		s.consumed[key][m] = true
	}
	return int64(offset)
}

// onlyOffset returns the one offset that an entry has in a schedule.
func onlyOffset(e table.Entry) (q entry.QueueOffset) {
	switch v := e.Value.(type) {
	case *entry.Offsets:
		q, _ = v.Get(0)
	case *entry.Delay:
		q = entry.QueueOffset{Resets: v.Resets, Offset: v.Offset}
	}
	return q
}

// checkNoneSkipped fails the test unless all messages below each offset were consumed, in the log of the table's epoch.
func (s *simLogs) checkNoneSkipped(node int, t *table.Table) {
	log := s.messages[t.Version().State]
	for e := range t.Ascend("") {
		offset := onlyOffset(e).Offset
		skipped := func(m int) bool { return !s.consumed[e.Key][m] }
		if offset > int64(len(log)) || slices.ContainsFunc(log[:offset], skipped) {
			s.w.t.Errorf("schedule %d: node %d at %v: offset %d of %s skips a message; lineages %v",
				s.w.seed, node, t.Version(), offset, e.Key, s.lineages)
		}
	}
}

// checkLowered counts the offsets that a master has reset by itself, and fails the test if nothing was truncated.
func (s *simLogs) checkLowered(t *table.Table) {
	for e := range t.Ascend("") {
		if q := onlyOffset(e); q.Resets > 0 && !s.reset[e.Key] {
			s.w.counts.Lowered++
			if !s.lossy {
				s.w.t.Errorf("schedule %d: %s was lowered without need: %+v", s.w.seed, e.Key, q)
			}
		}
	}
}

// simQueues are the queues of any of these logs.
type simQueues struct{}

func (simQueues) Forget() {}

func (simQueues) Below(_ context.Context, offset int64) (storage.Ends, bool, error) {
	queues := map[int32]storage.Bounds{0: {Max: offset}, 1: {Max: offset}, 2: {Max: offset}}
	ends := storage.Ends{rocketmq.TopicSchedule: queues}
	for i := range 12 {
		ends[fmt.Sprintf("Topic%d", i)] = queues
	}
	return ends, true, nil
}
