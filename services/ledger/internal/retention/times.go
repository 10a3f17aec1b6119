package retention

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// stampsPerAge is how many stamps are taken within the age at which entries expire. An entry is kept longer than that
// age by the time between two of them at most.
const stampsPerAge = 64

// stamp says that the entries up to Index were committed at Time, in milliseconds since 1970.
type stamp struct {
	Index raft.Index `json:"index"`
	Time  int64      `json:"time"`
}

// times are stamps in the order of their indexes.
type times []stamp

// decodeTimes reads tandem/times. Stamps beyond the commit index are cut back to it: after a recovery other entries may
// get those indexes.
func decodeTimes(data []byte, committed raft.Index) (times, error) {
	var all times
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, fmt.Errorf("decode stamps: %w", err)
	}
	for i := range all {
		if all[i].Index < 0 || i > 0 && all[i].Index < all[i-1].Index {
			return nil, fmt.Errorf("stamp %d: index %d is out of order", i, all[i].Index)
		}
	}
	if i := slices.IndexFunc(all, func(s stamp) bool { return s.Index >= committed }); i >= 0 {
		all = all[:i+1]
		all[i].Index = committed
	}
	return slices.DeleteFunc(all, func(s stamp) bool { return s.Index < 0 }), nil
}

// note adds a stamp if one is due, drops the stamps of entries before first, and reports whether it added one.
func (t *times) note(now time.Time, age time.Duration, first, committed raft.Index) bool {
	*t = slices.DeleteFunc(*t, func(s stamp) bool { return s.Index < first })
	if committed < first {
		return false
	}
	if n := len(*t); n > 0 {
		last := (*t)[n-1]
		if committed <= last.Index || now.Sub(time.UnixMilli(last.Time)).Abs() < age/stampsPerAge {
			return false
		}
	}
	*t = append(*t, stamp{Index: committed, Time: now.UnixMilli()})
	return true
}

// expired returns the last entry that is at least of this age, with all before it; NoIndex: none. After the clock was
// set back, a stamp that looks old does not count while one before it looks young.
func (t *times) expired(now time.Time, age time.Duration) raft.Index {
	last := raft.NoIndex
	for _, s := range *t {
		if now.Sub(time.UnixMilli(s.Time)) < age {
			break
		}
		last = s.Index
	}
	return last
}
