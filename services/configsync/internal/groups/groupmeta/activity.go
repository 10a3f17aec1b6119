package groupmeta

import (
	"encoding/binary"
	"iter"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/packed"
)

const (
	// InUseFor is for how long a group counts as in use after its last use.
	InUseFor = 2 * time.Minute
	// memberSeenFor covers the pauses between the sweeps that report members.
	memberSeenFor = 3 * time.Second
)

// Activity says when a group was last used.
type Activity struct {
	HasMembers bool
	InUse      bool      // it was used within InUseFor
	WasUsed    bool      // without it, IdleSince is when a leader first saw the group
	IdleSince  time.Time // it has certainly not been used since; zero if that is not known
}

// The ranks of the groups that are in use. All other ranks are lower.
const (
	rankWithMembers = math.MaxInt64
	RankInUse       = rankWithMembers - 1
)

// Rank is highest for the groups with members, then for the others in use, then for those that were used last.
func (a Activity) Rank() int64 {
	switch {
	case a.HasMembers:
		return rankWithMembers
	case a.InUse:
		return RankInUse
	case a.WasUsed:
		return a.IdleSince.Unix()
	}
	return 0
}

// Proto converts the activity.
func (a Activity) Proto() *configsyncv1.GroupActivity {
	var idle time.Duration
	if !a.HasMembers && !a.IdleSince.IsZero() {
		idle = max(0, time.Since(a.IdleSince))
	}
	return &configsyncv1.GroupActivity{HasMembers: a.HasMembers, Idle: durationpb.New(idle), NeverUsed: !a.WasUsed}
}

// idleEntry is what a snapshot has of a group's activity. It stays the same while the group is in use, so live groups
// cause no writes.
type idleEntry struct {
	since   int64 // in seconds since 1970; 0 while the group is in use
	wasUsed bool
}

var inUseEntry = idleEntry{wasUsed: true}

func (x idleEntry) append(b []byte) []byte {
	return binary.AppendVarint(b, x.since<<1|instrument.OneIf(x.wasUsed))
}

func (idleEntry) read(r *packed.Reader) idleEntry {
	n := r.Varint()
	return idleEntry{since: n >> 1, wasUsed: n&1 == 1}
}

// secondAfter rounds up, so that no group seems idle for longer than it is.
func secondAfter(t time.Time) int64 { return t.Unix() + 1 }

func groupKey(group string) hashedKey { return hashedKey(xxhash.Sum64String(group)) }

// recentUse has the times of a group's last use, and of the last use by a member.
type recentUse struct{ at, byMemberAt time.Time }

// Activities remembers since when each group is idle. In doubt a group's idle time begins anew. Its lock is taken last.
// The zero value is empty.
type Activities struct {
	changeTrackingMap[hashedKey, idleEntry]

	inUse map[hashedKey]recentUse // The lock of the map guards it.
}

// Of returns the activity of a group.
func (as *Activities) Of(group string) Activity {
	key := groupKey(group)
	as.mu.Lock()
	defer as.mu.Unlock()
	if use, ok := as.inUse[key]; ok {
		hasMembers := time.Since(use.byMemberAt) < memberSeenFor
		return Activity{HasMembers: hasMembers, InUse: true, WasUsed: true, IdleSince: use.at}
	}
	x, known := as.entries[key]
	if !known {
		return Activity{}
	}
	return Activity{WasUsed: x.wasUsed, IdleSince: time.Unix(x.since, 0)}
}

// RecordUse records that a group is used now. It reports whether a snapshot has to say so.
func (as *Activities) RecordUse(group string, hasMembers bool) (changed bool) {
	as.mu.Lock()
	defer as.mu.Unlock()
	return as.recordUse(groupKey(group), hasMembers)
}

func (as *Activities) recordUse(key hashedKey, hasMembers bool) (changed bool) {
	use, known := as.inUse[key]
	if use.at = time.Now(); hasMembers {
		use.byMemberAt = use.at
	}
	if as.inUse == nil {
		as.inUse = map[hashedKey]recentUse{}
	}
	if as.inUse[key] = use; !known {
		as.put(key, inUseEntry)
	}
	return !known
}

// RestartIdleTime lets the idle time of a group begin now, without counting the group as in use.
func (as *Activities) RestartIdleTime(group string) (changed bool) {
	key := groupKey(group)
	as.mu.Lock()
	defer as.mu.Unlock()
	if _, inUse := as.inUse[key]; inUse {
		return false
	}
	as.put(key, idleEntry{secondAfter(time.Now()), as.entries[key].wasUsed})
	return true
}

// Expire records since when the groups are idle that have not been used for InUseFor.
func (as *Activities) Expire() (changed bool) {
	as.mu.Lock()
	defer as.mu.Unlock()
	now := time.Now()
	for key, use := range as.inUse {
		if idle := now.Sub(use.at); idle > InUseFor { // This is monotonic, as the wall clock may have stepped.
			delete(as.inUse, key)
			as.put(key, idleEntry{secondAfter(now.Add(-idle)), true})
			changed = true
		}
	}
	return changed
}

// KeepOnly forgets the idle groups that are not among these, and lets the idle time of unknown groups begin.
func (as *Activities) KeepOnly(groups iter.Seq[string]) (changed bool) {
	exists := make(map[hashedKey]bool, as.Len())
	for group := range groups {
		exists[groupKey(group)] = true
	}
	as.mu.Lock()
	defer as.mu.Unlock()
	for key, x := range as.entries {
		if !exists[key] && x != inUseEntry {
			as.remove(key)
			changed = true
		}
	}
	unused := idleEntry{since: secondAfter(time.Now())}
	for key := range exists {
		if _, known := as.entries[key]; !known {
			as.put(key, unused)
			changed = true
		}
	}
	return changed
}

// Merge adds what a snapshot says. The later use counts, and a group that was in use then is taken to be in use now.
func (as *Activities) Merge(other *Activities) {
	as.mu.Lock()
	defer as.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	for key, x := range other.entries {
		switch own, known := as.entries[key]; {
		case x == inUseEntry:
			as.recordUse(key, false)
		case !known || own != inUseEntry && own.since < x.since:
			as.put(key, x)
		}
	}
}

// RestartAllIdleTimes is RestartIdleTime for all groups.
func (as *Activities) RestartAllIdleTimes() {
	as.mu.Lock()
	defer as.mu.Unlock()
	unused := idleEntry{since: secondAfter(time.Now())}
	for key, x := range as.entries {
		if x != inUseEntry {
			as.put(key, unused)
		}
	}
}
