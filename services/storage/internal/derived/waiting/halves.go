package waiting

import "slices"

// transactions groups the open half records by their key. One transaction may have several: producers repeat puts,
// and RocketMQ writes one for each check. An outcome closes them all.
type transactions struct {
	keys    map[int64]uint64   // by queue offset
	records map[uint64][]int64 // queue offsets, ascending
}

func (s *transactions) add(e Entry) {
	s.remove(e.QueueOffset)
	s.keys[e.QueueOffset], s.records[e.Key] = e.Key, append(s.records[e.Key], e.QueueOffset)
}

func (s *transactions) remove(queueOffset int64) {
	key, ok := s.keys[queueOffset]
	if !ok {
		return
	}
	delete(s.keys, queueOffset)
	s.records[key] = slices.DeleteFunc(s.records[key], func(n int64) bool { return n == queueOffset })
	if len(s.records[key]) == 0 {
		delete(s.records, key)
	}
}

// endTransaction closes all half records with that key. t.mu is held.
func (t *Table) endTransaction(key uint64, by claim) {
	records := t.halves.records[key]
	delete(t.halves.records, key)
	for _, queueOffset := range records {
		t.close(Ref{Halves, queueOffset}, by)
	}
}

// Siblings returns the queue offsets of the other open records of a half record's transaction.
func (t *Table) Siblings(e Entry) (others []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, queueOffset := range t.halves.records[e.Key] {
		if queueOffset != e.QueueOffset {
			others = append(others, queueOffset)
		}
	}
	return others
}
