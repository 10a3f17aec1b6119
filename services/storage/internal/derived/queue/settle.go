package queue

import (
	"fmt"
	"log/slog"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// Resume says where the log must be read from, given the log's first offset and its end: from the result on every
// message has to be gathered, though it may have been before. What the queues have of messages after the end is
// truncated.
func (s *Set) Resume(first, end int64) (int64, error) {
	s.writing.Lock()
	s.first, s.logEnd = first, end
	if s.o.FromRocketMQ && s.o.Clean && s.builtByRocketMQ == 0 {
		s.builtByRocketMQ = end
	}
	s.writing.Unlock()
	if err := s.resumeLite(first, end); err != nil {
		return None, err
	}
	s.writing.Lock()
	from := s.resume
	beyond := from > end
	for _, q := range s.all() {
		beyond = beyond || q.visibleEnd > end || q.recreated > 0 && q.recreated >= end
	}
	s.writing.Unlock()
	if err := s.truncateUnclaimed(first, end); err != nil {
		return None, err
	}
	if beyond {
		s.o.Log.Warn("the queues are ahead of the log and are truncated", slog.Int64("dispatched", from), slog.Int64("log_end", end))
		if err := s.Truncate(end); err != nil {
			return None, err
		}
		from = min(from, s.Dispatched())
	}
	if err := s.CorrectMin(first); err != nil {
		return None, err
	}
	return max(min(from, end), first), nil
}

// Settle is called when the queues have caught up with the readable part of the log. It zeroes the bytes after the end
// of each queue, which are not part of it. A queue of which the log has no message keeps its old units, which hold its
// next queue offset. Until the entire log is read, a queue whose units point into the rest of the log stays unknown:
// otherwise readers would skip messages that follow.
func (s *Set) Settle(complete bool) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.spill(); err != nil {
		return err
	}
	for _, q := range s.all() {
		if err := q.settle(complete); err != nil {
			return fmt.Errorf("settle queue %s/%d: %w", q.topic, q.id, err)
		}
	}
	if complete {
		found := lite.StartInfo{First: s.first, End: s.logEnd, Taken: s.o.FromRocketMQ, Complete: s.o.Clean}
		if err := s.lite.Reconcile(found); err != nil {
			return fmt.Errorf("settle the queues of lite topics: %w", err)
		}
	}
	s.logForeignQueues()
	s.settled = true
	return s.applyStarts()
}

func (q *Queue) settle(complete bool) error {
	if !q.existedAtOpen {
		return nil
	}
	if !complete && !q.known && q.files.HasFiles() {
		if ahead, err := q.hasUndispatchedUnits(); ahead || err != nil {
			return err
		}
	}
	q.existedAtOpen = false
	switch {
	case q.set.Batched(q.topic) && q.files.HasFiles(): // RocketMQ never makes such a queue.
		q.set.saved = None // the summary names it
		return q.truncate(0)
	case !q.known && !q.files.HasFiles():
		return nil
	case !q.known:
		return q.classify()
	case IsLight(q.topic) && (q.foreign || q.set.o.FromRocketMQ && q.set.o.Clean):
		return q.adoptExtraUnits()
	case q.zeroAfterEnd:
		return nil
	}
	return q.shorten(q.next)
}

// CorrectMin sets the Min of every queue for a log that begins at first (RocketMQ: correctMinOffset).
func (s *Set) CorrectMin(first int64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.correctMin(first, nil)
}

// correctMin searches the queues for which found has no result that still holds. s.writing is held.
func (s *Set) correctMin(first int64, found map[*Queue]minSearch) error {
	s.first = first
	for _, q := range s.all() {
		m, ok := found[q]
		if !ok || m.truncations != q.truncations {
			m = q.minSearch()
			if err := m.run(q, first); err != nil {
				return err
			}
		}
		q.mu.Lock()
		raised := q.min != m.min
		q.min, q.front = m.min, m.front
		q.mu.Unlock()
		if raised {
			s.notifyWatchers(q)
		}
	}
	s.corrected.Store(first)
	return nil
}

// minSearch is the state of a queue that the search for its Min needs, so that the search itself needs no lock.
type minSearch struct {
	min, max, front, visibleEnd int64
	truncations                 int
}

// minSearch needs s.writing.
func (q *Queue) minSearch() minSearch {
	if !q.known {
		return minSearch{min: q.min, max: q.min, front: None, truncations: q.truncations}
	}
	return minSearch{q.min, q.max, q.front, q.visibleEnd, q.truncations}
}

// run raises m.min to the first message at or after the log offset first.
func (m *minSearch) run(q *Queue, first int64) error {
	if m.min == m.max || m.visibleEnd <= first {
		m.min, m.front = m.max, None
		return nil
	}
	if m.front >= first {
		return nil
	}
	u, err := q.unit(m.min)
	m.front = u.LogOffset
	if err == nil && (u.Blank() || u.LogOffset < first) {
		m.front = None
		m.min, err = q.search(m.min, m.max, first)
	}
	if err != nil {
		return fmt.Errorf("correct first offset of queue %s/%d: %w", q.topic, q.id, err)
	}
	return nil
}

// Truncate removes every unit of a message that ends after the log offset; the log must have been truncated there first. What
// is gathered is forgotten. On return the truncation is durable and the summary knows it. 0 removes all queues.
// The log must be read on from Dispatched: that is its first offset when a queue gets back the messages that it had
// before it was recreated.
func (s *Set) Truncate(offset int64) error { return s.truncate(offset, offset) }

// Reset removes all queues, for a log that was emptied and goes on at the log offset start. Those that another program has made keep the
// units of messages before it, for their number.
func (s *Set) Reset(start int64) error {
	if err := s.truncate(0, start); err != nil {
		return err
	}
	return s.forgetStarts()
}

func (s *Set) truncate(offset, others int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.discard()
	s.builtByRocketMQ, s.logEnd = min(s.builtByRocketMQ, others), min(s.logEnd, others)
	if err := s.spill(); err != nil {
		return err
	}
	if err := s.truncateForeignQueues(others); err != nil {
		return err
	}
	truncations, err := s.planTruncation(offset)
	if err != nil {
		return err
	}
	lowered := max(s.dispatched, s.saved) > offset // An earlier truncation may not have been saved.
	if err := s.truncateLite(offset); err != nil {
		return err
	}
	if len(truncations) == 0 && !lowered {
		return s.syncNames()
	}
	s.lastStoreTime = 0
	if s.firstUnbuilt > others {
		s.firstUnbuilt = 0
	}
	return s.applyTruncation(offset, truncations)
}

// applyTruncation saves the planned lengths and then truncates the queues. s.flushing and s.writing are held.
func (s *Set) applyTruncation(offset int64, truncations map[*Queue]int64) error {
	from, again := offset, undoneRecreations(truncations)
	if len(again) > 0 { // only the log knows where their earlier messages are
		from = min(from, s.first)
	}
	s.dispatched = min(s.dispatched, from)
	s.resume = min(s.resume, from)
	for q, at := range truncations {
		if at == 0 {
			continue
		}
		if err := q.files.Unpack(); err != nil { // it needs space, and only here a failure can be tried again
			return fmt.Errorf("take queue %s/%d from the shelf: %w", q.topic, q.id, err)
		}
	}
	if err := s.syncAll(s.takeDirty()); err != nil { // the summary claims what stays
		return s.fail(err)
	}
	if err := s.saveTruncation(truncations); err != nil {
		return err
	}
	if len(again) > 0 {
		if err := s.saveRecreated(again); err != nil {
			return err
		}
	}
	for q := range again {
		q.setRecreated(0)
	}
	for q, at := range truncations {
		if err := q.truncate(at); err != nil {
			return s.fail(fmt.Errorf("truncate queue %s/%d: %w", q.topic, q.id, err))
		}
	}
	if err := s.syncAll(s.takeDirty()); err != nil {
		return s.fail(err)
	}
	s.o.Log.Info("consume queues truncated", slog.Int64("offset", offset), slog.Int("queues", len(truncations)))
	if len(again) > 0 && offset > 0 && s.settled { // retention may have removed all their earlier messages
		return s.applyStarts()
	}
	return nil
}

// planTruncation finds the new length of every queue that is too long.
func (s *Set) planTruncation(offset int64) (map[*Queue]int64, error) {
	truncations := map[*Queue]int64{}
	for _, q := range s.all() {
		switch {
		case q.recreated > 0 && q.recreated >= offset:
			truncations[q] = 0
		case q.mayBeForeign():
		case offset == 0:
			truncations[q] = 0
		case q.known && q.visibleEnd > offset:
			at, err := q.search(q.min, q.max, offset)
			if err == nil {
				at, err = q.excludeSplitUnit(q.min, at, offset)
			}
			if err != nil {
				return nil, fmt.Errorf("truncate queue %s/%d: %w", q.topic, q.id, err)
			}
			truncations[q] = at
		}
	}
	return truncations, nil
}

// excludeSplitUnit lowers at, but not below lo, by the unit of a message that the truncation splits, which should not
// happen.
func (q *Queue) excludeSplitUnit(lo, at, offset int64) (int64, error) {
	for at > lo {
		u, err := q.unit(at - 1)
		if err != nil || (!u.Blank() && u.End() <= offset) {
			return at, err
		}
		at--
	}
	return at, nil
}

// saveTruncation writes the lengths after the truncation before it is made, twice, so that the backup knows it too.
func (s *Set) saveTruncation(truncations map[*Queue]int64) error {
	u := s.summarize()
	u.Dispatched = max(u.Dispatched, 0)
	kept := u.Queues[:0]
	for _, e := range u.Queues {
		if at, ok := truncations[s.topics[e.Topic][e.ID]]; ok {
			e.Max, e.Min = at, min(e.Min, at)
		}
		if e.Max > 0 {
			kept = append(kept, e)
		}
	}
	u.Queues = kept
	if s.dispatched == None { // nothing to claim yet: the queues are built from the log's start anyway
		return nil
	}
	for range 2 {
		if err := u.Save(s.fsys, s.root); err != nil {
			return err
		}
	}
	s.saved = u.Dispatched
	return nil
}

// forget makes the queue one of which nothing is known, and leaves its files alone.
func (q *Queue) forget() {
	q.next, q.written, q.gapSearchedAt = 0, 0, None
	q.endAt(0)
	q.publishBounds(0, 0, false)
}

func (q *Queue) truncate(at int64) error {
	if at == 0 {
		q.forget()
		return q.files.RemoveFiles()
	}
	q.next, q.gapSearchedAt = at, None
	q.publishBounds(min(q.min, at), at, true)
	if err := q.shorten(at); err != nil {
		return err
	}
	end, err := q.endBefore(at)
	q.endAt(end)
	return err
}
