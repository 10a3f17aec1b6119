package groupmeta

import (
	"encoding/binary"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
)

// maxTallies bounds the pairs of group and topic that have a tally.
const maxTallies = 100_000

// tally is what the filters of a group have dropped in a topic.
type tally struct {
	filtered int64
	filter   string // the filter that has last met a message
	missed   int64  // the messages that this filter has dropped
	matched  bool   // this filter has passed a message
}

func (t tally) append(b []byte) []byte {
	b = packed.AppendText(b, t.filter)
	for _, n := range [...]int64{t.filtered, t.missed, instrument.OneIf(t.matched)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (tally) read(r *packed.Reader) tally {
	return tally{
		filter: r.Text(), filtered: int64(r.Uvarint(MaxCounted)), missed: int64(r.Uvarint(MaxCounted)),
		matched: r.Uvarint(1) == 1,
	}
}

// Tallies counts the messages that the filters of groups have dropped. The counts outlive subscriptions, because a
// consumer with a wrong filter may be long gone when someone asks where the messages are.
type Tallies struct{ tracked[groupTopic, tally] }

// Add counts messages that a filter has dropped, and notes whether it has passed any.
func (ts *Tallies) Add(group, topic, filter string, missed int64, matched bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	at := groupTopic{group, topic}
	t, known := ts.all[at]
	if !known && (missed == 0 || len(ts.all) >= maxTallies) {
		return
	}
	if t.filter != filter {
		t = tally{filtered: t.filtered, filter: filter}
	}
	ts.put(at, tally{t.filtered + missed, filter, t.missed + missed, t.matched || matched})
}

// Filter returns the filter that has last met a message of a topic, or "".
func (ts *Tallies) Filter(group, topic string) string {
	return ts.load(groupTopic{group, topic}).filter
}

// Describe returns the tallies of a group, sorted by topic.
func (ts *Tallies) Describe(group string) (all []*configsyncv1.GroupTally) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for at, t := range ts.all {
		if at.group == group {
			all = append(all, &configsyncv1.GroupTally{
				Topic: at.topic, Filtered: t.filtered, Filter: t.filter, Missed: t.missed, Matched: t.matched,
			})
		}
	}
	slices.SortFunc(all, func(a, b *configsyncv1.GroupTally) int { return strings.Compare(a.GetTopic(), b.GetTopic()) })
	return all
}
