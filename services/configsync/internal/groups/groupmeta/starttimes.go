package groupmeta

import (
	"encoding/binary"
	"math"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// MaxStartTimes bounds the start times of all groups. Beyond it, the oldest tenth is forgotten.
const MaxStartTimes = 10_000

// StartTimes remembers when consumer groups have started in topics, in ms since 1970. A broker group that a consumer
// group reaches later starts it at the same time. Without that time it would deliver all old messages. The zero value
// is empty.
type StartTimes struct {
	changeTrackingMap[hashedKey, startedAt]
}

type startedAt int64

func (at startedAt) append(b []byte) []byte { return binary.AppendVarint(b, int64(at)) }

func (startedAt) read(r *packed.Reader) startedAt { return startedAt(r.Varint()) }

// Get returns when a group has started in a topic, or 0 if that is not known.
func (ts *StartTimes) Get(group, topic string) int64 {
	return int64(ts.load(startTimeKey(group, topic)))
}

// Set records when a group has started in a topic.
func (ts *StartTimes) Set(group, topic string, at int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.add(startTimeKey(group, topic), startedAt(at))
}

// add records a time. The caller holds the lock.
func (ts *StartTimes) add(key hashedKey, at startedAt) {
	ts.evictOldest(MaxStartTimes, func(at startedAt) int64 {
		if at < 0 {
			return math.MaxInt64
		}
		return int64(at)
	})
	ts.put(key, at)
}

// CapAt lowers the start times that are later than a time to that time.
func (ts *StartTimes) CapAt(latest int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for key, at := range ts.entries {
		if at > startedAt(latest) {
			ts.put(key, startedAt(latest))
		}
	}
}

// Merge adds the times of a snapshot. Of two times for one group and topic, the earlier time counts.
func (ts *StartTimes) Merge(other *StartTimes) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for key, at := range other.entries {
		if own, known := ts.entries[key]; !known || at < own {
			ts.add(key, at)
		}
	}
}
