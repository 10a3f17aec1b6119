package lite

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// none stands for no log offset.
const none int64 = -1

// IsQueueName reports whether a name is the name of a lite topic's queue. It agrees with rocketmq.SplitLiteQueue.
func IsQueueName[T string | []byte](name T) bool {
	const prefix = len(rocketmq.LiteQueuePrefix)
	if len(name) < prefix+3 || string(name[:prefix]) != rocketmq.LiteQueuePrefix {
		return false
	}
	separators := 0
	for i := prefix; i < len(name); i++ {
		if name[i] == '$' {
			separators++
		}
	}
	return separators == 1 && name[prefix] != '$' && name[len(name)-1] != '$'
}

// Info describes a queue at one moment.
type Info struct {
	Name     string
	Min, Max int64 // its first and its next queue offset
	// Front is the log offset of its first message, if it has one. End is where its last message ends; 0: unknown.
	Front, End int64
	// Created and Last are the store times of the first and the last message of this incarnation, ms; 0: unknown.
	Created, Last int64
}

// state is all that is known of a queue. A copy can be read without a lock, except for the units in tail.
type state struct {
	Info
	extent
	tail []queuefile.Unit // the last units, which are in no file yet
}

// savedEnd returns the queue offset up to which the units are in the extent.
func (s *state) savedEnd() int64 { return s.Max - int64(len(s.tail)) }

// Queue is one incarnation of a lite topic's queue. Its fields are guarded by Table.mu.
type Queue struct {
	state
	ended     atomic.Bool
	hasFolder bool // it has a folder below consumequeue/
}

// Table is the queues of all lite topics. Gather, Commit, Discard, Repair, Truncate and Reconcile exclude each other.
// All other methods may be called at any time.
type Table struct {
	fsys   vfs.FS
	root   string
	syncFS func(fd int) error // syncs the file system of a file

	events []event // are gathered, and not committed yet
	names  []byte  // the names in events

	saving chan struct{} // is full while files are written, or units are taken away; guards what follows
	file   *unitFile     // takes new units; nil: none yet
	number int64         // the number of the last file of units
	older  []*unitFile   // these go when the table's file no longer names them
	saved  head          // as in the table's file

	sorting sync.Mutex // guards sorted
	sorted  []*Queue   // by name; some may have ended

	mu       sync.RWMutex
	queues   map[string]*Queue
	peak     int      // the most entries that queues has had
	added    []*Queue // sorted lacks them
	removed  bool     // sorted has queues that have ended
	head              // only its log offsets count
	hasFile  bool     // the table's file exists
	changed  bool     // since the last Save
	unsaved  int      // units in tails
	needed   int64    // bytes of all extents
	rewrites int      // grows when units may have been replaced
	folders  []string // found below consumequeue/, until Reconcile
	stale    []string // folders below consumequeue/ that are out of date
	rebuilt  bool     // the table's file did not count at Open
	exported bool     // all queues had their folders at the last stop
	watchers []*Watcher
}

func (t *Table) lockFiles() (unlock func()) {
	t.saving <- struct{}{}
	return func() { <-t.saving }
}

// Len returns the number of queues.
func (t *Table) Len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.queues)
}

// Dispatched returns the log offset from which on the table needs the records.
func (t *Table) Dispatched() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.dispatched
}

// Lookup returns the present incarnation of a queue, or nil. Without one, the Info has only the name.
func (t *Table) Lookup(name string) (*Queue, Info) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if q := t.queues[name]; q != nil {
		return q, q.Info
	}
	return nil, Info{Name: name}
}

// Count returns how many queues have a name with this prefix.
func (t *Table) Count(prefix string) int { return len(t.between(prefix, "")) }

// Each calls f for the queues whose names have a prefix and follow after, in order, until f returns false.
func (t *Table) Each(prefix, after string, f func(Info) bool) {
	for _, q := range t.between(prefix, after) {
		t.mu.RLock()
		info, ended := q.Info, q.ended.Load()
		t.mu.RUnlock()
		if !ended && !f(info) {
			return
		}
	}
}

func (t *Table) between(prefix, after string) []*Queue {
	all := t.all()
	from, _ := slices.BinarySearchFunc(all, max(prefix, after+"\x00"), byName)
	all = all[from:]
	to, _ := slices.BinarySearchFunc(all, prefix, func(q *Queue, prefix string) int {
		if strings.HasPrefix(q.Name, prefix) {
			return -1
		}
		return 1
	})
	return all[:to]
}

func byName(q *Queue, name string) int { return strings.Compare(q.Name, name) }

// all returns the queues in the order of their names. The caller must not change the list. No writer waits for it.
func (t *Table) all() []*Queue {
	t.sorting.Lock()
	defer t.sorting.Unlock()
	t.mu.Lock()
	added, removed := t.added, t.removed
	t.added, t.removed = nil, false
	t.mu.Unlock()
	if len(added) == 0 && !removed {
		return t.sorted
	}
	slices.SortFunc(added, func(a, b *Queue) int { return byName(a, b.Name) })
	merged, rest := make([]*Queue, 0, len(t.sorted)+len(added)), t.sorted
	for _, q := range added {
		n, _ := slices.BinarySearchFunc(rest, q.Name, byName)
		merged, rest = append(append(merged, rest[:n]...), q), rest[n:]
	}
	t.sorted = append(merged, rest...)
	if removed {
		t.sorted = slices.Clone(slices.DeleteFunc(t.sorted, func(q *Queue) bool { return q.ended.Load() }))
	}
	return t.sorted
}

// add begins an incarnation at a queue offset. t.mu is held.
func (t *Table) add(name string, at, created int64) *Queue {
	q := &Queue{state: state{Info: Info{Name: name, Min: at, Max: at, Created: created}}}
	t.queues[name], t.added = q, append(t.added, q)
	t.peak = max(t.peak, len(t.queues))
	t.markChanged(q)
	return q
}

// remove ends an incarnation. t.mu is held.
func (t *Table) remove(q *Queue) {
	delete(t.queues, q.Name)
	q.ended.Store(true)
	t.removed = true
	t.empty(q)
	t.markFolderStale(q)
	t.markChanged(q)
	if len(t.queues) <= t.peak/4 { // a map keeps the memory of its largest size
		smaller := make(map[string]*Queue, len(t.queues))
		maps.Copy(smaller, t.queues)
		t.queues, t.peak = smaller, len(smaller)
	}
}

// empty takes all units from a queue. t.mu is held.
func (t *Table) empty(q *Queue) {
	t.unsaved, t.needed = t.unsaved-len(q.tail), t.needed-q.size()
	q.Min, q.Front, q.extent, q.tail = q.Max, 0, extent{}, nil
}

// markFolderStale has the queue's folder removed, if it has one. t.mu is held.
func (t *Table) markFolderStale(q *Queue) {
	if q.hasFolder {
		q.hasFolder, t.stale = false, append(t.stale, q.Name)
	}
}

// markChanged records a change of a queue. t.mu is held.
func (t *Table) markChanged(q *Queue) {
	t.changed = true
	for _, w := range t.watchers {
		w.add(q.Name)
	}
}
