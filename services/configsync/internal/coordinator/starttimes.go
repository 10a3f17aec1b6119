package coordinator

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/packed"
)

// maxStartTimes bounds the start times of all groups. Beyond it, the oldest tenth is forgotten.
const maxStartTimes = 10_000

// startTimes remembers when groups have started in topics, in ms since 1970. A broker group that a group reaches later
// starts it at that time too, and without the time gives it all old messages. The zero value is empty.
type startTimes struct {
	mu      sync.Mutex
	all     map[uint64]int64 // by startKey
	encoded []byte           // nil after a change
}

func startKey(group, topic string) uint64 { return xxhash.Sum64(fmt.Appendln(nil, group, topic)) }

// get returns 0 if the time is not known.
func (ts *startTimes) get(group, topic string) int64 {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.all[startKey(group, topic)]
}

func (ts *startTimes) set(group, topic string, at int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.put(startKey(group, topic), at)
}

// put notes a time. The caller holds the lock.
func (ts *startTimes) put(key uint64, at int64) {
	if ts.all == nil {
		ts.all = map[uint64]int64{}
	}
	if len(ts.all) >= maxStartTimes {
		byAge := func(a, b uint64) int { return cmp.Compare(ts.all[a], ts.all[b]) }
		for _, old := range slices.SortedFunc(maps.Keys(ts.all), byAge)[:maxStartTimes/10] {
			delete(ts.all, old)
		}
	}
	ts.all[key], ts.encoded = at, nil
}

// encode returns the times as a snapshot has them. The caller must not change the result.
func (ts *startTimes) encode() []byte {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.encoded == nil {
		for _, key := range slices.Sorted(maps.Keys(ts.all)) {
			ts.encoded = binary.AppendVarint(binary.AppendUvarint(ts.encoded, key), ts.all[key])
		}
	}
	return ts.encoded
}

// join adds the times of a snapshot. Of two times for one group and topic, the earlier one counts.
func (ts *startTimes) join(encoded []byte) error {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	r := packed.NewReader(encoded, false)
	for r.Left() > 0 && r.Err() == nil {
		key, at := r.Uvarint(math.MaxUint64), r.Varint()
		if own, known := ts.all[key]; r.Err() == nil && (!known || at < own) {
			ts.put(key, at)
		}
	}
	return r.Err()
}

// joinStartTimes adds the start times of a snapshot to the session.
func (s *session) joinStartTimes(from *snapshot) {
	if err := s.startTimes.join(from.startTimes); err != nil {
		s.file.unreadable(err)
	}
}
