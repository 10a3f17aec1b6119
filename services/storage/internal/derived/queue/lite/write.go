package lite

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

const (
	// maxUnsaved bounds the units in memory after a Commit.
	maxUnsaved = 1 << 20
	// maxGap bounds the blank units in the place of messages that the log lacks.
	maxGap = 1 << 16
	// maxOffset bounds queue offsets, so that positions in files do not overflow.
	maxOffset = 1 << 56
	// keptEvents is for how many events the memory is kept after a Commit.
	keptEvents = 1024
	// expires is the queue offset of an event that removes its queue.
	expires = -1
)

// event is what a record does to one queue.
type event struct {
	from, to  int // the name in Table.names
	at        int64
	unit      queuefile.Unit
	storeTime int64
}

// Gather takes the unit of a message, which counts after Commit. It keeps no reference to name.
func (t *Table) Gather(name []byte, at int64, u queuefile.Unit, storeTime int64) {
	from := len(t.names)
	t.names = append(t.names, name...)
	t.events = append(t.events, event{from, len(t.names), at, u, storeTime})
}

// GatherExpiry takes the body of a record of package liteexpiry, which is at a log offset.
func (t *Table) GatherExpiry(offset int64, body []byte) {
	for name := range liteexpiry.QueueNames(body) {
		t.Gather(name, expires, queuefile.Unit{LogOffset: offset}, 0)
	}
}

// Discard forgets what is gathered.
func (t *Table) Discard() {
	if t.events, t.names = t.events[:0], t.names[:0]; cap(t.events) > keptEvents {
		t.events, t.names = nil, nil
	}
}

// MakeRoom saves the table if too many units are in memory. It is called before Commit.
func (t *Table) MakeRoom() error {
	if len(t.events) == 0 {
		return nil
	}
	t.mu.RLock()
	full := t.unsaved > maxUnsaved
	t.mu.RUnlock()
	if !full {
		return nil
	}
	return t.Save()
}

// Commit makes what is gathered visible. All records below the log offset dispatched have been gathered.
func (t *Table) Commit(dispatched int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.events {
		if e.unit.LogOffset >= t.dispatched { // else another queue has the log read again
			t.dispatched = e.unit.LogOffset
			t.apply(t.names[e.from:e.to], e)
		}
	}
	t.dispatched = max(t.dispatched, dispatched)
	t.Discard()
}

// apply is the rule by which a record changes a queue. t.mu is held.
func (t *Table) apply(name []byte, e event) {
	q := t.queues[string(name)]
	if q != nil && e.unit.LogOffset < q.End || e.at > maxOffset {
		return // the queue has this record already, or it belongs to an earlier incarnation
	}
	if q != nil && q.endsWith(e.at) {
		t.remove(q)
		t.lastEnded, q = max(t.lastEnded, e.unit.LogOffset), nil
	}
	switch {
	case e.at == expires:
		return
	case q == nil:
		q = t.add(string(name), e.at, e.storeTime)
	case e.at < q.Max: // as in RocketMQ, the first message with a queue offset keeps it
		return
	}
	if q.Min == q.Max {
		q.Front = e.unit.LogOffset
	}
	t.unsaved += int(e.at + 1 - q.Max)
	for ; q.Max < e.at; q.Max++ {
		q.tail = append(q.tail, queuefile.BlankUnit())
	}
	q.tail, q.Max, q.End, q.Last = append(q.tail, e.unit), e.at+1, e.unit.End(), e.storeTime
	t.markChanged(q)
}

// endsWith reports whether a later record with this queue offset ends the incarnation.
func (q *Queue) endsWith(at int64) bool {
	return at == expires || at != q.Max && (at == 0 || q.Min == q.Max || at-q.Max > maxGap)
}

// Seed lets a queue that the table lacks go on at a queue offset.
func (t *Table) Seed(name string, next int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues[name] == nil && next > 0 && next <= maxOffset {
		t.add(name, next, 0)
	}
}

// Repair gives a repaired record its unit, and reports whether it lacked one. The record is in the log, which begins at
// first, and nothing is gathered. keep says whether another unit in that place has to stay.
func (t *Table) Repair(
	name []byte, at int64, u queuefile.Unit, storeTime, first int64, keep func(queuefile.Unit) bool,
) (bool, error) {
	defer t.lockFiles()()
	t.mu.Lock()
	q := t.queues[string(name)]
	if q == nil || u.LogOffset >= q.End {
		t.apply(name, event{at: at, unit: u, storeTime: storeTime})
		t.mu.Unlock()
		return true, nil
	}
	s := q.state
	t.mu.Unlock()
	// Of the records before a queue's first one, only those that lead up to it can be of its incarnation.
	if at >= s.Max || s.Min-at > maxGap || u.LogOffset < first || (u.LogOffset < s.Front) != (at < s.Min) {
		return false, nil
	}
	lo := min(at, s.Min)
	if at >= s.Min {
		if there, err := s.unit(at); err != nil || there.EqualIgnoringExt(u) ||
			there.Valid() && !there.Blank() && keep(there) {
			return false, err
		}
	}
	units := slices.Repeat([]queuefile.Unit{queuefile.BlankUnit()}, int(s.Max-lo))
	if err := s.read(s.Min, units[s.Min-lo:]); err != nil {
		return false, err
	}
	units[at-lo] = u
	t.mu.Lock()
	defer t.mu.Unlock()
	t.empty(q)
	q.Min, q.Front, q.tail, t.unsaved = lo, units[0].LogOffset, units, t.unsaved+len(units)
	t.markFolderStale(q)
	t.markChanged(q)
	return true, nil
}

// RepairExpiry applies a repaired record of package liteexpiry. Nothing is gathered.
func (t *Table) RepairExpiry(offset int64, body []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range liteexpiry.QueueNames(body) {
		t.apply(name, event{at: expires, unit: queuefile.Unit{LogOffset: offset}})
	}
}

// Truncate durably removes the units of the messages that end after a log offset, and forgets what is gathered. The
// log has to be read on from Dispatched, which is 0 if an incarnation that had ended goes on.
func (t *Table) Truncate(offset int64) error {
	t.Discard()
	defer t.lockFiles()()
	for _, q := range t.all() {
		if err := t.truncate(q, offset); err != nil {
			return err
		}
	}
	t.mu.Lock()
	t.dispatched, t.rebuildTo = min(t.dispatched, offset), min(t.rebuildTo, offset)
	if t.lastEnded >= offset {
		t.dispatched, t.rebuildTo, t.lastEnded, t.changed = 0, offset, offset-1, true
	}
	t.changed = t.changed || t.hasFile && t.saved.dispatched > offset
	t.mu.Unlock()
	return t.save()
}

// truncate needs t.saving.
func (t *Table) truncate(q *Queue, offset int64) error {
	s := t.stateOf(q)
	if s.End <= offset && offset > 0 || q.ended.Load() {
		return nil
	}
	at, err := s.search(func(u queuefile.Unit) bool { return u.End() > offset })
	var last queuefile.Unit
	if err == nil && at > s.Min {
		last, err = s.unit(at - 1)
	}
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rewrites++
	if at == 0 || offset == 0 {
		t.remove(q)
		return nil
	}
	keep := int(max(at-q.savedEnd(), 0))
	t.unsaved -= len(q.tail) - keep
	q.tail, q.Max, q.End = q.tail[:keep], at, last.End()
	if q.Min == q.Max {
		t.empty(q)
	}
	t.markFolderStale(q)
	t.markChanged(q)
	return nil
}

// DropBefore lets each queue begin with its first message at or after the log offset first.
func (t *Table) DropBefore(first int64) error {
	defer t.lockFiles()()
	for _, q := range t.all() {
		s := t.stateOf(q)
		if s.Min == s.Max || s.Front >= first {
			continue
		}
		at, front, err := s.firstFrom(first)
		if err != nil {
			return err
		}
		t.mu.Lock()
		if !q.ended.Load() {
			t.raiseMin(q, s.Max, at, front)
		}
		t.mu.Unlock()
	}
	return nil
}

// raiseMin lets a queue begin at a queue offset, which was found when the queue ended at end. t.mu is held.
func (t *Table) raiseMin(q *Queue, end, at, front int64) {
	for at >= end && at < q.Max { // messages have come since, and they are in the tail
		if u := q.tail[at-q.savedEnd()]; !u.Blank() {
			front = u.LogOffset
			break
		}
		at++
	}
	if q.Min, q.Front = at, front; at == q.Max {
		t.empty(q)
	}
	t.markChanged(q)
}

// Beyond reports whether the table has anything of records that end after a log offset.
func (t *Table) Beyond(end int64) bool {
	all := t.all()
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.dispatched > end || t.lastEnded >= end ||
		slices.ContainsFunc(all, func(q *Queue) bool { return q.End > end })
}
