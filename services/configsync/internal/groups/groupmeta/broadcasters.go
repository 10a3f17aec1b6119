package groupmeta

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// maxConsumers bounds the entries of Broadcasters and of DeliveredRanges. Beyond it, the oldest tenth is forgotten.
const maxConsumers = 200_000

// Broadcasters remembers which truncations each broadcasting consumer has followed in each queue. Such a consumer
// commits no offsets, so nothing else shows this when it connects again. The zero value is empty.
type Broadcasters struct {
	changeTrackingMap[hashedKey, broadcasterEntry]
}

type broadcasterEntry struct {
	position.BroadcasterState
	lastCheckDay int64 // the day of its last check, counted from 1970
}

func daysSince1970() int64 { return time.Now().Unix() / (24 * 60 * 60) }

func (x broadcasterEntry) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.lastCheckDay), byte(instrument.OneIf(x.PositionAccepted))),
		x.TruncationID)
	return binary.AppendVarint(binary.AppendVarint(b, x.RewoundFrom), x.RewoundTo)
}

func (broadcasterEntry) read(r *packed.Reader) broadcasterEntry {
	return broadcasterEntry{lastCheckDay: r.Varint(), BroadcasterState: position.BroadcasterState{
		PositionAccepted: r.Uvarint(1) == 1, TruncationID: r.Uvarint(math.MaxUint64),
		RewoundFrom: r.Varint(), RewoundTo: r.Varint(),
	}}
}

// Get returns what is known of a consumer in a queue.
func (rs *Broadcasters) Get(q Queue, client string) position.BroadcasterState {
	return rs.load(consumerKey(q, client)).BroadcasterState
}

// Set records the result of checking a consumer's position.
func (rs *Broadcasters) Set(q Queue, client string, r position.BroadcasterState) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.set(consumerKey(q, client), r)
}

// AddRewind records a rewind under a name that several consumers share.
func (rs *Broadcasters) AddRewind(q Queue, name string, from, to int64) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	key := consumerKey(q, name)
	return rs.set(key, rs.entries[key].AfterRewind(from, to))
}

// set replaces an entry. The caller holds the lock.
func (rs *Broadcasters) set(key hashedKey, r position.BroadcasterState) (changed bool) {
	next := broadcasterEntry{r, daysSince1970()}
	if r == (position.BroadcasterState{}) || rs.entries[key] == next {
		return false
	}
	rs.evictOldest(maxConsumers, func(x broadcasterEntry) int64 { return x.lastCheckDay })
	rs.put(key, next)
	return true
}

// MergeMissing takes over the consumers that only another coordinator knows.
func (rs *Broadcasters) MergeMissing(others *Broadcasters) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others.entries {
		if _, known := rs.entries[key]; !known {
			rs.evictOldest(maxConsumers, func(x broadcasterEntry) int64 { return x.lastCheckDay })
			rs.put(key, other)
		}
	}
}

// MergeRewinds copies another coordinator's record that a consumer was sent back, if it was sent back from a higher
// offset than is known here. The lower of the two targets is kept. The record is needed even if that coordinator's log
// was given up, because the client's offset file may still have the offset from before the rewind.
func (rs *Broadcasters) MergeRewinds(others *Broadcasters) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others.entries {
		x := rs.entries[key]
		if other.RewoundFrom <= x.RewoundFrom {
			continue
		}
		if x.RewoundFrom == 0 || other.RewoundTo < x.RewoundTo {
			x.RewoundTo = other.RewoundTo
		}
		x.RewoundFrom, x.lastCheckDay = other.RewoundFrom, max(x.lastCheckDay, other.lastCheckDay)
		rs.evictOldest(maxConsumers, func(x broadcasterEntry) int64 { return x.lastCheckDay })
		rs.put(key, x)
	}
}
