package epochs

import (
	"math"
	"slices"
)

// Divergence returns the offset at which two logs diverge, and the number of leading entries that their histories
// share. Without a common entry, the offset only bounds what the logs can share: up to there both have bytes from
// before their first epochs, and such bytes have no identity.
func Divergence(a History, aEnd int64, b History, bEnd int64) (offset int64, common int) {
	for common < len(a) && common < len(b) && a[common] == b[common] {
		common++
	}
	return min(a.startOfEntry(common), aEnd, b.startOfEntry(common), bEnd), common
}

// SharedPrefixEnd returns the offset below which the log of an epoch has the same bytes as the log of l. For the last
// epoch of l that is math.MaxInt64.
//
// The known histories may include that epoch's history, or its tail. Otherwise the epoch is taken to have ended where
// the next higher epoch of l began. That is exact for an epoch of l, and for an epoch that was dropped from l as empty.
func (l History) SharedPrefixEnd(epoch int64, known []History) int64 {
	other := HistoryEndingWith(known, epoch)
	if other == nil {
		return l.startOfEntry(slices.IndexFunc(l, func(e Entry) bool { return e.Epoch > epoch }))
	}
	for i, e := range slices.Backward(other) {
		if j := slices.Index(l, e); j >= 0 {
			return min(other.startOfEntry(i+1), l.startOfEntry(j+1))
		}
	}
	return min(other.startOfEntry(0), l.startOfEntry(0)) // RocketMQ wrote these bytes before the first epoch.
}

// startOfEntry returns the offset at which entry i begins. An epoch that is not in the history has not begun.
func (l History) startOfEntry(i int) int64 {
	if i < 0 || i >= len(l) {
		return math.MaxInt64
	}
	return l[i].Start
}

// HasConflictingEpoch reports whether the history of an epoch is known, and l has another epoch with that number. Two
// masters that do not reach each other can choose the same number. Two first epochs do not conflict, as their logs' ids
// differ.
func (l History) HasConflictingEpoch(epoch int64, known []History) bool {
	other := HistoryEndingWith(known, epoch)
	return len(other) > 1 && slices.ContainsFunc(l, func(e Entry) bool { return e.Epoch == epoch && e != other.Last() })
}

// IsOfOtherGroup reports whether a log with this history and end has messages, and belongs to another broker group than
// a log with the given first epoch. A node that is promoted before it has all that RocketMQ wrote, or that a backup
// had, drops the first epoch. So different numbers prove nothing if both logs began with such bytes, and checksums
// compare them.
func (l History) IsOfOtherGroup(end int64, first Entry) bool {
	own := l.First()
	if end == 0 || own == first || own.ID == 0 || first.ID == 0 {
		return false
	}
	return own.Epoch == first.Epoch || own.Start == 0 || first.Start == 0
}
