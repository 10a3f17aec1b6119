package judge

import (
	"maps"
	"time"
)

// Require notes that an entry must or must not exist in the next healthy cluster, whatever faults come. It is for the
// changes of a master of which the harness knows whether its history will prevail.
func (h *History) Require(e Entry, exists bool) {
	defer h.lock()()
	h.changes[e] = change{at: time.Now(), exists: exists, found: true}
}

// CheckOffset judges the offset of a group without consumers, by what was committed in the history that has prevailed.
func CheckOffset(group string, committed, found int64) []Finding {
	if found == committed {
		return nil
	}
	check := AckUndone
	if found > committed {
		check = Skipped
	}
	return []Finding{Findingf(check, "%s has committed the offset %d, and is at %d", group, committed, found)}
}

// StartRestored notes that a broker group begins a new log on a restored folder, whose tables were saved at a time.
// Later changes of the tables may be lost. Prevail says the same of the messages.
func (h *History) StartRestored(broker string, tables time.Time) {
	defer h.lock()()
	h.logsOf(broker).announced = nil
	maps.DeleteFunc(h.changes, func(e Entry, c change) bool {
		return e.Broker == broker && c.at.After(tables.Add(-exportTime))
	})
}

// exportTime is within what a healthy master reads its tables for the archive.
const exportTime = time.Second
