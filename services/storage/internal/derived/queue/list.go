package queue

import (
	"cmp"
	"iter"
	"slices"
)

func (q *Queue) compare(topic string, id int32) int {
	return cmp.Or(cmp.Compare(q.topic, topic), cmp.Compare(q.id, id))
}

// List returns all queues in the order of topic and id.
func (s *Set) List() []*Queue { return slices.Collect(s.From("", 0)) }

// From returns the queues from this one on, in the order of topic and id.
func (s *Set) From(topic string, id int32) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		all := s.all()
		first, _ := slices.BinarySearchFunc(all, id, func(q *Queue, id int32) int { return q.compare(topic, id) })
		for _, q := range all[first:] {
			if q.visible() && !yield(q) {
				return
			}
		}
	}
}

// all returns the queues in order, the unknown ones too. The caller must not change the list. Only queues that are new
// since the last call are sorted.
func (s *Set) all() []*Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.added) == 0 {
		return s.sorted
	}
	slices.SortFunc(s.added, func(a, b *Queue) int { return a.compare(b.topic, b.id) })
	merged, rest := make([]*Queue, 0, len(s.sorted)+len(s.added)), s.sorted
	for _, q := range s.added {
		n, _ := slices.BinarySearchFunc(rest, q, func(a, b *Queue) int { return a.compare(b.topic, b.id) })
		merged, rest = append(append(merged, rest[:n]...), q), rest[n:]
	}
	s.sorted, s.added = append(merged, rest...), nil
	return s.sorted
}
