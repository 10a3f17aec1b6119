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

// other reports whether the queue is not known to be the dispatcher's: there are files, and the log has shown no message of it.
// s.writing is held.
func (q *Queue) other() bool { return q.foreign || !q.known && q.row.Any() }

// reach returns the queue offsets [lo, hi) that the last files of a queue hold units for, whichever program wrote them.
func (q *Queue) reach() (lo, hi int64, err error) {
	q.row.Select()
	lo = q.row.Files.Lo / UnitSize
	for at := q.row.Files.Hi / UnitSize; at > lo; {
		from := at - q.set.fileSize/UnitSize
		good, err := q.intact(from, at)
		if err != nil || good > from {
			return lo, good, err
		}
		at = from
	}
	return lo, lo, nil
}

// ahead reports whether the files have units of messages behind what is dispatched.
func (q *Queue) ahead() (bool, error) {
	_, hi, err := q.reach()
	if err != nil {
		return false, err
	}
	end, err := q.endBefore(hi)
	return end > q.set.dispatched, err
}

// judge decides about a queue on disk of which the log, read to its end, has no message. When retention has removed all its messages, the
// queue keeps its next queue offset. Otherwise another program made it: it keeps every byte, and its next queue offset. Light queues can
// be read.
func (q *Queue) judge() error {
	lo, hi, err := q.reach()
	if err != nil {
		return err
	}
	end, err := q.endBefore(hi)
	if err != nil {
		return err
	}
	if s := q.set; end > max(s.dispatched, s.logEnd) && s.dispatched > s.first { // the log has lost its end
		if err := q.truncateOther(max(s.dispatched, s.logEnd)); err != nil || !q.row.Any() {
			return err
		}
		if lo, hi, err = q.reach(); err != nil {
			return err
		}
		if end, err = q.endBefore(hi); err != nil {
			return err
		}
	}
	q.foreign = IsLight(q.topic) && end == 0 || end > q.set.first
	if lo == hi && !q.foreign {
		zeros, err := q.row.Zeros()
		if err != nil {
			return err
		}
		if zeros && hi == 0 {
			return q.row.Clear()
		}
		q.foreign = !zeros // units or not, it is not known what they are
	}
	q.set0(hi, hi)
	if q.foreign && !IsLight(q.topic) {
		return nil
	}
	q.endAt(end)
	if q.foreign { // what its units point to are messages, though of other topics
		if lo, err = q.search(lo, hi, q.set.first); err == nil {
			q.set0(lo, hi)
		}
		return err
	}
	if err := q.row.Adopt(lo * UnitSize); err != nil {
		return err
	}
	return q.shorten(hi)
}

// join takes over the units after the end of a light queue that a broker has built: 4.9 adds retries to it.
func (q *Queue) join() error {
	_, hi, err := q.reach()
	if err != nil || hi <= q.next {
		return err
	}
	end, err := q.endBefore(hi)
	q.set0(q.min, hi)
	q.endAt(end)
	return err
}

// kept returns the units b, for the queue offsets from at on, but with the units on disk where these say more than the log does. b itself is
// not changed.
func (q *Queue) kept(at int64, b []byte) ([]byte, error) {
	c := q.set.takeChunk()
	defer q.set.spare.Put((*[chunkSize]byte)(c[:chunkSize]))
	out := b
	for i := 0; i < len(b); {
		pos := at*UnitSize + int64(i)
		there := c[:min(int64(len(b)-i), chunkSize, q.row.Start(pos)+q.set.fileSize-pos)]
		if !q.row.Holds(pos) {
			break
		}
		if err := q.row.ReadAt(there, pos); err != nil {
			return nil, err
		}
		for ; len(there) > 0; i += UnitSize {
			old, u := queuefile.DecodeUnit(there), queuefile.DecodeUnit(b[i:])
			if old != u && (old.Is(u) || u.Blank() && old.Valid() && IsLight(q.topic)) {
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

// truncateOthers removes the units of messages that end after the log offset from the queues that are not the dispatcher's, as RocketMQ
// does when it truncates its log: what is written there next is another message. s.writing is held.
func (s *Set) truncateOthers(offset int64) error {
	for _, q := range s.all() {
		if !q.other() {
			continue
		}
		if err := q.truncateOther(offset); err != nil {
			return fmt.Errorf("truncate queue %s/%d: %w", q.topic, q.id, err)
		}
	}
	return nil
}

// truncateUnclaimed is truncateOthers at the start, where a truncation may have been interrupted.
func (s *Set) truncateUnclaimed(first, end int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if s.o.Clean || s.o.Taken && first == end { // the log lies elsewhere
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.truncateOthers(end); err != nil {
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

func (q *Queue) truncateOther(offset int64) error {
	lo, hi, err := q.reach()
	if err != nil {
		return err
	}
	at, err := q.search(lo, hi, offset)
	if err == nil {
		at, err = q.clear(lo, at, offset)
	}
	switch {
	case err != nil || at == hi:
	case at == 0:
		err = q.row.Clear()
	default:
		if _, err = q.row.Shorten(at * UnitSize); err == nil {
			err = q.row.Sync(q.row.Files, at*UnitSize, at*UnitSize)
		}
	}
	if err != nil || !q.foreign {
		q.row.Disown()
		return err
	}
	if q.lastEnd > 0 {
		var end int64
		end, err = q.endBefore(at)
		q.endAt(end)
	}
	q.next, q.written = at, at
	q.show(min(q.min, at), at, true)
	return err
}

// logOthers counts what Settle has left alone and names one of them.
func (s *Set) logOthers() {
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
	if logged := s.others.Swap(int64(count)); count > 0 && logged != int64(count) {
		s.o.Log.Warn("queues of which the log has no message are left alone, and get none here",
			slog.Int("count", count), slog.Int("light", light), slog.String("one", example))
	}
}

// Skip notes a message that needs a unit in a queue that only RocketMQ builds: a queue of a topic of type BatchCQ, or a
// further queue that is not light. end is where the message ends in the log.
func (s *Set) Skip(topic []byte, batch bool, end int64) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if batch {
		s.addBatched(string(topic))
	}
	if end > s.built && (s.owed == 0 || end < s.owed) {
		s.owed = end
	}
}

// Owed returns where in the log the first message ends that lacks a unit in a queue which only RocketMQ builds; 0: there is none.
func (s *Set) Owed() int64 {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.owed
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
