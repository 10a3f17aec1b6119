package commitlog

import (
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/overwrite"
)

// Log is the message log of one storage. All methods may be called concurrently, save that Run must have returned before
// Close. Locks are taken in the order flushMu, mu, makeMu.
type Log struct {
	fsys    vfs.FS
	root    string
	o       Options
	lock    io.Closer
	queue   *mappedfile.Queue
	cp      *checkpoint.File
	metrics *metrics
	writer  *overwrite.Writer

	marks   atomic.Pointer[marks]
	fault   atomic.Pointer[error]
	faulted chan struct{} // closed with the fault
	closed  atomic.Bool
	own     atomic.Int64 // see OwnFrom

	noSpace atomic.Pointer[time.Time] // when the last append failed on a full disk; nil: it did not
	refusal atomic.Pointer[refusal]   // why the last append got no file, a full disk aside; nil: it got one

	ahead   atomic.Bool
	lost    atomic.Int64 // end of what the disk could not read last
	kick    syncx.Wakeup // a file is in use whose successor may be made
	tailEnd atomic.Int64 // end of that file

	fetches   fetches
	coldSlots *coldSlots

	openedAt     time.Time
	awaitedAt    atomic.Int64 // time of the last FlushNow since openedAt, ns; 0: there was none
	backgroundMu sync.Mutex   // one piece is read for Background at a time

	speed diskSpeed
	bound flushBound
	yield diskYield

	flushDue  syncx.Wakeup // It wakes the flusher of SyncFlush.
	deferrals atomic.Int32 // It counts the calls of DeferFlush that FlushDeferred has yet to end.

	flushMu syncx.Lock // one piece of a flush, or one truncation, at a time
	kept    *Kept      // by Rollback, for the truncation that follows; guarded by flushMu

	mu   sync.Mutex       // the append lock
	end  int64            // log offset after the last byte
	tail *mappedfile.File // the file that holds end; nil until it is needed
	// loggedNoReservation says that the log has reported a file that is not written in place.
	loggedNoReservation bool
	asked               bool // the successor of tail was asked for
	zeros               mappedfile.Zeros
	lastStamp           int64    // store timestamp of the last record, ms; 0: not known
	stops               []stop   // in order; those that are flushed go with the next flush
	lastStop            int64    // offset of the newest stop that was noted
	pieces              [][]byte // of the write under way, reused
	abort               bool     // the abort file is there
	unqueued            int64    // from this log offset on queues lack messages; -1: they hold all
	writeLimit          int64    // nothing is written at or behind it, as the checkpoint file says

	makeMu sync.Mutex // one file is made at a time
	made   int64      // start of a file that was made ahead and not used yet, or -1

	droppedMu sync.Mutex
	dropped   []*mappedfile.File // removed from the folder, and still open
}

// marks are what others wait for. A truncation replaces all of them.
type marks struct {
	written, flushed, readable *watermark.Mark
	wanted                     atomic.Int64 // what SetReadable asked for
}

func newMarks(end, flushed, readable int64) *marks {
	m := &marks{written: watermark.New(end), flushed: watermark.New(flushed), readable: watermark.New(readable)}
	m.wanted.Store(readable)
	return m
}

func (m *marks) close(err error) {
	m.written.Close(err)
	m.flushed.Close(err)
	m.readable.Close(err)
}

// Written is the end of the log, Flushed what is durable, Readable what readers may see: offsets in bytes. A truncation closes them
// with watermark.ErrTruncated and makes new ones, a fault closes them with ErrFaulted.
func (l *Log) Written() *watermark.Mark { return l.marks.Load().written }

// Flushed is the offset below which everything is durable.
func (l *Log) Flushed() *watermark.Mark { return l.marks.Load().flushed }

// Readable is the offset below which readers may look; only SetReadable moves it.
func (l *Log) Readable() *watermark.Mark { return l.marks.Load().readable }

// FirstOffset returns the offset of the first byte that the log still has, End that after the last one.
func (l *Log) FirstOffset() int64 {
	if f := l.queue.First(); f != nil {
		return f.Start()
	}
	return l.End()
}

// End returns the offset after the last byte.
func (l *Log) End() int64 { return l.marks.Load().written.Load() }

// OwnFrom returns the offset from which on all records were written by Append since Open; the end when there are none.
func (l *Log) OwnFrom() int64 { return l.own.Load() }

// FileSize returns the length of each file, bytes.
func (l *Log) FileSize() int64 { return l.queue.FileSize() }

// SetReadable raises Readable to n, at most to End and, with SyncFlush, at most to Flushed, which it then follows up to n.
func (l *Log) SetReadable(n int64) {
	m := l.marks.Load()
	n = min(n, m.written.Load())
	for old := m.wanted.Load(); n > old && !m.wanted.CompareAndSwap(old, n); {
		old = m.wanted.Load()
	}
	l.raiseReadable(m)
}

func (l *Log) raiseReadable(m *marks) {
	n := m.wanted.Load()
	if l.o.SyncFlush {
		n = min(n, m.flushed.Load())
	}
	m.readable.Advance(n)
}

// swapMarks replaces the marks by new ones; waiters on the old ones get why.
func (l *Log) swapMarks(next *marks, why error) {
	old := l.marks.Swap(next)
	old.close(why)
	if err := l.Err(); err != nil {
		next.close(err)
	}
}

// Err returns the fault that ended the log, nil while it works.
func (l *Log) Err() error {
	if err := l.fault.Load(); err != nil {
		return *err
	}
	return nil
}

// fail ends the log: waiters get an error and no confirmation, and nothing more is appended.
func (l *Log) fail(cause error) error {
	fault := error(ErrFaulted.Wrap(cause))
	if l.fault.CompareAndSwap(nil, &fault) {
		close(l.faulted)
	}
	err := l.Err()
	l.marks.Load().close(err)
	return err
}

// usable says why nothing can be written, nil if it can.
func (l *Log) usable() error {
	if err := l.Err(); err != nil {
		return err
	}
	if l.closed.Load() {
		return ErrClosed
	}
	return nil
}

// Checkpoint returns the checkpoint, in which the queues and the key index set their times. Run and Close save it.
func (l *Log) Checkpoint() *checkpoint.File { return l.cp }

// SetAhead says whether Append has the file after the one in use made before it is needed. Run does it.
// AppendRaw always has it made.
func (l *Log) SetAhead(on bool) { l.ahead.Store(on) }

// IgnoresCase reports whether the disk takes two names that differ only in case for one.
func (l *Log) IgnoresCase() bool {
	_, err := l.fsys.Stat(l.path(strings.ToUpper(lockFile)))
	return err == nil
}

func (l *Log) path(name string) string { return filepath.Join(l.root, filepath.FromSlash(name)) }
