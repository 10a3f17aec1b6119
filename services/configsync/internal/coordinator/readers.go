package coordinator

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// maxReaders bounds the readers of all groups, and their reaches. Beyond it, the oldest tenth is forgotten.
const maxReaders = 200_000

// readers remembers which truncations each broadcasting puller has followed in each queue. Such a puller commits
// nothing, so nothing else shows that when it connects anew. The zero value is empty.
type readers struct{ notes[hash, reader] }

type reader struct {
	position.Reader
	checked int64 // the day of its last check, counted from 1970
}

func today() int64 { return time.Now().Unix() / (24 * 60 * 60) }

func (x reader) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.checked), byte(instrument.OneIf(x.Accepted))), x.History)
	return binary.AppendVarint(binary.AppendVarint(b, x.RewoundFrom), x.RewoundTo)
}

func (reader) read(r *packed.Reader) reader {
	return reader{checked: r.Varint(), Reader: position.Reader{
		Accepted: r.Uvarint(1) == 1, History: r.Uvarint(math.MaxUint64), RewoundFrom: r.Varint(), RewoundTo: r.Varint(),
	}}
}

func readerKey(q groupQueue, client string) hash {
	return hash(xxhash.Sum64(fmt.Appendln(nil, q.group, q.topic, q.id, client)))
}

func (rs *readers) get(q groupQueue, client string) position.Reader {
	return rs.load(readerKey(q, client)).Reader
}

// set notes a check, and reports whether that has changed anything.
func (rs *readers) set(q groupQueue, client string, r position.Reader) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	key, next := readerKey(q, client), reader{r, today()}
	if r == (position.Reader{}) || rs.all[key] == next {
		return false
	}
	rs.makeRoom(maxReaders, func(x reader) int64 { return x.checked })
	rs.put(key, next)
	return true
}

// joinUnknown takes over the readers that only another coordinator knows.
func (rs *readers) joinUnknown(others map[hash]reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others {
		if _, known := rs.all[key]; !known {
			rs.makeRoom(maxReaders, func(x reader) int64 { return x.checked })
			rs.put(key, other)
		}
	}
}

// joinRewinds takes over the rewinds of another coordinator from further on than those that are known. A client keeps
// the offset from before a rewind in its file, whichever log prevails.
func (rs *readers) joinRewinds(others map[hash]reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, other := range others {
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
