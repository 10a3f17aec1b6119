package queue

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// IsLight reports whether the topic is a light queue of RocketMQ (MixAll.isLmq): its units point to records of other topics.
func IsLight(topic string) bool { return strings.HasPrefix(topic, "%LMQ%") }

// mayBeForeign reports whether the queue has files, although the log has shown no message of it. s.writing is held.
func (q *Queue) mayBeForeign() bool { return q.foreign || !q.known && q.files.HasFiles() }

// rangeOnDisk returns the queue offsets [lo, hi) that the last files of a queue hold units for, whichever program wrote
// them.
func (q *Queue) rangeOnDisk() (lo, hi int64, err error) {
	q.files.SelectLastRange()
	lo = q.files.ActiveRange.Lo / UnitSize
	for at := q.files.ActiveRange.Hi / UnitSize; at > lo; {
		from := at - q.set.fileSize/UnitSize
		good, err := q.firstInvalid(from, at)
		if err != nil || good > from {
			return lo, good, err
		}
		at = from
	}
	return lo, lo, nil
}

// hasUndispatchedUnits reports whether the files have units of messages beyond the dispatched offset.
func (q *Queue) hasUndispatchedUnits() (bool, error) {
	_, hi, err := q.rangeOnDisk()
	if err != nil {
		return false, err
	}
	end, err := q.endBefore(hi)
	return end > q.set.dispatched, err
}

// classify handles a queue on disk of which the log, read to its end, has no message. When retention has removed all
// its messages, the queue keeps its next queue offset. Otherwise another program made it: it keeps every byte, and its
// next queue offset. Light queues can be read.
func (q *Queue) classify() error {
	lo, hi, err := q.rangeOnDisk()
	if err != nil {
		return err
	}
	end, err := q.endBefore(hi)
	if err != nil {
		return err
	}
	if s := q.set; end > max(s.dispatched, s.logEnd) && s.dispatched > s.first { // the log has lost its end
		if err := q.truncateForeign(max(s.dispatched, s.logEnd)); err != nil || !q.files.HasFiles() {
			return err
		}
		if lo, hi, err = q.rangeOnDisk(); err != nil {
			return err
		}
		if end, err = q.endBefore(hi); err != nil {
			return err
		}
	}
	q.foreign = IsLight(q.topic) && end == 0 || end > q.set.first
	if lo == hi && !q.foreign {
		zeros, err := q.files.IsAllZeros()
		if err != nil {
			return err
		}
		if zeros && hi == 0 {
			return q.files.RemoveFiles()
		}
		q.foreign = !zeros // Unknown bytes count as another program's.
	}
	q.initBounds(hi, hi)
	if q.foreign && !IsLight(q.topic) {
		return nil
	}
	q.endAt(end)
	if q.foreign { // what its units point to are messages, though of other topics
		if lo, err = q.search(lo, hi, q.set.first); err == nil {
			q.initBounds(lo, hi)
		}
		return err
	}
	if err := q.files.KeepOnlyRangeAt(lo * UnitSize); err != nil {
		return err
	}
	return q.shorten(hi)
}

// adoptExtraUnits takes over the units after the end of a light queue that a broker has built: 4.9 adds retries to it.
func (q *Queue) adoptExtraUnits() error {
	_, hi, err := q.rangeOnDisk()
	if err != nil || hi <= q.next {
		return err
	}
	end, err := q.endBefore(hi)
	q.initBounds(q.min, hi)
	q.endAt(end)
	return err
}

// mergeWithDisk returns the units b, for the queue offsets from at on, but with the units on disk where these say more
// than the log does. b itself is not changed.
func (q *Queue) mergeWithDisk(at int64, b []byte) ([]byte, error) {
	c := q.set.takeChunk()
	defer q.set.spare.Put((*[chunkSize]byte)(c[:chunkSize]))
	out := b
	for i := 0; i < len(b); {
		pos := at*UnitSize + int64(i)
		there := c[:min(int64(len(b)-i), chunkSize, q.files.FileStart(pos)+q.set.fileSize-pos)]
		if !q.files.HasFileAt(pos) {
			break
		}
		if err := q.files.ReadAt(there, pos); err != nil {
			return nil, err
		}
		for ; len(there) > 0; i += UnitSize {
			old, u := queuefile.DecodeUnit(there), queuefile.DecodeUnit(b[i:])
			if old != u && (old.EqualIgnoringExt(u) || u.Blank() && old.Valid() && IsLight(q.topic)) {
				if &out[0] == &b[0] {
					out = append([]byte(nil), b...)
				}
				copy(out[i:], there[:UnitSize])
			}
			there = there[UnitSize:]
		}
	}
	return out, nil
}

// truncateForeignQueues removes the units of messages that end after the log offset from the queues that are not the
// dispatcher's, as RocketMQ does when it truncates its log: what is written there next is another message. s.writing is
// held.
func (s *Set) truncateForeignQueues(offset int64) error {
	for _, q := range s.all() {
		if !q.mayBeForeign() {
			continue
		}
		if err := q.truncateForeign(offset); err != nil {
			return fmt.Errorf("truncate queue %s/%d: %w", q.topic, q.id, err)
		}
	}
	return nil
}

// truncateUnclaimed is truncateForeignQueues at the start, where a truncation may have been interrupted.
func (s *Set) truncateUnclaimed(first, end int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if s.o.Clean || s.o.FromRocketMQ && first == end { // the log lies elsewhere
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.truncateForeignQueues(end); err != nil {
		return err
	}
	return s.syncNames()
}

// syncNames makes the removal of files durable. s.writing is held.
func (s *Set) syncNames() error {
	if err := s.syncAll(s.takeDirty()); err != nil {
		return s.fail(err)
	}
	return nil
}

func (q *Queue) truncateForeign(offset int64) error {
	lo, hi, err := q.rangeOnDisk()
	if err != nil {
		return err
	}
	at, err := q.search(lo, hi, offset)
	if err == nil {
		at, err = q.excludeSplitUnit(lo, at, offset)
	}
	switch {
	case err != nil || at == hi:
	case at == 0:
		err = q.files.RemoveFiles()
	default:
		if _, err = q.files.Truncate(at * UnitSize); err == nil {
			err = q.files.Sync(q.files.ActiveRange, at*UnitSize, at*UnitSize)
		}
	}
	if err != nil || !q.foreign {
		q.files.DeselectRange()
		return err
	}
	if q.lastEnd > 0 {
		var end int64
		end, err = q.endBefore(at)
		q.endAt(end)
	}
	q.next, q.written = at, at
	q.publishBounds(min(q.min, at), at, true)
	return err
}

// logForeignQueues counts the queues of other programs, and logs the name of one.
func (s *Set) logForeignQueues() {
	var count, light int
	var example string
	for _, q := range s.all() {
		if !q.foreign {
			continue
		}
		count++
		if count == 1 {
			example = fmt.Sprintf("%s/%d", q.topic, q.id)
		}
		if IsLight(q.topic) {
			light++
		}
	}
	if logged := s.foreignCount.Swap(int64(count)); count > 0 && logged != int64(count) {
		s.o.Log.Warn("queues of which the log has no message are left alone, and get none here",
			slog.Int("count", count), slog.Int("light", light), slog.String("one", example))
	}
}

// Skip records a message that needs a unit in a queue that only RocketMQ builds: a queue of a topic of type BatchCQ, or
// a further queue that is not light. end is where the message ends in the log.
func (s *Set) Skip(topic []byte, batch bool, end int64) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if batch {
		s.addBatched(string(topic))
	}
	if end > s.builtByRocketMQ && (s.firstUnbuilt == 0 || end < s.firstUnbuilt) {
		s.firstUnbuilt = end
	}
}

// FirstUnbuilt returns the log offset after the first message that lacks a unit in a queue which only RocketMQ builds,
// or 0.
func (s *Set) FirstUnbuilt() int64 {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.firstUnbuilt
}

// Batched reports whether the topic's messages are packed in batches (RocketMQ: queue.type=BatchCQ). It has no queues here.
func (s *Set) Batched(topic string) bool {
	m := s.batched.Load()
	return m != nil && (*m)[topic]
}

// findBatched lists the topics of type BatchCQ that RocketMQ has queues for.
func (s *Set) findBatched() error {
	found, _, err := queuefile.Scan(s.fsys, filepath.Join(s.root, "batchconsumequeue"), func(topic string) bool { return topic != "" })
	for _, d := range found {
		s.addBatched(d.Topic)
	}
	return err
}

func (s *Set) addBatched(topic string) {
	if s.Batched(topic) {
		return
	}
	m := map[string]bool{topic: true}
	if old := s.batched.Load(); old != nil {
		maps.Copy(m, *old)
	}
	s.batched.Store(&m)
}
