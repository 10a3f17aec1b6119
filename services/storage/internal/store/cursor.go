package store

import (
	"fmt"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// maxView bounds one look into the log, bytes; views end at a file's end anyway.
const maxView = 64 << 20

// BeginEpoch prepares the store for puts. It sets each queue's cursor from the queue, and from the log's records
// between dispatched and end. Nothing may be appended while it runs.
func (s *Store) BeginEpoch(dispatched, end int64) error {
	s.epoch.Store(nil)
	tail, recreated := map[queueKey]int64{}, map[queueKey]bool{}
	lites := liteCursors{table: s.queues.Lite(), ahead: map[string]liteCursor{}}
	var v record.View
	for at := dispatched; at < end; {
		b, release, err := s.log.View(at, maxView)
		if err != nil {
			return fmt.Errorf("read queue offsets at %d: %w", at, err)
		}
		at += tailOffsets(b, at, &v, tail, recreated, &lites)
		release()
	}
	cursors := make(map[queueKey]*commitlog.Cursor, len(tail))
	for k, next := range tail {
		if lite.IsQueueName(k.topic) {
			continue
		}
		if q := s.queues.Lookup(k.topic, k.id); q != nil && !recreated[k] {
			next = max(next, q.Max())
		}
		cursors[k] = commitlog.NewCursor(next)
	}
	if s.o.Dedup != nil {
		s.o.Dedup.BeginEpoch(dispatched)
	}
	next := &epoch{cursors: cursors, inherited: tail, lite: lites, spellings: s.spellingsInUse(tail)}
	next.unconfirmed, next.unflushed = s.newBacklogs(end)
	s.epoch.Store(next)
	return nil
}

// tailOffsets walks the records of b, which lies at offset at, and returns how far it got. What is damaged is stepped
// over as dispatch does: to the next valid record, or else to the end of b. recreated gets the queues that begin
// at 0 in b: what they held before does not count.
func tailOffsets(
	b []byte, at int64, v *record.View, tail map[queueKey]int64, recreated map[queueKey]bool, lites *liteCursors,
) int64 {
	done := 0
	for done < len(b) {
		size, kind, err := record.CheckView(b[done:], at+int64(done), record.CheckOptions{}, v)
		if err != nil {
			skip, ok := record.Next(b[done:], at+int64(done))
			if !ok {
				return int64(len(b))
			}
			done += skip
			continue
		}
		if kind == record.End {
			return int64(len(b))
		}
		if kind == record.Record && record.Queued(v.SysFlag) {
			k := queueKey{string(v.Topic), v.QueueID}
			if v.QueueOffset == 0 && !record.IsLight(k.topic) {
				tail[k], recreated[k] = 0, true
			}
			tail[k] = max(tail[k], v.QueueOffset+1)
			units, _ := v.LightUnits()
			lites.follow(v, units)
			for _, u := range units {
				k := queueKey{string(u.Queue), 0}
				tail[k] = max(tail[k], u.Offset+1)
			}
		}
		done += size
	}
	return int64(len(b))
}

// cursor returns the cursor of a queue, made on first use.
func (s *Store) cursor(r *epoch, topic string, id int32) *commitlog.Cursor {
	k := queueKey{topic, id}
	r.mu.RLock()
	c := r.cursors[k]
	r.mu.RUnlock()
	if c != nil {
		return c
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c = r.cursors[k]; c != nil {
		return c
	}
	var next int64
	if q := s.queues.Lookup(topic, id); q != nil {
		next = q.Max()
	}
	c = commitlog.NewCursor(next)
	r.cursors[k] = c
	return c
}
