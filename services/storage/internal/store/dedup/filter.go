package dedup

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// How often the log is followed while a topic has a window, and while none has.
const followEvery, idleEvery = 100 * time.Millisecond, time.Second

// Options of a Filter.
type Options struct {
	// Windows returns the same pointer until they change.
	Windows func() *Windows
	// MaxMemory bounds the table of the windows, bytes.
	MaxMemory int64
	// DispatchedOffset returns a log offset at which a record ends, close to the end of the log.
	DispatchedOffset func() int64
	// IsInConsumeQueue reports whether a consume queue points to the record.
	IsInConsumeQueue func(*record.View) bool
	// TicketRules makes the handle for a first copy that is a delayed or half message.
	TicketRules waiting.Rules
	Now         func() time.Time // nil: the system's clock
	Log         *slog.Logger     // may be nil
	Meter       metric.Meter     // may be nil
}

// Filter recognises duplicates. Its methods may be called concurrently.
type Filter struct {
	opts         Options
	putIDs       putIDIndex
	windowIndex  windowIndex
	savedWindows *Windows // the windows in the files at the start; nil: there were none
	status       atomic.Pointer[Status]
	saveFailed   bool // the last file could not be written; only Run uses it
}

// Status describes the windows of a node.
type Status struct {
	TopicsWithWindow int
	LongestWindow    time.Duration
	Messages, Memory int64
	// WindowShortenedTo is the length to which the memory limit has shortened the longest window, or 0.
	WindowShortenedTo time.Duration
	// Backfilling says that earlier messages are still being read.
	Backfilling bool
}

// Open makes the filter of the storage in the folder root. It makes no file before a topic has a window.
func Open(fsys vfs.FS, root string, log Log, o Options) (*Filter, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler)).With("component", "dedup")
	r, seed := logReader{log, o.IsInConsumeQueue}, rand.Uint64()|1
	f := &Filter{
		opts: o,
		putIDs: putIDIndex{
			log: r, retriedPuts: newTable(retryMemory), scannedPuts: newTable(scanMemory),
			hash: func(id uint64) uint64 { return (id ^ id>>32) * seed },
		},
		windowIndex: windowIndex{
			log: r, dispatchedOffset: o.DispatchedOffset, hash: xxhash.Sum64, table: newTable(o.MaxMemory),
			files: &windowFiles{fs: fsys, dir: filepath.Join(root, filepath.FromSlash(Dir))},
		},
	}
	if saved, ok := f.windowIndex.files.newestHeader(new([]byte)); ok {
		f.savedWindows = &Windows{
			ByTopic: saved.indexedWindows, EnabledAt: o.Windows().EnabledAt, TopicTableUnknown: true,
		}
	}
	f.status.Store(&Status{})
	set := instrument.New(o.Meter)
	set.Gauge("storage.dedup.messages", "{message}", "Messages in the windows of topics.",
		func() int64 { return f.Status().Messages })
	set.Gauge("storage.dedup.memory", "By", "Memory of the windows of topics.", func() int64 { return f.Status().Memory })
	set.Gauge("storage.dedup.shortened", "s", "By how much dedupMemory shortens the longest window.", func() int64 {
		s := f.Status()
		return int64((s.LongestWindow - cmp.Or(s.WindowShortenedTo, s.LongestWindow) + time.Second - 1) / time.Second)
	})
	return f, set.Err()
}

// Close gives back the memory. Run has returned, and there are no more puts.
func (f *Filter) Close() {
	f.putIDs.mu.Lock()
	defer f.putIDs.mu.Unlock()
	f.windowIndex.mu.Lock()
	defer f.windowIndex.mu.Unlock()
	f.putIDs.retriedPuts.clear()
	f.putIDs.scannedPuts.clear()
	f.windowIndex.unload()
}

// currentWindows returns the windows in force. Until the topic table is known, those from before the start hold.
func (f *Filter) currentWindows() *Windows {
	if now := f.opts.Windows(); !now.TopicTableUnknown || f.savedWindows == nil {
		return now
	}
	return f.savedWindows
}

// WindowLength returns the window of a topic; 0: it has none.
func (f *Filter) WindowLength(topic string) time.Duration { return f.currentWindows().ByTopic[topic] }

// Status returns the state of the windows, which is up to a second old. It waits for no put.
func (f *Filter) Status() Status {
	s, windows := *f.status.Load(), f.currentWindows()
	s.TopicsWithWindow, s.LongestWindow = len(windows.ByTopic), longestWindow(windows.ByTopic)
	s.Backfilling = s.TopicsWithWindow > 0 && f.windowIndex.backfilledWindows.Load() != windows
	if s.WindowShortenedTo >= s.LongestWindow {
		s.WindowShortenedTo = 0
	}
	return s
}

// ObserveDispatched is called with each record that is dispatched.
func (f *Filter) ObserveDispatched(v *record.View) { f.putIDs.observeIfRetry(v) }

// BeginEpoch is called before a master takes puts. ObserveDispatched has seen the log up to dispatched.
func (f *Filter) BeginEpoch(dispatched int64) { f.putIDs.beginEpoch(dispatched, f.opts.Now().Unix()) }

// Truncated is called after the log was truncated at an offset, and before the next append.
func (f *Filter) Truncated(to int64) {
	w := &f.windowIndex
	w.mu.Lock()
	defer w.mu.Unlock()
	if to < w.scannedTo {
		w.unload()
	}
}

// Run follows the log until ctx ends, and then saves what the files lack.
func (f *Filter) Run(ctx context.Context) error {
	for pause := time.Duration(0); backoff.Sleep(ctx, pause); {
		switch more := f.followLog(false); {
		case more && f.windowIndex.hadRecentPut.Swap(false):
			pause = time.Millisecond // about as long as a step, so that puts have the lock half of the time
		case more:
			pause = 0
		case len(f.currentWindows().ByTopic) > 0:
			pause = followEvery
		default:
			pause = idleEvery
		}
	}
	f.followLog(true)
	return nil
}

// followLog does one step of Run, and reports whether the next one is due at once.
func (f *Filter) followLog(last bool) (more bool) {
	w, now := &f.windowIndex, f.opts.Now()
	f.putIDs.sweep(now.Unix())
	w.mu.Lock()
	w.applyWindows(f.currentWindows(), now)
	var write func() error
	if len(w.windows.ByTopic) > 0 {
		more = w.readNewRecords(f.opts.DispatchedOffset(), now)
		if more = w.readBackfill(now) || more; !more {
			w.table.sweepNextShard(now.Unix())
		}
		write = w.prepareSave(now.Unix(), last)
	}
	f.status.Store(new(w.status(now)))
	w.mu.Unlock()
	if write != nil {
		err := write()
		if err != nil && !f.saveFailed {
			f.opts.Log.Warn("the windows cannot be saved; the next start reads them from the log", slog.Any("error", err))
		}
		f.saveFailed = err != nil
	}
	return more
}
