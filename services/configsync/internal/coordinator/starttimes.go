package coordinator

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/packed"
)

// maxStartTimes bounds the start times of all groups. Beyond it, the oldest tenth is forgotten.
const maxStartTimes = 10_000

// startTimes remembers when groups have started in topics, in ms since 1970. A broker group that a group reaches later
// starts it at that time too, and without the time gives it all old messages. The zero value is empty.
type startTimes struct{ notes[hash, startedAt] }

type startedAt int64

func (at startedAt) append(b []byte) []byte { return binary.AppendVarint(b, int64(at)) }

func (startedAt) read(r *packed.Reader) startedAt { return startedAt(r.Varint()) }

func startKey(group, topic string) hash { return hash(xxhash.Sum64(fmt.Appendln(nil, group, topic))) }

// get returns 0 if the time is not known.
func (ts *startTimes) get(group, topic string) int64 { return int64(ts.load(startKey(group, topic))) }

func (ts *startTimes) set(group, topic string, at int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.add(startKey(group, topic), startedAt(at))
}

// keep notes a number that is not negative, and that must outlast all times. It is stored as its complement.
func (ts *startTimes) keep(group, name string, number int64) { ts.set(group, name, ^number) }

// kept returns what keep has noted.
func (ts *startTimes) kept(group, name string) (_ int64, found bool) {
	stored := ts.get(group, name)
	return ^stored, stored < 0
}

// add notes a time. The caller holds the lock.
func (ts *startTimes) add(key hash, at startedAt) {
	ts.makeRoom(maxStartTimes, func(at startedAt) int64 {
		if at < 0 {
			return math.MaxInt64
		}
		return int64(at)
	})
	ts.put(key, at)
}

// join adds the times of a snapshot. Of two times for one group and topic, the earlier one counts.
func (ts *startTimes) join(other map[hash]startedAt) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for key, at := range other {
		if own, known := ts.all[key]; !known || at < own {
			ts.add(key, at)
		}
	}
}
