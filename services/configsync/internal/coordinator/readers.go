package coordinator

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

const (
	// maxReaders bounds the readers of all groups. Beyond it, the tenth that was checked longest ago is forgotten.
	maxReaders = 50_000
	// readerDays is for how many days after its last check the next coordinator still takes a reader over.
	readerDays = 30
)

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

// restore takes the readers of a snapshot over. It is called before the session serves.
func (rs *readers) restore(all map[hash]reader) {
	oldest := today() - readerDays
	maps.DeleteFunc(all, func(_ hash, x reader) bool { return x.checked < oldest })
	rs.all = all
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
