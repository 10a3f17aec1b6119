package store

import "github.com/tandemlog/tandem/services/storage/internal/derived/queue"

// QueueCursor is what a caller of ChangedQueues has seen. The zero value has seen nothing.
type QueueCursor struct {
	first int64 // of the log
	ends  map[*queue.Queue]int64
	list  []*queue.Queue
}

// ChangedQueues returns the queues whose bounds may have changed since the last call with c. behind reports that a queue
// has messages that are not readable yet. A queue that cannot be read is left out, so that it holds up no other.
func (s *Store) ChangedQueues(c *QueueCursor) (changed []QueueInfo, behind bool) {
	c.list = s.queues.Unsorted(c.list)
	if first := s.log.FirstOffset(); c.ends == nil || first != c.first || len(c.ends) > len(c.list) {
		c.first, c.ends = first, make(map[*queue.Queue]int64, len(c.list))
	}
	for _, q := range c.list {
		end, seen := c.ends[q]
		built := q.Max()
		if seen && end == built {
			continue
		}
		lo, hi, err := s.bounds(q, s.log.Readable().Load())
		if err != nil {
			continue
		}
		if behind = behind || hi < built; !seen || hi != end {
			c.ends[q], changed = hi, append(changed, QueueInfo{q.Topic(), q.ID(), lo, hi})
		}
	}
	return changed, behind
}
