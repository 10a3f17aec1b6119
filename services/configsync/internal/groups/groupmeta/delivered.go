package groupmeta

import (
	"encoding/binary"
	"maps"
	"math"
	"time"

	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// LostProxyTime is for how long a proxy may still serve pulls after its stream has ended.
const LostProxyTime = 10 * time.Second

// DeliveredRanges remembers which offsets were delivered to each group, and to each broadcasting consumer, in each
// queue. The zero value is empty.
type DeliveredRanges struct {
	changeTrackingMap[hashedKey, rangeEntry]

	// proxySeenAt has the last sign of life of each proxy at which a delivered range may be position.Reading. The lock of the
	// map guards it.
	proxySeenAt map[uint64]time.Time
	// unknownLogSeenAt has the groups of which a member has come from an unknown log within position.MaxAbsence, and
	// when it did. The same lock guards it. Each of these groups has a delivered range, which bounds their number.
	unknownLogSeenAt map[string]time.Time
}

type rangeEntry struct {
	position.DeliveredRange
	changedDay int64 // the day of its last change, counted from 1970
}

func (x rangeEntry) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.changedDay), byte(x.State)), x.TruncationID)
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, x.From), x.Next), x.LogEndWhenLost)
}

func (rangeEntry) read(r *packed.Reader) rangeEntry {
	return rangeEntry{changedDay: r.Varint(), DeliveredRange: position.DeliveredRange{
		State: position.RangeState(r.Uvarint(uint64(position.Lost))), TruncationID: r.Uvarint(math.MaxUint64),
		From: r.Varint(), Next: r.Varint(), LogEndWhenLost: r.Varint(),
	}}
}

// Get returns the delivered range of a broadcasting consumer. An empty client id selects the group's range.
func (rs *DeliveredRanges) Get(q Queue, client string) position.DeliveredRange {
	return rs.load(consumerKey(q, client)).DeliveredRange
}

// Update replaces the delivered range that Get returns by the result of next.
func (rs *DeliveredRanges) Update(
	q Queue, client string, next func(position.DeliveredRange) position.DeliveredRange,
) (changed bool) {
	return rs.update(consumerKey(q, client), next)
}

// update replaces a delivered range by what next returns, and reports whether that has changed it.
func (rs *DeliveredRanges) update(key hashedKey, next func(position.DeliveredRange) position.DeliveredRange) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	old, known := rs.entries[key]
	r := next(old.DeliveredRange)
	switch {
	case r == old.DeliveredRange:
		return false
	case r.State == position.Untracked:
		rs.remove(key)
		return true
	case !known:
		rs.evictOldest(maxConsumers, func(x rangeEntry) int64 { return x.changedDay })
	}
	rs.put(key, rangeEntry{r, daysSince1970()})
	if rs.proxySeenAt == nil {
		rs.proxySeenAt = map[uint64]time.Time{}
	}
	rs.proxySeenAt[r.ReaderConn.Proxy] = time.Now()
	return true
}

// RecordUnknownLogReader records that a member of a group has come from an unknown log, and returns true for the first.
func (rs *DeliveredRanges) RecordUnknownLogReader(group string) (isFirst bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.unknownLogSeenAt == nil {
		rs.unknownLogSeenAt = map[string]time.Time{}
	}
	maps.DeleteFunc(rs.unknownLogSeenAt, func(_ string, at time.Time) bool {
		return time.Since(at) >= position.MaxAbsence
	})
	isFirst = rs.unknownLogSeenAt[group].IsZero()
	rs.unknownLogSeenAt[group] = time.Now()
	return isFirst
}

// HasUnknownLogReader reports whether a member of a group has lately come from an unknown log.
func (rs *DeliveredRanges) HasUnknownLogReader(group string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return time.Since(rs.unknownLogSeenAt[group]) < position.MaxAbsence
}

// Merge adds the delivered ranges that an acting master has recorded.
func (rs *DeliveredRanges) Merge(others *DeliveredRanges) {
	for key, other := range others.entries {
		rs.update(key, func(r position.DeliveredRange) position.DeliveredRange { return r.Merge(other.DeliveredRange) })
	}
}

// MarkDisconnectedLost marks the ranges as lost whose proxies have been without a stream for LostProxyTime.
func (rs *DeliveredRanges) MarkDisconnectedLost(connected map[uint64]bool, logEnd int64) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for proxy, seen := range rs.proxySeenAt {
		if connected[proxy] {
			rs.proxySeenAt[proxy] = time.Now()
		} else if time.Since(seen) > LostProxyTime {
			changed = rs.markLost(proxy, logEnd) || changed
		}
	}
	return changed
}

// markLost ends the delivered ranges at a proxy. The caller holds the lock.
func (rs *DeliveredRanges) markLost(proxy uint64, logEnd int64) (changed bool) {
	delete(rs.proxySeenAt, proxy)
	for key, x := range rs.entries {
		if x.State == position.Reading && x.ReaderConn.Proxy == proxy {
			rs.put(key, rangeEntry{x.MarkLost(logEnd), x.changedDay})
			changed = true
		}
	}
	return changed
}

// MarkInheritedLost ends the delivered ranges that a snapshot has as position.Reading. They belong to no proxy.
func (rs *DeliveredRanges) MarkInheritedLost(logEnd int64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.markLost(0, logEnd)
}

// FinalizeAll treats the last reported offset of each delivered range as final.
func (rs *DeliveredRanges) FinalizeAll() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for key, x := range rs.entries {
		x.State, x.ReaderConn, x.LogEndWhenLost = position.Left, position.ConnectionID{}, 0
		rs.put(key, x)
	}
}
