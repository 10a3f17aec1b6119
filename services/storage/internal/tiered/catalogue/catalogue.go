package catalogue

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// indexWaitTimeout is how long retention waits for the catalogue, before it tries again in its next round.
const indexWaitTimeout = time.Second

// Node is the storage. First, EpochID and QueueFirst are called for every read.
type Node interface {
	// First returns the first offset of the log.
	First() int64
	// FileSize returns the size of its files.
	FileSize() int64
	// History returns the epochs of the log, and EpochID the id of the last one.
	History() epochs.History
	EpochID() uint64
	// QueueFirst returns the queue offset of the first message that a queue has, or will get, from a log offset on.
	QueueFirst(topic string, queueID int32, offset int64) (int64, error)
}

// SourceArchive is an archive that has a range of the node's log. The range begins and ends with a file.
type SourceArchive struct {
	archive.Range
	LogIdentity remote.Log
	Archive     *remote.Archive
	// History is nil for the group's own archive, whose range has no end.
	History epochs.History
	// UnrecordedGaps has ranges that count as gaps, although the archive records none.
	UnrecordedGaps []archive.Range
}

// Options of a Catalogue.
type Options struct {
	// PageFolder is where the pages are. Everything else in it is removed.
	FS         vfs.FS
	PageFolder string
	// URL is the address of the archive. Pages that were made for another one are dropped.
	URL string
	// FormerURL is the address at which the node has last found its archive, or is empty.
	FormerURL string
	Node      Node
	// Sources returns the archives of a log, oldest first. It returns [ErrBehind] while no master has begun its archive.
	Sources func(ctx context.Context, logID uint64) ([]SourceArchive, error)
	// ArchivedRange returns the range that the node remembers its own archive to have had.
	ArchivedRange func() archive.Range
	// ExpiryHourLength is how long an hour of expiry lasts, as for the archiver. 0 is a real one.
	ExpiryHourLength time.Duration
	Log              *slog.Logger
	Meter            metric.Meter
}

// Catalogue reads a node's archived records. All methods may be called concurrently, also before Run.
type Catalogue struct {
	opts     Options
	pageSize int
	view     atomic.Pointer[view] // nil until it is loaded
	// objectCache has pages, indexes and record maps, and queueCache has what they say about one queue. pendingReads
	// caches nothing: it runs the reads that wait for the other caches.
	blockCache, objectCache, queueCache, pendingReads cache

	// wakeIndexer has the indexer look for work. wakeUrgently also ends its long pause while the archive is behind.
	wakeIndexer, wakeUrgently syncx.Wakeup
	removalTarget             atomic.Pointer[removalTarget]
	needsReload               atomic.Bool // a page could not be read
	needsFullSweep            atomic.Bool // all pages are to be compared with the bucket
	missingReportRequests     chan chan missingRangesReport
	fetchedBytes              atomic.Int64

	mu                     sync.Mutex // guards the following, and is never held during a request
	changed                syncx.Broadcast
	segmentsMissingObjects map[archive.Range]bool     // the segments in which a read has missed an object
	damagedPacks           map[archive.Name]blockRef  // a block of each pack in which a read has met damage
	readStreaks            [2]map[blockEnd]readStreak // two generations, the newer one first
	failures               [tasks]failure
	failureLoggedAt        map[string]time.Time
}

// removalTarget is the offset up to which retention waits for the catalogue. A later epoch may have a shorter log.
type removalTarget struct {
	offset  int64
	epochID uint64
}

// New makes a Catalogue. It touches neither the disk nor the bucket.
func New(o Options) (*Catalogue, error) {
	o.Log = o.Log.With("component", "catalogue")
	c := &Catalogue{
		opts: o, pageSize: pageSize,
		blockCache:  cache{maxBytes: 64 << 20, maxFetches: 128, leaseDuration: 5 * time.Second},
		objectCache: cache{maxBytes: 32 << 20, maxFetches: 64}, queueCache: cache{maxBytes: 32 << 20, maxFetches: 1024},
		pendingReads: cache{maxFetches: 4096}, missingReportRequests: make(chan chan missingRangesReport),
		wakeIndexer: syncx.NewWakeup(), wakeUrgently: syncx.NewWakeup(),
		segmentsMissingObjects: map[archive.Range]bool{}, readStreaks: [2]map[blockEnd]readStreak{{}, {}},
		failureLoggedAt: map[string]time.Time{},
		damagedPacks:    map[archive.Name]blockRef{},
	}
	set := instrument.New(o.Meter)
	set.Total("storage.archive.read", "By", "Bytes of messages that were fetched from the archive.", c.fetchedBytes.Load)
	set.Gauge("storage.archive.cache", "By", "Memory for what is read from the archive.",
		func() int64 { return c.blockCache.size() + c.objectCache.size() + c.queueCache.size() })
	return c, set.Err()
}

// Run keeps the catalogue up to date, and runs the fetches, until ctx ends. It returns nil.
func (c *Catalogue) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for _, cache := range []*cache{&c.blockCache, &c.objectCache, &c.queueCache, &c.pendingReads} {
		cache.setGoroutineStarter(func(f func(context.Context)) { running.Go(func() { f(ctx) }) })
		defer cache.setGoroutineStarter(nil)
	}
	(&indexer{Catalogue: c, unsweptFromOffset: archive.End}).run(ctx)
	return nil
}

// Changed implements store.Archive.
func (c *Catalogue) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed.Next()
}

func (c *Catalogue) publishView(v *view) {
	c.view.Store(v)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed.Fire()
}

// emptyView is the view of a log that has lost no file.
var emptyView = &view{}

// viewIfIndexedTo returns the view if it knows the node's history up to an offset. Otherwise it wakes the indexer.
func (c *Catalogue) viewIfIndexedTo(offset int64) *view {
	if offset == 0 {
		return emptyView
	}
	if v := c.view.Load(); v != nil && v.indexedEnd() >= offset && c.matchesHistory(v) {
		return v
	}
	c.wakeIndexer.Send()
	return nil
}

// viewIfReadableTo is viewIfIndexedTo for a view that also knows from which archives its records are to be fetched.
func (c *Catalogue) viewIfReadableTo(offset int64) *view {
	if v := c.viewIfIndexedTo(offset); v == emptyView || v != nil && v.sources != nil {
		return v
	}
	return nil
}

// matchesHistory reports whether the pages belong to the node's epoch history. Only a new epoch changes the answer.
func (c *Catalogue) matchesHistory(v *view) bool {
	if id := c.opts.Node.EpochID(); len(v.pages) == 0 || id != 0 && id == v.verifiedEpochID.Load() {
		return true
	}
	h := c.opts.Node.History()
	if historyFingerprint(c.opts.URL, h, v.indexedEnd()) != v.pages[len(v.pages)-1].historyHash {
		return false
	}
	v.verifiedEpochID.Store(h.Last().ID)
	return true
}

// AwaitIndexed returns how far retention may remove files, given that the archive has them up to an offset. It waits a
// moment for the catalogue to get there, so that the messages of a file can be read as soon as the file is gone.
func (c *Catalogue) AwaitIndexed(offset int64) int64 {
	first := c.opts.Node.First()
	if offset <= first {
		return offset
	}
	w := removalTarget{offset, c.opts.Node.EpochID()}
	if before := c.removalTarget.Swap(&w); before == nil || *before != w {
		c.wakeUrgently.Send()
	}
	timeout := time.NewTimer(indexWaitTimeout)
	defer timeout.Stop()
	for changed := c.Changed(); c.viewIfReadableTo(offset) == nil; changed = c.Changed() {
		select {
		case <-changed:
		case <-timeout.C:
			// A busy log asks for more in each round, so a slow catalogue might never get there in time.
			if v := c.view.Load(); v != nil && v.sources != nil && c.matchesHistory(v) {
				return min(max(first, v.indexedEnd()-v.indexedEnd()%c.opts.Node.FileSize()), offset)
			}
			return first
		}
	}
	return offset
}

// extentOf returns the archived part of a queue, given the first offset of the local log.
func (c *Catalogue) extentOf(v *view, q queueKey, first int64) (e queueExtent, ok bool, err error) {
	if e = v.extent(q); !e.hasUnexpired {
		return e, false, nil
	}
	// The queue may have restarted at offset 0, in the local log or in a gap. Its archived part does not count then.
	local, err := c.opts.Node.QueueFirst(q.topic, q.id, first)
	return e, e.minQueueOffset < local && (e.endQueueOffset <= local || e.lastRunLogOffset >= first), err
}

// First implements store.Archive.
func (c *Catalogue) First(topic string, queueID int32) (int64, bool) {
	first := c.opts.Node.First()
	v := c.viewIfIndexedTo(first)
	if v == nil {
		return store.NotArchived, false
	}
	e, ok, err := c.extentOf(v, queueKey{topic, queueID}, first)
	if !ok {
		e = queueExtent{minQueueOffset: store.NotArchived, firstRunLogOffset: first}
	}
	if err != nil || e.minQueueOffset > 0 && v.checkNoUnreadIndex(archive.Range{To: e.firstRunLogOffset}) != nil {
		return store.NotArchived, false
	}
	return e.minQueueOffset, true
}
