package derived

import (
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Index is something that is built from the log beside the queues. Its Feed calls it, one method at a time.
//
// A Commit or Flush that fails for lack of space or descriptors (vfs.IsScarce) is repeated later, a Commit with no Add
// in between. After any other error the Feed starts over with Resume.
type Index interface {
	// Resume forgets what is in memory, opens the files and returns the log offset of the first record that they lack.
	// It must compare them with the log, which may have been truncated and written again without a call of Truncate.
	// It may take long, and may keep log.
	Resume(ctx context.Context, log Records) (int64, error)
	// Add takes the next record, of any topic and transaction state; its checksums are not verified. Add keeps nothing
	// of v and does no I/O: a truncation of the log waits for it.
	Add(v *record.View)
	// Commit makes what was added visible. All records below the log offset end have been added.
	Commit(end int64) error
	// Flush makes what is committed durable.
	Flush() error
	// Truncate removes what belongs to records at or after the log offset, committed or not. An index that
	// has to go further back for that returns ErrIndexBehind, and is resumed.
	Truncate(ctx context.Context, offset int64) error
	// DropBefore may remove what belongs to records before the log offset, which the log no longer has.
	DropBefore(offset int64) error
}

// A FlushStarter is an Index whose readers must not wait for the disk: its Feed goes on while it is flushed.
type FlushStarter interface {
	// StartFlush is Flush in three steps. It records what is committed. save makes that durable, and runs beside Add,
	// Commit and DropBefore. end is called with its result before any other method is, and returns the flush's result.
	// Both are nil when there is nothing to save.
	StartFlush() (save func() error, end func(error) error, err error)
}

// Start says when an index begins to be built.
type Start bool

// Values of Start.
const (
	AtOnce      Start = true
	AtFirstRead Start = false // until then it costs nothing
)

var (
	// ErrIndexBehind says that an index cannot answer yet.
	ErrIndexBehind = errdefs.New(errdefs.Unavailable, "INDEX_BEHIND", "the index is being built from the log").
			WithRetry(pause).WithRemedy("try again later, or ask another node; `tandemctl status` shows the progress")
	// ErrIndexDamaged is how a reader reports to Feed.Read that the index has to be resumed.
	ErrIndexDamaged = errdefs.New(errdefs.DataLoss, "INDEX_DAMAGED", "a file of the index is damaged")
)

// Add registers an index under the name that it has in logs, metrics and Status. It is called before Run.
func (d *Dispatcher) Add(name string, index Index, start Start) *Feed {
	f := &Feed{
		d: d, name: name, index: index, log: d.o.Log.With("index", name),
		wake: syncx.NewWakeup(), interrupt: func() {},
		started: bool(start), stale: true, truncateAt: none, indexed: none,
	}
	d.feeds = append(d.feeds, f)
	return f
}

// Indexes returns the state of each index.
func (d *Dispatcher) Indexes() []IndexState {
	states := make([]IndexState, len(d.feeds))
	for i, f := range d.feeds {
		states[i] = f.State()
	}
	return states
}

// DropBefore is called after the log has dropped its files before the offset. The indexes follow in the background.
func (d *Dispatcher) DropBefore(offset int64) {
	for _, f := range d.feeds {
		f.request(func() { f.dropAt = max(f.dropAt, offset) })
	}
}

// truncateIndexes has the indexes read the log again from the offset. Dispatched has followed the log already.
func (d *Dispatcher) truncateIndexes(offset int64) {
	for _, f := range d.feeds {
		f.Rewind(offset)
	}
}

// Rewind has the index read the log again from the offset, at which a record begins.
func (f *Feed) Rewind(offset int64) {
	f.request(func() {
		if f.truncateAt == none || offset < f.truncateAt {
			f.truncateAt = offset
		}
		f.dropAt = min(f.dropAt, offset)
		f.invalidate()
	})
}
