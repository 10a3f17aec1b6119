package groupmeta

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// maxReaders bounds the readers of all groups, and their reaches. Beyond it, the oldest tenth is forgotten.
const maxReaders = 200_000

// Broadcasters remembers which truncations each broadcasting consumer has followed in each queue. Such a consumer
// commits no offsets, so nothing else shows this when it connects again. The zero value is empty.
type Broadcasters struct{ tracked[hash, reader] }

type reader struct {
	position.BroadcasterState
	checked int64 // the day of its last check, counted from 1970
}

func today() int64 { return time.Now().Unix() / (24 * 60 * 60) }

func (x reader) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.checked), byte(instrument.OneIf(x.Accepted))), x.TruncationID)
	return binary.AppendVarint(binary.AppendVarint(b, x.RewoundFrom), x.RewoundTo)
}

func (reader) read(r *packed.Reader) reader {
	return reader{checked: r.Varint(), BroadcasterState: position.BroadcasterState{
		Accepted: r.Uvarint(1) == 1, TruncationID: r.Uvarint(math.MaxUint64), RewoundFrom: r.Varint(), RewoundTo: r.Varint(),
	}}
}

// Get returns what is known of a consumer in a queue.
func (rs *Broadcasters) Get(q Queue, client string) position.BroadcasterState {
	return rs.load(readerKey(q, client)).BroadcasterState
}

// Set notes the result of checking a consumer's position.
func (rs *Broadcasters) Set(q Queue, client string, r position.BroadcasterState) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.set(readerKey(q, client), r)
}

// AddRewind notes a rewind under a name that several consumers share.
func (rs *Broadcasters) AddRewind(q Queue, name string, from, to int64) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	key := readerKey(q, name)
	return rs.set(key, rs.all[key].AfterRewind(from, to))
}

// set replaces a note. The caller holds the lock.
func (rs *Broadcasters) set(key hash, r position.BroadcasterState) (changed bool) {
	next := reader{r, today()}
	if r == (position.BroadcasterState{}) || rs.all[key] == next {
		return false
	}
	rs.makeRoom(maxReaders, func(x reader) int64 { return x.checked })
	rs.put(key, next)
	return true
}

// JoinUnknown takes over the consumers that only another coordinator knows.
func (rs *Broadcasters) JoinUnknown(others *Broadcasters) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others.all {
		if _, known := rs.all[key]; !known {
			rs.makeRoom(maxReaders, func(x reader) int64 { return x.checked })
			rs.put(key, other)
		}
	}
}

// JoinRewinds takes over another coordinator's rewinds if they began at a higher offset than the known ones. A client
// keeps the offset from before a rewind in its file, whichever log prevails.
func (rs *Broadcasters) JoinRewinds(others *Broadcasters) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others.all {
		x := rs.all[key]
		if other.RewoundFrom <= x.RewoundFrom {
			continue
		}
		if x.RewoundFrom == 0 || other.RewoundTo < x.RewoundTo {
			x.RewoundTo = other.RewoundTo
		}
		x.RewoundFrom, x.checked = other.RewoundFrom, max(x.checked, other.checked)
		rs.makeRoom(maxReaders, func(x reader) int64 { return x.checked })
		rs.put(key, x)
	}
}
