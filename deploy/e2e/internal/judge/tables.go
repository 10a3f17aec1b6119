package judge

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Entry is a topic, a consumer group, an account or its rule in a broker group. No two of them have the same name.
type Entry struct{ Broker, Name string }

// change is the last one of an entry.
type change struct {
	at     time.Time
	exists bool
	found  bool // a healthy cluster has had it, so no fault may undo it
	firm   bool // peers have confirmed it, so only a forced promotion may undo it
}

// Change notes that the creation or the deletion of an entry was answered with OK.
func (h *History) Change(e Entry, exists bool) {
	defer h.lock()()
	h.changes[e] = change{at: time.Now(), exists: exists}
}

// ChangeFirmly is Change where the answer has waited until enough peers had saved the change.
func (h *History) ChangeFirmly(e Entry, exists bool) {
	defer h.lock()()
	h.changes[e] = change{at: time.Now(), exists: exists, firm: true}
}

// Forget notes that an entry may or may not exist from now on.
func (h *History) Forget(e Entry) {
	defer h.lock()()
	delete(h.changes, e)
}

// Overwrite notes that an operator has replaced some entries by an export, which undoes their changes in between.
func (h *History) Overwrite(exported, imported time.Time, isReplaced func(Entry) bool) {
	defer h.lock()()
	maps.DeleteFunc(h.changes, func(e Entry, c change) bool {
		return isReplaced(e) && c.at.After(exported) && c.at.Before(imported)
	})
}

// CheckTables compares the changes with the entries of a healthy cluster, and goes on from those.
func (h *History) CheckTables(found map[Entry]bool) (all []Finding) {
	defer h.lock()()
	entries := slices.SortedFunc(maps.Keys(h.changes), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Broker, b.Broker))
	})
	for _, e := range entries {
		c := h.changes[e]
		if found[e] == c.exists {
			c.found = true
			h.changes[e] = c
			continue
		}
		states := h.states[e.Broker]
		isKept := c.found || c.firm && !forcedOut(states, c.at) || changeKept(states, c.at)
		// A snapshot that no peer could recognize is among the known limits (deploy/docs/concepts/known-limits.md).
		if isKept && !h.oldMasterLacks(e.Broker, c.at) {
			verb := map[bool]string{true: "created", false: "deleted"}[c.exists]
			all = append(all, Findingf(TableUndone, "%s was %s in %s at %s, and that is undone",
				e.Name, verb, e.Broker, h.clock(c.at)))
		}
		delete(h.changes, e)
	}
	return all
}
