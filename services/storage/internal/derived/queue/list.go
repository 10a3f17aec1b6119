package queue

import "slices"

// Unsorted is List in any order, in the memory of buf.
func (s *Set) Unsorted(buf []*Queue) []*Queue {
	all := buf[:0]
	s.mu.RLock()
	for _, ids := range s.topics {
		for _, q := range ids {
			all = append(all, q)
		}
	}
	s.mu.RUnlock()
	return slices.DeleteFunc(all, func(q *Queue) bool { return !q.visible() })
}
