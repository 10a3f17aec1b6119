package derived

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

const (
	window      = 1 << 20 // bytes of the log looked at in one go, with the lock held
	maxGathered = 1 << 16 // messages between two commits
	pause       = time.Second
	none        = -1
)

// errTruncated: the log ends before what was readable a moment ago. Truncated is about to be called.
var errTruncated = errdefs.New(errdefs.Aborted, "LOG_CUT", "the log was truncated while it was read")

// ErrFileSize says that the log was written in files of another size than the master's.
var ErrFileSize = errdefs.New(errdefs.FailedPrecondition, "FILE_SIZE_DIFFERS", "FILE_SIZE_DIFFERS: the master's log files have another size than this log's").
	WithRemedy("set mappedFileSizeCommitLog to the broker's and start again in an empty folder")

// Log is the commit log. View's bytes lie inside one file, end at Written at the latest and are valid until release is
// called, exactly once. The watermarks are replaced when the log is truncated; the old ones are closed with
// watermark.ErrTruncated after that.
type Log interface {
	Viewer
	// OwnFrom returns the offset from which on this process made all records itself.
	OwnFrom() int64
	Written() *watermark.Mark
	Readable() *watermark.Mark
}

// Units takes the units of messages. An error of class InvalidArgument says that no queue can hold this one; others are
// errors of the disk.
type Units interface {
	// Gather takes a unit, which counts after Commit; it keeps no reference to topic. A result other than -1 is the log
	// offset from which the log must be read again before this message.
	Gather(topic []byte, queueID int32, queueOffset, offset int64, size int32, tagsCode int64) (int64, error)
	// GatherLite is Gather for the queue of a lite topic, and GatherExpiry for a record with which such queues end.
	GatherLite(topic []byte, queueOffset int64, u queue.Unit, storeTime int64)
	GatherExpiry(offset int64, body []byte)
	// Skip records a message that needs a unit in a queue that is not built here: a queue of a topic whose messages are
	// packed in batches, or a further queue that is not light. end is where the message ends in the log.
	Skip(topic []byte, batch bool, end int64)
	// Commit makes what was gathered visible, or forgets it and fails. All messages below dispatched are gathered then;
	// storeTime is the last one's store time, ms.
	Commit(dispatched, storeTime int64) error
}

// Queues is what the dispatcher feeds; it is called by one goroutine at a time.
type Queues interface {
	Units
	// Resume returns where to start in a log that reaches from first to end.
	Resume(first, end int64) (int64, error)
	// Settle is called when the log has been read up to Readable, and again, with complete, once all is read that it held at the start.
	Settle(complete bool) error
	// Truncate removes durably what belongs to messages that end after the log offset, and what is gathered.
	Truncate(offset int64) error
	// Dispatched returns the log offset below which all messages are in the queues, -1 when that is not known. Truncate
	// may lower it further than to its own offset.
	Dispatched() int64
	// Reset removes durably what belongs to any message of a log that goes on at the log offset start.
	Reset(start int64) error
}

// Options are the settings of a Dispatcher.
type Options struct {
	// DelayLevels is the table by which the schedule topic's messages are due; it must be the one of the master.
	DelayLevels record.DelayLevels
	// ForeignFiles says that the log comes from a master that does not send the size of its files: a filler that does not
	// fill its file, or a valid record that crosses files, shows that it is another, and Run ends with ErrFileSize.
	ForeignFiles bool
	// Observe sees each message that gets a unit, at its log offset, by the goroutine that dispatches; it keeps nothing of
	// the view. May be nil.
	Observe func(offset int64, v *record.View)
	// OnDamage is called for each bad record that is skipped, with the offset at which the next valid one begins. May be
	// nil.
	OnDamage func(offset, next int64)
	// OnSuspect is called where an index finds no record, and for a bad record at the end of the log. It must not block.
	// May be nil.
	OnSuspect func(offset int64)
	// IndexLog is the log as the indexes read through it. If it is nil, they read as the dispatcher does.
	IndexLog Viewer
	Log      *slog.Logger // may be nil
	Meter    metric.Meter // may be nil
}

// Dispatcher builds the queues and the indexes. Its methods may be called concurrently, CatchUp while Run runs too.
type Dispatcher struct {
	o       Options
	log     Log
	queues  Queues
	metrics *metrics
	feeds   []*Feed
	full    atomic.Bool
	noSpace atomic.Bool

	mu              sync.Mutex // held for one window of the log; guards what follows
	begun           bool
	endAtStart      int64 // where the log ended at the start, or was truncated since
	settled         bool
	complete        bool  // settled with all that the log held
	pos             int64 // log offset of the next record
	committed       int64 // everything below is committed
	gathered        int   // messages since the last commit
	storeTime       int64 // the last message's store time, in ms
	view            record.View
	bad             badSpot
	damageCount     int64 // damaged places and unfit messages met so far
	reported        int64 // the last log offset about which something was reported
	interrupt       func()
	pendingTruncate func() error // a truncation of the queues that has failed and is tried again

	markMu sync.Mutex
	mark   *watermark.Mark
	// examined is the value of Readable that the queues have caught up with; unlike mark it may be inside a record.
	examined atomic.Pointer[watermark.Mark]
}

// New makes a Dispatcher. Nothing is read before CatchUp or Run.
func New(o Options, log Log, queues Queues) (*Dispatcher, error) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "dispatch")
	if o.IndexLog == nil {
		o.IndexLog = log
	}
	m, err := newMetrics(o.Meter)
	if err != nil {
		return nil, err
	}
	d := &Dispatcher{
		o: o, log: log, queues: queues, metrics: m, mark: watermark.New(0), reported: none,
		bad: badSpot{at: none}, interrupt: func() {},
	}
	d.examined.Store(watermark.New(0))
	return d, nil
}

// Dispatched returns the watermark of the log offset below which every message is in its queue. It is replaced, and the
// old one closed with watermark.ErrTruncated, when the log is truncated below it.
func (d *Dispatcher) Dispatched() *watermark.Mark {
	d.markMu.Lock()
	defer d.markMu.Unlock()
	return d.mark
}

// CatchUp dispatches what lies completely below the log offset to, which must not exceed Readable. A master calls it before
// it takes puts, as the lengths of the queues are not known before. It returns early, without an error, only at a bad
// record with nothing valid behind.
func (d *Dispatcher) CatchUp(ctx context.Context, to int64) error {
	for ctx.Err() == nil {
		if more, err := d.dispatchWindow(to); err != nil || !more {
			return err
		}
	}
	return ctx.Err()
}

// Run dispatches what becomes readable until ctx ends; then it returns nil. Any other end is an error.
func (d *Dispatcher) Run(ctx context.Context) error {
	gauges := observeIndexes(d.o.Meter, d.Indexes)
	gauges.LogErr(d.o.Log)
	ctx, cancel := context.WithCancel(ctx)
	var feeds sync.WaitGroup
	for _, f := range d.feeds {
		feeds.Go(func() { f.run(ctx) })
	}
	err := d.runQueues(ctx)
	cancel()
	feeds.Wait()
	return cmp.Or(err, gauges.Close())
}

func (d *Dispatcher) runQueues(ctx context.Context) error {
	waiting, cancel := context.WithCancel(ctx)
	defer func() { cancel() }()
	for {
		if waiting.Err() != nil {
			cancel()
			waiting, cancel = context.WithCancel(ctx) //nolint:fatcontext // each one is made of ctx itself
		}
		d.mu.Lock()
		d.interrupt = cancel
		d.mu.Unlock()
		readable := d.log.Readable()
		to := readable.Load()
		err := d.CatchUp(ctx, to)
		switch {
		case ctx.Err() != nil:
			return nil
		case errdefs.ClassOf(err) == errdefs.ResourceExhausted:
			d.noSpace.Store(errors.Is(err, vfs.ErrNoSpace))
			if !d.full.Swap(true) {
				d.o.Log.Error("no space for queue units, dispatching waits", slog.Any("error", err))
			}
			backoff.Sleep(ctx, pause)
			continue
		case err != nil && errors.Is(readable.Err(), watermark.ErrTruncated):
			<-waiting.Done() // the log is being truncated: Truncated follows
			continue
		case retryDelay(err) > 0:
			backoff.Sleep(waiting, retryDelay(err))
			continue
		case err != nil:
			return err
		}
		d.full.Store(false)
		err = readable.Wait(waiting, to+1) // also where that completes no record: readers of the indexes wait for examined
		if err == nil || waiting.Err() != nil || errors.Is(err, watermark.ErrTruncated) {
			continue
		}
		return fmt.Errorf("follow the log: %w", err)
	}
}

// Full reports whether Run waits for space for queue units.
func (d *Dispatcher) Full() bool { return d.full.Load() }

// LacksSpace is Full without a shortage of descriptors or memory.
func (d *Dispatcher) LacksSpace() bool { return d.Full() && d.noSpace.Load() }

// retryDelay returns after which time an error may be gone, or 0 if it is permanent.
func retryDelay(err error) time.Duration {
	if e := errdefs.As(err); e != nil {
		return e.RetryAfter
	}
	return 0
}

// dispatchWindow dispatches one window of the log with the lock held, and reports whether more is left before to.
func (d *Dispatcher) dispatchWindow(to int64) (more bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.ready(); err != nil {
		return false, err
	}
	need, err := d.step(to)
	if err == nil && (need > to || d.gathered >= maxGathered) {
		err = d.commit()
	}
	if err != nil {
		d.pos, d.gathered = d.committed, 0
		return false, err
	}
	if need <= to {
		return true, nil
	}
	if complete := to >= d.endAtStart; !d.settled || complete && !d.complete {
		if err := d.queues.Settle(complete); err != nil {
			return false, fmt.Errorf("settle queues: %w", err)
		}
		d.settled, d.complete = true, complete
	}
	d.examined.Load().Advance(to)
	return false, nil
}

func (d *Dispatcher) commit() error {
	if d.pos == d.committed && d.gathered == 0 {
		return nil
	}
	if err := d.queues.Commit(d.pos, d.storeTime); err != nil {
		return fmt.Errorf("commit units: %w", err)
	}
	add(d.metrics.messages, int64(d.gathered))
	d.committed, d.gathered = d.pos, 0
	d.Dispatched().Advance(d.committed)
	return nil
}

// begin finds out where to start.
func (d *Dispatcher) begin() error {
	first, end := d.log.FirstOffset(), d.log.Written().Load()
	from, err := d.queues.Resume(first, end)
	if err != nil {
		return fmt.Errorf("resume queues: %w", err)
	}
	if from > first && from < end {
		ok, err := d.recordAt(from)
		if err != nil {
			return err
		}
		if !ok {
			d.o.Log.Warn("no record begins where the queues end, the log is read from its first offset",
				slog.Int64("offset", from), slog.Int64("first", first))
			from = first
		}
	}
	d.begun, d.pos, d.committed, d.endAtStart = true, from, from, end
	d.Dispatched().Advance(from)
	return nil
}

// Finish dispatches all that the log holds, readable or not, as the next program that opens the folder may expect it. Run has returned, and
// there are no more appends. The result is the log offset from which on messages lack their units; the log's end when none does.
// The indexes follow the queues, and are flushed.
func (d *Dispatcher) Finish(ctx context.Context) (int64, error) {
	defer func() {
		for _, f := range d.feeds {
			f.finish(ctx)
		}
	}()
	end := d.log.Written().Load()
	if err := d.CatchUp(ctx, end); err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if !d.begun {
			return d.log.FirstOffset(), err
		}
		return d.committed, err
	}
	return end, nil
}

// Ready completes a truncation of the queues that has failed, be it after one of the log or when the queues were opened. Until it returns nil,
// no records of another node may be appended, as the queues would take them for the old ones.
func (d *Dispatcher) Ready() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ready()
}

func (d *Dispatcher) ready() error {
	if err := d.retryTruncate(); err != nil || d.begun {
		return err
	}
	return d.begin()
}

// truncateQueues lets the queues follow a truncation of the log; after an error it is tried again later.
func (d *Dispatcher) truncateQueues(follow func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pendingTruncate = follow
	err := d.retryTruncate()
	if err != nil {
		d.interrupt() // Run tries again
	}
	return err
}

func (d *Dispatcher) retryTruncate() error {
	if d.pendingTruncate == nil {
		return nil
	}
	if err := d.pendingTruncate(); err != nil {
		return err
	}
	d.pendingTruncate = nil
	return nil
}

// Truncated truncates the queues. It is called after the log was truncated at the log offset to, and before the next append. On return the
// truncation is durable; after an error Ready completes it.
func (d *Dispatcher) Truncated(to int64) error {
	return d.truncateQueues(func() error {
		to, err := d.boundary(min(to, d.log.Written().Load())) // less: the log was truncated once more since
		if err != nil {
			return err
		}
		if err := d.queues.Truncate(to); err != nil {
			return fmt.Errorf("truncate queues at %d: %w", to, err)
		}
		if d.begun {
			d.moveTo(min(d.committed, to, max(d.queues.Dispatched(), d.log.FirstOffset())))
			d.endAtStart = min(d.endAtStart, to)
		}
		d.truncateIndexes(to)
		return nil
	})
}

// RecordStart returns the last log offset at or below offset at which a record begins or the last one ends.
func (d *Dispatcher) RecordStart(offset int64) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.boundary(offset)
}

// Reset removes all queues after the log was emptied; the next record will be at the log offset start. After an error Ready does it.
func (d *Dispatcher) Reset(start int64) error {
	return d.truncateQueues(func() error {
		if err := d.queues.Reset(start); err != nil {
			return fmt.Errorf("remove queues: %w", err)
		}
		if _, err := d.queues.Resume(start, start); err != nil {
			return fmt.Errorf("resume queues: %w", err)
		}
		d.begun, d.endAtStart = true, start
		d.moveTo(start)
		d.truncateIndexes(0)
		return nil
	})
}

// moveTo goes on from another offset. d.mu is held.
func (d *Dispatcher) moveTo(pos int64) {
	d.pos, d.committed, d.gathered, d.storeTime = pos, pos, 0, 0
	d.bad, d.reported = badSpot{at: none}, none
	d.markMu.Lock()
	old := d.mark
	if old.Load() != pos {
		d.mark = watermark.New(pos)
	} else {
		old = nil
	}
	d.markMu.Unlock()
	if old != nil {
		old.Close(watermark.ErrTruncated)
	}
	d.examined.Swap(watermark.New(pos)).Close(watermark.ErrTruncated)
	d.interrupt()
}
