package queue

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// RecreatedAtLogOffset returns the log offset of the record with which the queue last began again at queue offset 0.
// It returns 0 if the queue never began again. Earlier records belong to a deleted topic, and have no units in the queue.
func (q *Queue) RecreatedAtLogOffset() int64 {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.recreated
}

func (q *Queue) setRecreated(offset int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.recreated = offset
}

// beginsAgain reports whether u, which has queue offset 0, follows other messages of the queue: RocketMQ has deleted
// the queue in between. In a light queue that proves nothing, as RocketMQ counts the messages that are sent to it apart
// from those that other topics dispatch to it.
func (q *Queue) beginsAgain(u Unit) bool {
	return q.next > 0 && u.LogOffset >= q.lastEnd && !IsLight(q.topic)
}

// recreate removes all units of a queue that begins again at a log offset. The list is saved first: after a crash it
// tells Open that the summary describes files that are gone. s.writing is held.
func (s *Set) recreate(q *Queue, offset int64) error {
	if err := s.saveRecreated(map[*Queue]int64{q: offset}); err != nil {
		return err
	}
	s.o.Log.Info("queue begins again at 0, as after the deletion of its topic; its earlier messages leave it",
		slog.String("topic", q.topic), slog.Int("queue", int(q.id)), slog.Int64("offset", offset),
		slog.Int64("earlier", q.next-q.min))
	q.setRecreated(offset)
	s.recreatedEnd = offset + 1
	if err := q.truncate(0); err != nil {
		return s.fail(fmt.Errorf("recreate queue %s/%d: %w", q.topic, q.id, err))
	}
	q.mu.Lock()
	q.tail = nil
	q.mu.Unlock()
	q.chunk, q.existedAtOpen, q.foreign = q.chunk[:0], false, false
	return nil
}

// saveRecreated writes the list of recreated queues as it is with the changed log offsets. It leaves out the queues
// whose earlier messages retention has removed. s.writing is held.
func (s *Set) saveRecreated(changed map[*Queue]int64) error {
	list := &summary.Summary{FileSize: s.fileSize}
	for _, q := range s.all() {
		offset, ok := changed[q]
		if !ok {
			offset = q.recreated
		}
		if offset > s.first {
			list.Queues = append(list.Queues, summary.Extent{Topic: q.topic, ID: q.id, Min: offset, Max: offset})
		}
	}
	return list.SaveRecreated(s.fsys, s.root)
}

// undoneRecreations returns the queues whose recreation the truncations undo, each with the log offset 0.
func undoneRecreations(truncations map[*Queue]int64) map[*Queue]int64 {
	queues := map[*Queue]int64{}
	for q, at := range truncations {
		if at == 0 && q.recreated > 0 {
			queues[q] = 0
		}
	}
	return queues
}

// loadRecreated returns the summary u and the recreated queues. Where the two do not belong together it removes both
// files and returns nothing, so that all queues are built from the log.
func (s *Set) loadRecreated(u *summary.Summary) (*summary.Summary, []summary.Extent, error) {
	list, err := summary.LoadRecreated(s.fsys, s.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return u, nil, nil
	case err == nil && u.Covers(list):
		return u, list.Queues, nil
	case err != nil && !errors.Is(err, durable.ErrCorrupt) && !errors.Is(err, summary.ErrFormat):
		return nil, nil, err
	case u != nil:
		s.o.Log.Warn("the summary of queues does not cover a recreated queue, all queues are built anew",
			slog.Any("error", err))
	}
	return nil, nil, summary.Remove(s.fsys, s.root)
}

// forgetIfAhead makes a restored queue unknown when its last unit points after the log offset up to which the summary
// holds, and reports whether it did. Such units may be those of a topic that RocketMQ has made again since.
func (q *Queue) forgetIfAhead(dispatched int64) bool {
	if q.visibleEnd <= dispatched || IsLight(q.topic) {
		return false
	}
	q.files.DeselectRange()
	q.forget()
	return true
}
