package epoch

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ErrBadHistory reports an epoch history that no storage can have written.
var ErrBadHistory = errdefs.New(errdefs.InvalidArgument, "BAD_EPOCH_LIST", "the epoch list contradicts itself")

// maxEntries bounds an epoch history: about one change of masters an hour for seven years.
const maxEntries = 1 << 16

// higherEpoch returns the key with the higher number, or a if the numbers are equal.
func higherEpoch(a, b epochs.Key) epochs.Key {
	if b.Number > a.Number {
		return b
	}
	return a
}

// CheckHistory returns ErrBadHistory if epoch numbers or start offsets are out of order or range, or an id is missing.
func CheckHistory(l epochs.History) error {
	if len(l) > maxEntries {
		return ErrBadHistory.WithMsg("the epoch list has %d entries, at most %d are legal", len(l), maxEntries)
	}
	prev := epochs.Entry{}
	for i, e := range l {
		if !e.MayFollow(prev) || e.Epoch > maxEpoch {
			return ErrBadHistory.With("entry", i).With("epoch", e.Epoch).With("start", e.Start)
		}
		prev = e
	}
	return nil
}

// Rank orders logs by the highest epoch whose start they have reached, and then by their end offset.
type Rank struct{ Epoch, End int64 }

// rankLog returns the rank of a log.
func (w disabledRules) rankLog(l epochs.History, end int64) Rank {
	r := Rank{End: end}
	for _, e := range l {
		if e.Start <= end || !w.enabled(ruleReached) {
			r.Epoch = max(r.Epoch, e.Epoch)
		}
	}
	return r
}

// RanksBelow reports whether a ranks below b.
func RanksBelow(a, b Rank) bool {
	if a.Epoch != b.Epoch {
		return a.Epoch < b.Epoch
	}
	return a.End < b.End
}

// appendEpoch returns the history with a new epoch that begins at the offset end. Entries that start at or past it have
// no bytes and would make older epochs seem to end there, so they go. The first one stays if it starts at end, as it
// identifies the log.
func (w disabledRules) appendEpoch(l epochs.History, end int64, p epochs.Key) epochs.History {
	n := len(l)
	for n > 1 && l[n-1].Start >= end || n == 1 && l[0].Start > end {
		n--
		if !w.enabled(ruleDropEmpty) {
			break
		}
	}
	return append(slices.Clone(l[:n]), p.EntryAt(end))
}
