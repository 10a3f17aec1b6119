package waiting

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// transactions groups the open half records by their key, and an outcome closes all records with its key. A half
// message with a serial has a key of its own. RocketMQ writes one more record for each check, and without serials the
// repeats of a put have one key too.
type transactions struct {
	open     map[int64]openHalf // by queue offset
	records  map[uint64][]int64 // queue offsets by key, ascending
	byOffset map[int64]uint64   // keys by log offset
}

type openHalf struct {
	key    uint64
	offset int64
}

func newTransactions() transactions {
	return transactions{map[int64]openHalf{}, map[uint64][]int64{}, map[int64]uint64{}}
}

func (s *transactions) add(e Entry) {
	s.remove(e.QueueOffset)
	s.open[e.QueueOffset], s.byOffset[e.Offset] = openHalf{e.Key, e.Offset}, e.Key
	s.records[e.Key] = append(s.records[e.Key], e.QueueOffset)
}

func (s *transactions) remove(queueOffset int64) {
	half, ok := s.open[queueOffset]
	if !ok {
		return
	}
	delete(s.open, queueOffset)
	delete(s.byOffset, half.offset)
	s.records[half.key] = slices.DeleteFunc(s.records[half.key], func(n int64) bool { return n == queueOffset })
	if len(s.records[half.key]) == 0 {
		delete(s.records, half.key)
	}
}

// committedBy returns the key of the transaction that a commit record ends. Tandem's commit records lack the serial,
// which consumers must not see, so the half record that they name by its log offset supplies it.
func (s *transactions) committedBy(commit Entry) uint64 {
	if key, open := s.byOffset[commit.Offset]; open && (key^commit.Key)&^serialMask == 0 {
		return key
	}
	return commit.Key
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

// DeliveredBefore returns the half records whose commit has delivered them, newest first, from the last page that has
// such a record before a queue offset. It returns none when the table remembers no earlier one.
func (t *Table) DeliveredBefore(queueOffset int64) ([]Entry, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lists[Halves]
	if l == nil {
		return nil, t.err
	}
	i, _ := l.search(queueOffset)
	for _, p := range slices.Backward(l.pages[:min(i+1, len(l.pages))]) {
		if p.Marked == p.outcomes.Dropped {
			continue
		}
		entries, err := t.read(p, nil, true)
		entries = slices.DeleteFunc(entries, func(e Entry) bool {
			return e.QueueOffset >= queueOffset || p.state(e.QueueOffset) != Marked || p.outcomes.Dropped.has(e.QueueOffset)
		})
		if err != nil || len(entries) > 0 {
			slices.Reverse(entries)
			return entries, err
		}
	}
	return nil, t.err
}

// recentHalves is how many of the newest half records metSerials looks at, besides the open ones.
const recentHalves = 4096

// metSerials reports whether the snapshot of an older release covers half records with a serial, as it does on a node
// that has followed a newer master. That release has closed them by the wrong key.
func (t *Table) metSerials(log derived.Records) (met bool, err error) {
	l := t.lists[Halves]
	if l == nil {
		return false, nil
	}
	var readErr error
	look := func(e Entry) bool {
		if e.Offset >= log.FirstOffset() {
			readErr = log.At(e.Offset, func(v *record.View) { met = HasSerial(v) })
		}
		return readErr == nil && !met
	}
	err = t.each(Ref{Halves, max(l.last.QueueOffset-recentHalves, 0)}, true, look)
	if err == nil && readErr == nil && !met {
		err = t.Each(Halves, look)
	}
	return met, cmp.Or(err, readErr)
}
