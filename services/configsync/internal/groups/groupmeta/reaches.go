package groupmeta

import (
	"encoding/binary"
	"maps"
	"math"
	"time"

	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// LostProxyTime is for how long a proxy may still serve pulls after its stream has ended.
const LostProxyTime = 10 * time.Second

// Reaches remembers how far the log has led each group, and each broadcasting consumer, in each queue. The zero value
// is empty.
type Reaches struct {
	tracked[hash, reach]

	// proxies has the last sign of life of each proxy at which a reach may be position.Reading. The lock of the notes
	// guards it.
	proxies map[uint64]time.Time
	// returning has the groups of which a member has come from an unknown log within position.MaxAbsence, and when it did.
	// The same lock guards it. Each of these groups has a reach, which bounds their number.
	returning map[string]time.Time
}

type reach struct {
	position.DeliveredRange
	changed int64 // the day of its last change, counted from 1970
}

func (x reach) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.changed), byte(x.State)), x.TruncationID)
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, x.From), x.Next), x.LostAt)
}

func (reach) read(r *packed.Reader) reach {
	return reach{changed: r.Varint(), DeliveredRange: position.DeliveredRange{
		State: position.RangeState(r.Uvarint(uint64(position.Lost))), TruncationID: r.Uvarint(math.MaxUint64),
		From: r.Varint(), Next: r.Varint(), LostAt: r.Varint(),
	}}
}

// Get returns the reach of a broadcasting consumer. With an empty client id, it returns the reach of the group.
func (rs *Reaches) Get(q Queue, client string) position.DeliveredRange {
	return rs.load(readerKey(q, client)).DeliveredRange
}

// Update replaces the reach that Get returns by the result of next.
func (rs *Reaches) Update(q Queue, client string, next func(position.DeliveredRange) position.DeliveredRange) (changed bool) {
	return rs.update(readerKey(q, client), next)
}

// update replaces a reach by what next returns, and reports whether that has changed it.
func (rs *Reaches) update(key hash, next func(position.DeliveredRange) position.DeliveredRange) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	old, known := rs.all[key]
	r := next(old.DeliveredRange)
	switch {
	case r == old.DeliveredRange:
		return false
	case r.State == position.Untracked:
		rs.remove(key)
		return true
	case !known:
		rs.makeRoom(maxReaders, func(x reach) int64 { return x.changed })
	}
	rs.put(key, reach{r, today()})
	if rs.proxies == nil {
		rs.proxies = map[uint64]time.Time{}
	}
	rs.proxies[r.Reader.Proxy] = time.Now()
	return true
}

// NoteReturn notes that a member of a group has come from an unknown log, and reports whether it is the first such
// member.
func (rs *Reaches) NoteReturn(group string) (isFirst bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.returning == nil {
		rs.returning = map[string]time.Time{}
	}
	maps.DeleteFunc(rs.returning, func(_ string, at time.Time) bool { return time.Since(at) >= position.MaxAbsence })
	isFirst = rs.returning[group].IsZero()
	rs.returning[group] = time.Now()
	return isFirst
}

// IsReturning reports whether a member of a group has lately come from an unknown log.
func (rs *Reaches) IsReturning(group string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return time.Since(rs.returning[group]) < position.MaxAbsence
}

// Join adds the reaches that a stand-in has noted.
func (rs *Reaches) Join(others *Reaches) {
	for key, other := range others.all {
		rs.update(key, func(r position.DeliveredRange) position.DeliveredRange { return r.Merge(other.DeliveredRange) })
	}
}

// LoseSilent ends the reaches at the proxies that have been without a stream for LostProxyTime.
func (rs *Reaches) LoseSilent(connected map[uint64]bool, logEnd int64) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for proxy, seen := range rs.proxies {
		if connected[proxy] {
			rs.proxies[proxy] = time.Now()
		} else if time.Since(seen) > LostProxyTime {
			changed = rs.lose(proxy, logEnd) || changed
		}
	}
	return changed
}

// lose ends the reaches at a proxy. The caller holds the lock.
func (rs *Reaches) lose(proxy uint64, logEnd int64) (changed bool) {
	delete(rs.proxies, proxy)
	for key, x := range rs.all {
		if x.State == position.Reading && x.Reader.Proxy == proxy {
			rs.put(key, reach{x.MarkLost(logEnd), x.changed})
			changed = true
		}
	}
	return changed
}

// LoseInherited ends the reaches that a snapshot has as position.Reading. They belong to no proxy.
func (rs *Reaches) LoseInherited(logEnd int64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.lose(0, logEnd)
}

// EndAtLastReports takes the last report of each reach for its final one.
func (rs *Reaches) EndAtLastReports() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, x := range rs.all {
		x.State, x.Reader, x.LostAt = position.Left, position.ConnectionID{}, 0
		rs.put(key, x)
	}
}
