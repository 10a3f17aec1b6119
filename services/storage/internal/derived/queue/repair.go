package queue

import (
	"fmt"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// Repair writes u at its queue offset unless it is there, and reports whether it did. It replaces another unit unless
// keep returns true for that. The next Flush makes it durable. It returns ErrQueueGap if earlier units are missing, and
// ErrNotQueued if no queue can hold it. Nothing may be gathered.
func (s *Set) Repair(topic []byte, queueID int32, queueOffset int64, u Unit, keep func(Unit) bool) (bool, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	q, err := s.writable(topic, queueID, queueOffset)
	if err != nil {
		return false, err
	}
	if err := q.spill(); err != nil { // A repair works on the files.
		return false, fmt.Errorf("mend queue %s/%d: %w", q.topic, q.id, err)
	}
	lo := q.files.ActiveRange.Lo / UnitSize
	switch {
	case u.LogOffset < q.recreated:
		return false, nil // a message of the deleted topic
	case q.known && queueOffset > q.next && q.lastEnd > s.first:
		return false, ErrQueueGap.With("topic", q.topic).With("queue", q.id).With("want", q.next).With("got", queueOffset)
	case !q.known || queueOffset >= q.next:
		if _, err := s.gather(q, queueOffset, u); err != nil {
			return false, err
		}
		return true, s.commit()
	case queueOffset < lo:
		return false, nil // its file has gone
	}
	there, err := q.unit(queueOffset)
	if err != nil || there.EqualIgnoringExt(u) {
		return false, err
	}
	if there.Valid() && !there.Blank() && keep(there) {
		return false, nil
	}
	if err := q.write(queueOffset, queuefile.AppendUnit(nil, u)); err != nil {
		return false, fmt.Errorf("mend queue %s/%d: %w", q.topic, q.id, err)
	}
	if queueOffset == q.next-1 {
		q.endAt(u.End())
	}
	q.mu.Lock()
	q.front = None
	q.parts.remove(func(p summary.Part) bool { return p.From <= queueOffset && queueOffset < p.To })
	q.min = min(q.min, queueOffset) // what lies between is blank, or was there
	q.mu.Unlock()
	s.notifyWatchers(q)
	return true, nil
}
