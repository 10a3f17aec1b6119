package groupmeta

import (
	"encoding/binary"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// maxFilterCounts bounds the pairs of group and topic that have a filterCount.
const maxFilterCounts = 100_000

// filterCount is what the filters of a group have dropped in a topic.
type filterCount struct {
	totalDropped        int64
	lastFilter          string // the filter that was last applied
	droppedByLastFilter int64  // the messages that this filter has dropped
	hasMatched          bool   // this filter has passed a message
}

func (t filterCount) append(b []byte) []byte {
	b = packed.AppendText(b, t.lastFilter)
	for _, n := range [...]int64{t.totalDropped, t.droppedByLastFilter, instrument.OneIf(t.hasMatched)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (filterCount) read(r *packed.Reader) filterCount {
	return filterCount{
		lastFilter: r.Text(), totalDropped: int64(r.Uvarint(MaxCounted)),
		droppedByLastFilter: int64(r.Uvarint(MaxCounted)),
		hasMatched:          r.Uvarint(1) == 1,
	}
}

// FilterCounts counts the messages that the filters of groups have dropped. The counts outlive subscriptions, because a
// consumer with a wrong filter may be long gone when someone asks where the messages are.
type FilterCounts struct {
	changeTrackingMap[groupTopic, filterCount]
}

// Add counts messages that a filter has dropped, and records whether it has passed any.
func (ts *FilterCounts) Add(group, topic, filter string, missed int64, matched bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	at := groupTopic{group, topic}
	t, known := ts.entries[at]
	if !known && (missed == 0 || len(ts.entries) >= maxFilterCounts) {
		return
	}
	if t.lastFilter != filter {
		t = filterCount{totalDropped: t.totalDropped, lastFilter: filter}
	}
	ts.put(at, filterCount{t.totalDropped + missed, filter, t.droppedByLastFilter + missed, t.hasMatched || matched})
}

// LastFilter returns the filter that was last applied in a topic, or "".
func (ts *FilterCounts) LastFilter(group, topic string) string {
	return ts.load(groupTopic{group, topic}).lastFilter
}

// Describe returns the filter counts of a group, sorted by topic.
func (ts *FilterCounts) Describe(group string) (all []*configsyncv1.GroupTally) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for at, t := range ts.entries {
		if at.group == group {
			all = append(all, &configsyncv1.GroupTally{
				Topic: at.topic, Filtered: t.totalDropped, Filter: t.lastFilter, Missed: t.droppedByLastFilter,
				Matched: t.hasMatched,
			})
		}
	}
	slices.SortFunc(all, func(a, b *configsyncv1.GroupTally) int { return strings.Compare(a.GetTopic(), b.GetTopic()) })
	return all
}
