package table

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// markPrefix begins the names of the groups under which Tandem keeps notes among the consumer offsets. A note that is
// there is saved and replicated in one order with the offsets that it is about.
const markPrefix = "CID_RMQ_SYS_TANDEM_"

// Mark is a kind of note about a group's offset in a queue. The note is itself an offset in that queue.
type Mark string

// Marks.
const (
	// Held is where the group goes on if another node becomes master: a retry of a later message is on no slave yet.
	Held Mark = markPrefix + "HELD_"
	// ResetTo is where the last reset has put the group, and ResetEnd the end that the queue had then. They are about
	// that reset if their epoch is above the offset's.
	ResetTo  Mark = markPrefix + "RESET_TO_"
	ResetEnd Mark = markPrefix + "RESET_END_"
	// History is the end of the messages that a queue had before the group's first commit in the topic, if a new group
	// would have passed over them.
	History Mark = markPrefix + "HISTORY_"
)

// Of returns the name under which the mark of a group is kept.
func (m Mark) Of(group string) string { return string(m) + group }

// Is reports whether name is the name of such a mark.
func (m Mark) Is(name string) bool { return strings.HasPrefix(name, string(m)) }

// IsMark reports whether the offsets under the name of a group are notes, and no consumer's.
func IsMark(group string) bool { return strings.HasPrefix(group, markPrefix) }

// Owner returns the group that the offsets under a name are about: the group of a mark, or else the name itself.
func Owner(name string) string {
	for _, m := range [...]Mark{Held, ResetTo, ResetEnd, History} {
		if group, ok := strings.CutPrefix(name, string(m)); ok {
			return group
		}
	}
	return name
}

// held returns the Held mark of a queue of the entry with this key.
func (t *Table) held(key string, queue int32) (int64, bool) {
	topic, group, _ := entry.SplitOffsetKey(key)
	mark, ok := t.Offset(topic, Held.Of(group), queue)
	return mark.Offset, ok && mark.Offset != entry.NoOffset
}

// WithoutHolds returns a table of consumer offsets whose Held marks are released. It counts no reset, so the result is
// only for an export.
func (t *Table) WithoutHolds() *Table {
	e := t.Edit(t.version.State, t.version.Timestamp)
	for in := range t.Ascend("") {
		if _, group, _ := entry.SplitOffsetKey(in.Key); Held.Is(group) {
			queues := slices.Collect(asOffsets(in.Value).All())
			for i := range queues {
				queues[i].Offset = entry.NoOffset
			}
			e.set(in.Key, entry.NewOffsets(queues...))
		}
	}
	return e.table()
}
