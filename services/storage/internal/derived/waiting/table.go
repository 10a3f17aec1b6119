package waiting

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"slices"
	"sync"
)

const (
	// Never is the due time, or the log offset, if no record waits.
	Never int64 = math.MaxInt64
	// keptPages is how many pages without an open entry stay for Find, of half messages and of timers each.
	keptPages = 4096
	// keptEntries is how many entries Find can return without the read of a page.
	keptEntries = 1024
)

// Table says which records wait in the log below End. It only moves forward: where the index has to go back it makes
// a new table, and the methods of the old one fail. They may be called concurrently.
type Table struct {
	mu      sync.Mutex
	files   entryFiles
	err     error
	end     int64
	lists   map[Queue]*pageList
	heaps   [2]pageHeap
	open    [Levels + 1]int64              // by kind
	claims  [Levels + 1]map[uint64][]claim // by kind and key
	retries map[Ref]Retry
	halves  transactions
	groups  groupRetries
	recent  [keptEntries]Entry // It has the newest half records, by their queue offsets.
	// lacksGroups says that the table was loaded from a snapshot without groups: see findRetries.
	lacksGroups bool
	// lacksSerials says that it was loaded from a snapshot of a release without serials: see metSerials.
	lacksSerials bool
	progress
}

// progress has log offsets of records, plus 1; 0: there is no such record.
type progress struct {
	LastEvent int64             // the last one that concerns the table
	LastClose [Levels + 1]int64 // by kind: the last one that has closed another by a reference
}

// claim is a record that closes another one, which has not been searched yet. One search serves many claims.
type claim struct {
	at     int64
	ending closeKind
}

// Task is what has to be done with a record that is due.
type Task int

// The tasks.
const (
	Check   Task = iota // half messages
	Deliver             // all others
)

func (q Queue) task() Task { return Task(min(q, Timers)) }

func newTable(files entryFiles) *Table {
	return &Table{
		files: files, lists: map[Queue]*pageList{}, retries: map[Ref]Retry{},
		halves: newTransactions(),
		groups: groupRetries{map[string]map[Queue]*retryList{}, map[Ref]*retryList{}},
	}
}

// fail ends the use of the table, and returns the first reason for that.
func (t *Table) fail(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = cmp.Or(t.err, err)
	return t.err
}

// Err returns why the table cannot be used any more; derived.ErrIndexDamaged is for derived.Feed.Read.
func (t *Table) Err() error { return t.fail(nil) }

// The other methods of this file need t.mu, unless they are exported.

func (t *Table) queues() []Queue { return slices.Sorted(maps.Keys(t.lists)) }

func (t *Table) page(r Ref) *page {
	if l := t.lists[r.Queue]; l != nil {
		if i, ok := l.search(r.QueueOffset); ok {
			return l.pages[i]
		}
	}
	return nil
}

func (t *Table) apply(e event) {
	t.LastEvent = e.at + 1
	switch kind := e.Queue.Kind(); e.action {
	case actionOpen, actionSkip:
		if t.lists[e.Queue] == nil {
			t.lists[e.Queue] = &pageList{}
		}
		t.lists[e.Queue].last = e.Entry
		if e.action == actionOpen {
			if t.add(e.Entry); e.Queue == Halves {
				t.recent[e.QueueOffset%keptEntries] = e.Entry
			}
			t.groups.add(e.group, e.Ref, e.Due)
		}
	case actionClose:
		t.LastClose[kind] = e.at + 1
		t.close(e.Ref, claim{e.at, e.ending})
	case actionClaim:
		if t.claims[kind] == nil {
			t.claims[kind] = map[uint64][]claim{}
		}
		t.claims[kind][e.Key] = append(t.claims[kind][e.Key], claim{e.at, e.ending})
	case actionEndByKey:
		t.endTransaction(t.halves.committedBy(e.Entry), claim{e.at, e.ending})
	case actionEndByRef:
		if half, open := t.halves.open[e.QueueOffset]; open {
			t.endTransaction(half.key, claim{e.at, e.ending})
		}
	}
}

func (t *Table) add(e Entry) {
	l, h := t.lists[e.Queue], &t.heaps[e.Queue.task()]
	i, ok := l.search(e.QueueOffset)
	if !ok {
		first := Ref{e.Queue, e.QueueOffset - e.QueueOffset%pageEntries}
		l.pages = slices.Insert(l.pages, i, &page{savedPage: savedPage{First: first}})
	}
	l.noteDue(e.Due)
	p := l.pages[i]
	if p.closed() {
		p.Next = e.Due
		heap.Push(h, p)
	} else if e.Due < p.Next {
		p.Next = e.Due
		heap.Fix(h, p.position)
	}
	if !p.Open.has(e.QueueOffset) {
		t.open[e.Queue.Kind()]++
	}
	p.Open.set(e.QueueOffset, true)
	p.Marked.set(e.QueueOffset, false)
	p.outcomes.Provisional.set(e.QueueOffset, false)
	p.outcomes.Dropped.set(e.QueueOffset, false)
	if e.Queue == Halves {
		t.halves.add(e)
	}
	p.Added++
	p.Bytes += int64(e.Size)
}

func (t *Table) close(r Ref, by claim) {
	p := t.page(r)
	if p == nil {
		return
	}
	if by.ending == closedMarked || by.ending == closedDuplicate {
		p.Marked.set(r.QueueOffset, true)
	}
	// A half record that is written again loses this bit.
	p.outcomes.Provisional.set(r.QueueOffset, by.ending == closedProvisional)
	if !p.Open.has(r.QueueOffset) {
		return
	}
	p.outcomes.Dropped.set(r.QueueOffset, by.ending == closedDuplicate)
	p.Open.set(r.QueueOffset, false)
	p.ClosedAt = by.at
	t.open[r.Queue.Kind()]--
	delete(t.retries, r)
	t.groups.remove(r)
	if r.Queue == Halves {
		t.halves.remove(r.QueueOffset)
	}
	if p.closed() {
		heap.Remove(&t.heaps[r.Queue.task()], p.position)
	}
}

// Resolve closes the records that others have claimed. Until then they count as open.
func (t *Table) Resolve() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var entries []Entry
	for _, q := range t.queues() {
		byKey := t.claims[q.Kind()]
		for _, p := range t.lists[q].pages {
			if len(byKey) == 0 {
				break
			}
			var err error
			if entries, err = t.read(p, entries[:0], false); err != nil {
				return err
			}
			for _, e := range entries {
				t.match(e, byKey)
			}
		}
	}
	clear(t.claims[:])
	return t.err
}

// match closes an entry by the first claim that follows it in the log.
func (t *Table) match(e Entry, byKey map[uint64][]claim) {
	all := byKey[e.Key]
	i, _ := slices.BinarySearchFunc(all, e.Offset+1, func(c claim, at int64) int { return cmp.Compare(c.at, at) })
	if i == len(all) {
		return
	}
	t.close(e.Ref, all[i])
	if all[i].ending == closedMarked { // RocketMQ recalls every record of the message
		return
	}
	copy(all[1:], all[:i])
	byKey[e.Key] = all[1:]
	if len(all) == 1 {
		delete(byKey, e.Key)
	}
}

// prune forgets closed pages, except for those that were closed last.
func (t *Table) prune() {
	for q, l := range t.lists {
		var closedAt []int64
		for _, p := range l.pages {
			if p.closed() {
				closedAt = append(closedAt, p.ClosedAt)
			}
		}
		slices.Sort(closedAt)
		l.pages = slices.DeleteFunc(l.pages, func(p *page) bool {
			extra := len(closedAt) - keptPages
			return p.closed() && (q >= Levels || extra > 0 && p.ClosedAt <= closedAt[extra-1])
		})
	}
}
