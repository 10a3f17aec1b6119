package waiting

import (
	"cmp"
	"container/heap"
	"slices"
)

// maxDuePages bounds the pages that one call of Due reads.
const maxDuePages = 512

// Retry says when an open record is due again. It is not saved.
type Retry struct {
	At           int64
	Checks       int32 // counts the checks that have reached a producer
	Uncounted    int32 // further checks, which have reached a producer that may have no checker
	Sent         int32 // number of the last check that was sent
	Failures     int32 // counts consecutive failures
	LastProducer int64 // number of the producer that had the last turn; 0: none
}

// Item is a record that is due.
type Item struct {
	Entry
	Retry Retry
}

// Postpone sets it.Retry for a record that is still open.
func (t *Table) Postpone(it Item) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.page(it.Ref); p != nil && p.Open.has(it.QueueOffset) {
		t.retries[it.Ref] = it.Retry
	}
}

// PostponeAfterCheck is Postpone for the check it.Retry.Sent. It does nothing if the answer to that check has come
// first, and has set another Retry.
func (t *Table) PostponeAfterCheck(it Item) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if retry, open := t.retries[it.Ref]; open && retry.Sent == it.Retry.Sent {
		t.retries[it.Ref] = it.Retry
	}
}

// RetryOf returns what Postpone has last set for an open record.
func (t *Table) RetryOf(r Ref) Retry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.retries[r]
}

// Next returns a time before which no record is due for the task.
func (t *Table) Next(task Task) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.heaps[task]) == 0 {
		return Never
	}
	return t.heaps[task][0].Next
}

// Due returns about limit records at most that are due at the time now, oldest first, and within a second of the
// oldest. They stay due until they are closed or postponed. More may be due also when it returns none: see Next.
func (t *Table) Due(task Task, now int64, limit int) (due []Item, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := &t.heaps[task]
	var taken []*page
	defer func() {
		for _, p := range taken {
			heap.Push(h, p)
		}
	}()
	var entries []Entry
	for n := 0; n < maxDuePages && len(due) < limit && len(*h) > 0 && (*h)[0].Next <= now; n++ {
		p, next := (*h)[0], Never
		if entries, err = t.read(p, entries[:0], false); err != nil {
			return nil, err
		}
		for i, e := range entries {
			l := t.lists[e.Queue]
			entries[i].Due = l.dueAt(e)
			l.noteDue(entries[i].Due) // A snapshot may have a page's capped time, and no cap.
			next = min(next, max(entries[i].Due, t.retries[e.Ref].At))
		}
		if next > p.Next {
			p.Next = next
			heap.Fix(h, 0)
			continue
		}
		now, taken = min(now, p.Next+second), append(taken, p)
		heap.Pop(h)
		for _, e := range entries {
			if retry := t.retries[e.Ref]; max(e.Due, retry.At) <= now {
				due = append(due, Item{e, retry})
			}
		}
	}
	slices.SortFunc(due, func(a, b Item) int { return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Offset, b.Offset)) })
	return due, t.err
}

// State is what has become of a waiting record.
type State int

// The states.
const (
	Unknown     State = iota // not in this log, or closed long ago
	Closed                   // delivered, rolled back for good, or replaced
	Provisional              // rolled back by a check, or given up: a commit still overrides that
	Marked                   // committed, or recalled
	Open
)

// State returns the state of a record that is in the log; Unknown when the table has failed.
func (t *Table) State(r Ref) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.page(r)
	if p == nil || t.err != nil {
		return Unknown
	}
	return p.state(r.QueueOffset)
}

// Find returns the record of a handle, or the later one that has replaced it.
func (t *Table) Find(handle Entry) (found Entry, state State, err error) {
	if e, ok := t.recentlyOpened(handle); ok {
		return e, Open, nil
	}
	err = t.each(handle.Ref, true, func(e Entry) bool {
		if e.Key != handle.Key {
			return e.Ref != handle.Ref // else the handle is of another log
		}
		found, state = e, t.State(e.Ref)
		return state < Marked
	})
	return found, state, cmp.Or(err, t.Err())
}

// recentlyOpened is Find for the usual end of a transaction, whose half record is new and open.
func (t *Table) recentlyOpened(handle Entry) (Entry, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, p := t.recent[uint64(handle.QueueOffset)%keptEntries], t.page(handle.Ref)
	isSame := e.Size > 0 && e.Ref == handle.Ref && e.Key == handle.Key
	return e, isSame && t.err == nil && p != nil && p.state(e.QueueOffset) == Open
}

// Each calls visit with the open records of a queue, in its order, until that returns false. It holds no lock
// meanwhile.
func (t *Table) Each(q Queue, visit func(Entry) bool) error {
	return t.each(Ref{Queue: q}, false, visit)
}

func (t *Table) each(from Ref, closedToo bool, visit func(Entry) bool) (err error) {
	var entries []Entry
	for {
		var next int64
		if entries, next, err = t.pageFrom(from, entries[:0], closedToo); err != nil || next == 0 {
			return err
		}
		for _, e := range entries {
			if e.QueueOffset >= from.QueueOffset && !visit(e) {
				return nil
			}
		}
		from.QueueOffset = next
	}
}

// pageFrom reads the first page that reaches to from or further, and returns the queue offset after it; 0: none.
func (t *Table) pageFrom(from Ref, dst []Entry, closedToo bool) (_ []Entry, next int64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lists[from.Queue]
	if l == nil || from.QueueOffset > l.last.QueueOffset && closedToo {
		return nil, 0, t.err
	}
	i, _ := l.search(from.QueueOffset)
	for _, p := range l.pages[i:] {
		if closedToo || !p.closed() {
			dst, err = t.read(p, slices.Grow(dst, pageEntries), closedToo)
			if next = p.First.QueueOffset + pageEntries; closedToo {
				next = min(next, l.last.QueueOffset+1) // Find has to see a record that replaces another one meanwhile
			}
			return dst, next, err
		}
	}
	return nil, 0, t.err
}

// Summary describes a table at one moment.
type Summary struct {
	End       int64
	Open      [Levels + 1]int64 // by kind
	LastEvent int64             // one past the log offset of the last record that waits or closes one; 0: none
	// LastClose changes whenever Tandem closes a record of that kind; 0: it has closed none.
	LastClose [Levels + 1]int64
	Last      []Entry // the newest record of each queue
}

// Summary returns the summary.
func (t *Table) Summary() Summary {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Summary{End: t.end, Open: t.open, LastEvent: t.LastEvent, LastClose: t.LastClose}
	s.Open[Halves] = int64(len(t.halves.records))
	for _, q := range t.queues() {
		s.Last = append(s.Last, t.lists[q].last)
	}
	return s
}

// End returns the log offset up to which the table is built.
func (t *Table) End() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.end
}

// Bytes estimates the size of all open records.
func (t *Table) Bytes() (n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.heaps {
		for _, p := range h {
			n += p.Bytes * p.Open.count() / max(p.Added, 1)
		}
	}
	return n
}

// FirstWaitingOffset returns the first log offset, from the offset from on, at which a record waits or may wait.
func (t *Table) FirstWaitingOffset(from int64) (int64, error) {
	s := t.Summary()
	floor, err := s.End, t.Resolve()
	for _, last := range s.Last {
		err = cmp.Or(err, t.Each(last.Queue, func(e Entry) bool {
			if e.Offset >= from {
				floor = min(floor, e.Offset)
			}
			return e.Offset < from
		}))
	}
	return floor, err
}
