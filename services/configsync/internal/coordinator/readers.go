package coordinator

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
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
type readers struct {
	mu      sync.Mutex
	all     map[uint64]reader // by readerKey
	encoded []byte            // nil after a change
}

type reader struct {
	position.Reader
	checked int64 // the day of its last check, counted from 1970
}

func today() int64 { return time.Now().Unix() / (24 * 60 * 60) }

// readerKey is a hash, so that the size of a reader does not depend on names that clients choose.
func readerKey(q groupQueue, client string) uint64 {
	return xxhash.Sum64(fmt.Appendln(nil, q.group, q.topic, q.id, client))
}

func (rs *readers) get(q groupQueue, client string) position.Reader {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.all[readerKey(q, client)].Reader
}

// set notes a check, and reports whether that has changed anything.
func (rs *readers) set(q groupQueue, client string, r position.Reader) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	key, next := readerKey(q, client), reader{r, today()}
	if r == (position.Reader{}) || rs.all[key] == next {
		return false
	}
	if rs.all == nil {
		rs.all = map[uint64]reader{}
	}
	if len(rs.all) >= maxReaders {
		byAge := func(a, b uint64) int { return cmp.Compare(rs.all[a].checked, rs.all[b].checked) }
		for _, old := range slices.SortedFunc(maps.Keys(rs.all), byAge)[:maxReaders/10] {
			delete(rs.all, old)
		}
	}
	rs.all[key], rs.encoded = next, nil
	return true
}

// encode returns the readers as a snapshot has them. The caller must not change the result.
func (rs *readers) encode() []byte {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.encoded != nil {
		return rs.encoded
	}
	var b []byte
	for _, key := range slices.Sorted(maps.Keys(rs.all)) {
		r := rs.all[key]
		b = binary.AppendVarint(binary.AppendUvarint(b, key), r.checked)
		b = binary.AppendUvarint(append(b, byte(instrument.OneIf(r.Accepted))), r.History)
		b = binary.AppendVarint(binary.AppendVarint(b, r.RewoundFrom), r.RewoundTo)
	}
	rs.encoded = b
	return b
}

// restore takes the readers of a snapshot over. It is called before the session serves.
func (rs *readers) restore(encoded []byte) error {
	rs.all = map[uint64]reader{}
	r, oldest := packed.NewReader(encoded, false), today()-readerDays
	for r.Left() > 0 && r.Err() == nil && len(rs.all) < maxReaders {
		key, checked := r.Uvarint(math.MaxUint64), r.Varint()
		known := position.Reader{
			Accepted: r.Uvarint(1) == 1, History: r.Uvarint(math.MaxUint64),
			RewoundFrom: r.Varint(), RewoundTo: r.Varint(),
		}
		if r.Err() == nil && checked >= oldest {
			rs.all[key] = reader{known, checked}
		}
	}
	return r.Err()
}
