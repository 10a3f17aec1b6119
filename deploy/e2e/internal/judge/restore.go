package judge

import (
	"maps"
	"slices"
	"time"
)

// Restore is a folder that was restored from the archive of a broker group.
type Restore struct {
	Broker string
	// To is the time that was asked for; zero: the end.
	To time.Time
	// Tables is when its tables were saved, and TablesEnd the end of the log then.
	Tables    time.Time
	TablesEnd int64
	// End is where the log is said to end, and Reached where its records do.
	End, Reached int64
	Records      []Record
	// Starts has where the queues begin that had earlier messages.
	Starts map[Queue]int64
	// Offsets are by consumer group.
	Offsets map[string][]Place
	Topics  map[string]bool
}

// restoreSkip is a message that a restored group would not get, unless the rest of the run excuses that.
type restoreSkip struct {
	*message
	tables  time.Time
	finding Finding
}

// lackedTopic is a topic of the operator that a restore lacks. That is wrong unless a fault may have undone it.
type lackedTopic struct {
	broker  string
	created time.Time
	finding Finding
}

// seenWithin is how long after a removal SeeLog knows of it.
const seenWithin = 2 * time.Second

// CheckRestore judges a restore, apart from what LackedByRestores returns. toEnd is the restore of the same objects to
// their end, and may be r itself.
func (h *History) CheckRestore(r, toEnd Restore) (all []Finding) {
	defer h.lock()()
	h.restores++
	name := "the restore of " + r.Broker + " to the end"
	if !r.To.IsZero() {
		name = "the restore of " + r.Broker + " to " + h.clock(r.To)
	}
	name += ", with the tables of " + h.clock(r.Tables) + ","
	all = slices.Concat(h.strangeLog(r), h.wrongEnd(r, toEnd), h.lackingTopics(r, name), h.wrongOffsets(r, name))
	for i := range all {
		all[i].Text = name + " " + all[i].Text
	}
	return all
}

func (h *History) strangeLog(r Restore) []Finding {
	if r.Reached != r.End || r.End < r.TablesEnd {
		return []Finding{Findingf(RestoreDiffers, "ends at %d, its records at %d, and its tables need %d",
			r.End, r.Reached, r.TablesEnd)}
	}
	for i, record := range r.Records {
		seen := h.logsOf(r.Broker).records[record.id()]
		if seen == nil || i > 0 && (seen.before == nil || seen.before.id() != r.Records[i-1].id()) {
			return []Finding{Findingf(RestoreDiffers, "has a log that no node has had, from %d on", record.Offset)}
		}
	}
	return nil
}

// wrongEnd checks that a restore to a time ends before the first later record that its tables do not need.
func (h *History) wrongEnd(r, toEnd Restore) []Finding {
	if r.To.IsZero() {
		return nil
	}
	later := func(record Record) bool { return record.Offset >= r.TablesEnd && record.Stored.After(r.To) }
	if r.Tables.After(r.To) || slices.ContainsFunc(r.Records, later) {
		return []Finding{Findingf(RestoreDiffers, "has tables or records of a later time")}
	}
	i := slices.IndexFunc(toEnd.Records, func(record Record) bool { return record.Offset >= r.End })
	if i >= 0 && !later(toEnd.Records[i]) {
		next := toEnd.Records[i]
		return []Finding{Findingf(RestoreDiffers, "lacks the record at %d of %s", next.Offset, h.clock(next.Stored))}
	}
	return nil
}

// lackingTopics returns a topic of the applications that is lacking, and notes the operator's. A record after the
// tables' end may be of a topic that is newer than they are.
func (h *History) lackingTopics(r Restore, name string) []Finding {
	for _, record := range r.Records {
		if record.Offset >= r.TablesEnd || r.Topics[record.Topic] {
			continue
		}
		if m := h.byID[record.ID]; m != nil && m.Topic == record.Topic && !h.deletedWithTopic(m) {
			return []Finding{Findingf(RestoreLacksTopic, "lacks %s, the topic at %d", record.Topic, record.Offset)}
		}
		if c := h.changes[Entry{r.Broker, record.Topic}]; c.exists {
			h.lackedTopics = append(h.lackedTopics, lackedTopic{r.Broker, c.at, Findingf(RestoreLacksTopic,
				"%s lacks %s, the topic at %d", name, record.Topic, record.Offset)})
		}
	}
	return nil
}

// queued is a record in a queue.
type queued struct {
	*Record
	offset int64
}

// queues returns the records of each queue since it last began, as a lite topic begins again after its expiry. It ends
// at the tables' end, as another restore with the same tables may have no more.
func (r Restore) queues() map[Queue][]queued {
	all := map[Queue][]queued{}
	for i := 0; i < len(r.Records) && r.Records[i].Offset < r.TablesEnd; i++ {
		for _, p := range r.Records[i].Places {
			if q := all[p.Queue]; len(q) > 0 && p.Offset <= q[len(q)-1].offset {
				all[p.Queue] = nil
			}
			all[p.Queue] = append(all[p.Queue], queued{&r.Records[i], p.Offset})
		}
	}
	return all
}

// heldPrefix begins the name of the mark that says where a group was before an unconfirmed retry or dead letter.
const heldPrefix = "CID_RMQ_SYS_TANDEM_HELD_"

// logOffsetsTopic stands in the place of a topic in a mark that counts bytes of the log, and no messages.
const logOffsetsTopic = "rmq_sys_TANDEM_LOG"

// resumesAt returns where a restored group goes on. The first master lowers its offset to the mark, if there is one.
func (r Restore) resumesAt(group string, at Place) int64 {
	for _, mark := range r.Offsets[heldPrefix+group] {
		if mark.Queue == at.Queue {
			return min(at.Offset, mark.Offset)
		}
	}
	return at.Offset
}

// wrongOffsets returns the offsets beyond the end of their queue, and notes the messages that offsets skip.
func (h *History) wrongOffsets(r Restore, name string) (all []Finding) {
	queues, removed := r.queues(), h.logsOf(r.Broker).removedBy(r.Tables.Add(seenWithin))
	moved := map[string]int64{} // where the last retry or dead letter of a message is
	for _, record := range r.Records {
		if m := h.byID[record.ID]; m != nil && m.Topic != record.Topic {
			moved[record.ID] = record.Offset
		}
	}
	for _, group := range slices.Sorted(maps.Keys(r.Offsets)) {
		for _, at := range r.Offsets[group] {
			q, end := queues[at.Queue], r.Starts[at.Queue]
			if at.Topic == logOffsetsTopic {
				continue
			}
			if len(q) > 0 {
				end = q[len(q)-1].offset + 1
			}
			if at.Offset > end {
				all = append(all, Findingf(RestoreSkips, "has %s at %v, and needs the queue only up to %d", group, at, end))
			}
			next := r.resumesAt(group, at)
			for _, e := range q {
				m := h.byID[e.ID]
				if e.offset >= next || m == nil || m.Topic != group || e.Topic != group || m.Unwanted ||
					e.Offset < removed || moved[e.ID] > e.Offset {
					continue
				}
				// The time of the tables is rounded down to a millisecond.
				if first := m.consumed(); first.IsZero() || first.Sub(r.Tables) > time.Millisecond {
					h.restoreSkips = append(h.restoreSkips, restoreSkip{m, r.Tables, Findingf(RestoreSkips,
						"%s has %s at %v, past %s at %d, which it had not consumed", name, group, at, m.ID, e.offset)})
				}
			}
		}
	}
	return all
}

// LackedByRestores returns the operator's topics and the messages that a restored group would never have got. It is
// asked at the end of a run, when all faults, resets and risks are known.
func (h *History) LackedByRestores() (all []Finding) {
	defer h.lock()()
	for _, t := range h.lackedTopics {
		if changeKept(h.states[t.broker], t.created) {
			all = append(all, t.finding)
		}
	}
	for _, s := range h.restoreSkips {
		// A move also passes a message whose listener still works, and succeeds only after the tables were copied.
		passes := func(move liteMove) bool { return move.from.Before(s.tables) && h.mayPass(move, s.message) }
		passed := h.passedByReset(s.message) || slices.ContainsFunc(h.movesOf(s.message), passes)
		if !s.lostUnguardedRetry() && !passed && !h.deletedWithTopic(s.message) && !h.expiredAtLoser(s.message) {
			all = append(all, s.finding)
		}
	}
	return all
}
