package queue

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// Defaults of Options.
const (
	DefaultOpenFiles     = 512
	DefaultFlushInterval = 10 * time.Second
)

const (
	// chunkSize is how much of one queue is kept in memory before it goes to disk, bytes.
	chunkSize = 200 * UnitSize
	// maxHeld bounds the queues that have a chunk after a Commit.
	maxHeld = 4096
	// maxFill bounds the blank units that close a gap, unless the log had room for more messages in between.
	maxFill = 1 << 20
	// minRecord is the length of the shortest record, bytes.
	minRecord = 91
)

// None is what Gather returns when there is nothing to read again.
const None int64 = -1

// Checkpoint takes the store time of the last message whose units are durable; it is called by Flush.
type Checkpoint interface {
	SetLogics(ms int64)
}

// Options are the settings of a Set; zero values get the defaults that are named.
type Options struct {
	// FileSize is the length of every queue file, bytes, a multiple of UnitSize. 0: the length of the files that exist,
	// else DefaultFileSize.
	FileSize int64
	// OpenFiles bounds the queue files that are kept open (DefaultOpenFiles).
	OpenFiles int
	// FlushInterval is the pause between two flushes of Run (DefaultFlushInterval).
	FlushInterval time.Duration
	// MaxUnwritten is the further memory that units may take while the disk is full, bytes.
	MaxUnwritten int
	// Clean says that the store was closed in order: of each queue only the last unit is looked at by Open.
	Clean bool
	// Light says that puts enter light queues, so that these have to be complete even if the folder shows none.
	Light bool
	// FromRocketMQ says that RocketMQ has used the folder last. It has then built the units that Tandem had left to it,
	// and after a clean stop its other kinds of queues hold all of the log. When the log is empty it is in another folder,
	// and the queues are not truncated.
	FromRocketMQ bool
	// Deleted reports whether a topic is deleted, and whether that is known; see Tidy. It may take long, and may
	// be nil.
	Deleted    func(topic string) (deleted, known bool)
	Checkpoint Checkpoint   // may be nil
	Log        *slog.Logger // may be nil
	Meter      metric.Meter // may be nil
}

func (o *Options) setDefaults() {
	o.OpenFiles = cmp.Or(max(o.OpenFiles, 0), DefaultOpenFiles)
	o.FlushInterval = cmp.Or(max(o.FlushInterval, 0), DefaultFlushInterval)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "consumequeue")
}

// Set is all queues of a store. Readers may call Lookup and List at any time; the methods that write exclude each other.
type Set struct {
	fsys     vfs.FS
	root     string
	dir      string
	fileSize int64
	o        Options
	pool     *queuefile.Pool
	metrics  *metrics
	light    bool      // light queues are built from the first offset of the log on
	scratch  sync.Pool // *[loadUnits * UnitSize]byte
	spare    sync.Pool // *[chunkSize]byte

	lite       *lite.Table           // the queues of lite topics, which are in no other field
	packedFile *queuefile.PackedFile // belongs to Tidy
	tidyFailed bool                  // the last Tidy has failed

	flushing   sync.Mutex // held by Flush, Truncate, Settle and Close, also across fsync; guards the next two
	saved      int64      // dispatched of the summary on disk
	savedSizes uint64     // digest of the sizes on disk

	writing         sync.Mutex // guards what follows and the writer's side of every queue
	err             error      // not nil: closed or failed
	first           int64      // the log's first offset
	resume          int64      // where Open wants the log read from, None: its first offset
	logEnd          int64      // where the log ended at Resume, or was truncated since
	dispatched      int64      // all messages below are in the queues; None: not known yet
	lastStoreTime   int64      // store time of the last message, ms
	builtByRocketMQ int64      // below this log offset RocketMQ has built the queues that only it builds
	firstUnbuilt    int64      // see FirstUnbuilt
	gathered        []*Queue
	buffered        []*Queue // the queues that have units in memory
	dirty           []*Queue
	unwritten       int // by how many bytes chunks have grown for want of space

	lacksSpace atomic.Bool

	starts       *summary.Summary // the queues at the first offset of the log, as saved; nil: not saved. Guarded by writing
	settled      bool             // Settle has run. Guarded by writing
	dropPending  bool             // Flush has to finish a DropBefore. Guarded by writing
	recreatedEnd int64            // A crash rebuilds all queues until a summary reaches this log offset. Guarded by writing

	batched      atomic.Pointer[map[string]bool] // topics of type BatchCQ; nil: none
	foreignCount atomic.Int64                    // queues that another program has made

	corrected atomic.Int64 // first offset of the log for which the Min of every queue holds

	mu     sync.RWMutex // guards the following; topics is changed with writing held too
	topics map[string]map[int32]*Queue
	sorted []*Queue // see all
	added  []*Queue // the queues that are not in sorted yet

	watching sync.Mutex // guards watchers
	watchers []*Watcher
}

// FileSize returns the length of every queue file, bytes.
func (s *Set) FileSize() int64 { return s.fileSize }

// Lookup returns a queue, nil when there is none, or when the log has not been read far enough yet to say so.
func (s *Set) Lookup(topic string, queueID int32) *Queue {
	if lite.IsQueueName(topic) {
		return s.lookupLite(topic, queueID)
	}
	s.mu.RLock()
	q := s.topics[topic][queueID]
	s.mu.RUnlock()
	if q == nil || !q.visible() {
		return nil
	}
	return q
}

func (q *Queue) visible() bool {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.known
}

// Dispatched returns the log offset below which all messages are in the queues, as of the last Commit or the summary;
// None without either.
func (s *Set) Dispatched() int64 {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.dispatched
}

// Append is Gather and Commit for one unit. A repeat is nil and does nothing; a gap is ErrQueueGap.
func (s *Set) Append(topic []byte, queueID int32, queueOffset int64, u Unit) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	q, err := s.writable(topic, queueID, queueOffset)
	if err != nil {
		return err
	}
	if q.known && queueOffset > q.next && q.lastEnd > s.first {
		return ErrQueueGap.With("topic", q.topic).With("queue", q.id).With("want", q.next).With("got", queueOffset)
	}
	if _, err := s.gather(q, queueOffset, u); err != nil {
		return err
	}
	return s.commit()
}

// Gather takes the unit of the message at a log offset. It counts after the next Commit. The result is None, or, when
// units before this one are missing, the log offset from which the log must be read again: then nothing was taken.
// ErrNotQueued: no queue can hold it. After any other error everything gathered since the last Commit is forgotten, and
// the log must be read again from there. Gather keeps no reference to topic and allocates nothing for a queue that exists.
// A unit with queue offset 0 after other messages of its queue empties the queue at once, not at the next Commit.
func (s *Set) Gather(topic []byte, queueID int32, queueOffset, offset int64, size int32, tagsCode int64) (int64, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	q, err := s.writable(topic, queueID, queueOffset)
	if err != nil {
		return None, err
	}
	return s.gather(q, queueOffset, Unit{LogOffset: offset, Size: size, TagsCode: tagsCode})
}

func (s *Set) gather(q *Queue, at int64, u Unit) (int64, error) {
	back, err := s.take(q, at, u)
	if err != nil && !errors.Is(err, ErrNotQueued) {
		s.discard()
	}
	return back, err
}

func (s *Set) take(q *Queue, at int64, u Unit) (int64, error) {
	// A light queue that the summary does not list keeps its units: the log before the summary is not read again.
	if !q.known && IsLight(q.topic) && q.files.HasFiles() && at > 0 && s.resume > s.first {
		if err := q.classify(); err != nil {
			return None, err
		}
	}
	if u.LogOffset < q.recreated { // the log is read again, and this is a message of the deleted topic
		return None, nil
	}
	if at == 0 && q.beginsAgain(u) {
		if err := s.recreate(q, u.LogOffset); err != nil {
			return None, err
		}
	}
	switch {
	case !q.known, q.lastEnd <= s.first && (at != q.next || !q.files.HasFileAt(at*UnitSize)): // its first message in the log
		if err := q.begin(at); err != nil {
			return None, err
		}
	case at < q.next:
		return None, nil
	case at > q.next:
		if back, err := s.closeGap(q, at, u); back != None || err != nil {
			return back, err
		}
	}
	return None, q.put(u)
}

// closeGap handles a gap before u: the first time the log is read again, the second time blank units fill it.
func (s *Set) closeGap(q *Queue, at int64, u Unit) (int64, error) {
	if q.gapSearchedAt != q.next {
		q.gapSearchedAt = q.next
		return max(q.lastEnd, s.first), nil
	}
	missing := at - q.next
	if room := (u.LogOffset - q.lastEnd) / minRecord; missing > max(room, maxFill) {
		return None, ErrNotQueued.WithField("queueOffset").With("topic", q.topic).With("queue", q.id).
			With("want", q.next).With("got", at).WithMsg("the queue offset is too far beyond the queue's end")
	}
	s.o.Log.Warn("messages missing in the log, blank units fill their places",
		slog.String("topic", q.topic), slog.Int("queue", int(q.id)), slog.Int64("queue_offset", q.next),
		slog.Int64("count", missing), slog.Int64("log_from", q.lastEnd), slog.Int64("log_to", u.LogOffset))
	s.metrics.blanks(missing)
	for q.next < at {
		if err := q.put(queuefile.BlankUnit()); err != nil {
			return None, err
		}
	}
	return None, nil
}

// writable returns the queue to write to, a new one where need be.
func (s *Set) writable(topic []byte, id int32, at int64) (*Queue, error) {
	if s.err != nil {
		return nil, s.err
	}
	q := s.topics[string(topic)][id]
	if q == nil {
		if err := checkTopicName(topic); err != nil {
			return nil, err
		}
		if lite.IsQueueName(topic) {
			return nil, ErrNotQueued.WithField("topic").With("got", string(topic)).
				WithMsg("the queue of a lite topic takes only messages of other topics")
		}
		if s.Batched(string(topic)) {
			return nil, ErrNotQueued.WithField("topic").With("got", string(topic)).WithMsg("the topic is of type BatchCQ, and this is no batch")
		}
	}
	switch {
	case id < 0:
		return nil, ErrNotQueued.WithField("queueId").With("got", id)
	case at < 0 || at > math.MaxInt64/UnitSize-s.fileSize:
		return nil, ErrNotQueued.WithField("queueOffset").With("got", at)
	case q == nil:
		q = s.add(string(topic), id)
	}
	return q, nil
}

// checkTopicName refuses a topic that cannot be a folder's name.
func checkTopicName(topic []byte) error {
	ok := len(topic) > 0 && len(topic) <= maxTopic && string(topic) != "." && string(topic) != ".."
	for _, c := range topic {
		ok = ok && c >= 0x20 && c != 0x7f && c != '/'
	}
	if !ok {
		return ErrNotQueued.WithField("topic").With("got", strconv.Quote(string(topic[:min(len(topic), maxTopic)])))
	}
	return nil
}

// add makes an entry for a queue of which nothing is known.
func (s *Set) add(topic string, id int32) *Queue {
	dir := filepath.Join(s.dir, topic, strconv.Itoa(int(id)))
	q := &Queue{
		set: s, topic: topic, id: id, gapSearchedAt: None, front: None, deletedAt: None, grown: watermark.New(0),
		files: queuefile.NewFileList(s.pool, dir, s.fileSize),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := s.topics[topic]
	if ids == nil {
		ids = map[int32]*Queue{}
		s.topics[topic] = ids
	}
	ids[id], s.added = q, append(s.added, q)
	return q
}

// Commit makes the gathered units visible. dispatched is the log offset up to which all messages were gathered, storeTime
// the store time of the last one, ms. On an error nothing is visible, everything gathered since the last Commit is
// forgotten and may be gathered again; vfs.ErrNoSpace may pass, others will not. It allocates nothing.
func (s *Set) Commit(dispatched, storeTime int64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.err != nil {
		return s.err
	}
	if err := s.lite.MakeRoom(); err != nil {
		if s.discard(); errors.Is(err, ErrSync) {
			return s.fail(err)
		}
		return err
	}
	if err := s.commit(); err != nil {
		return err
	}
	s.lite.Commit(dispatched) // second, so that the record of an expiry is visible before its effect
	s.dispatched, s.lastStoreTime = dispatched, storeTime
	return nil
}

func (s *Set) commit() error {
	if len(s.buffered) > maxHeld {
		if err := s.spill(); err != nil &&
			(!s.observeFullDisk(err) || (len(s.buffered)-maxHeld)*chunkSize > s.o.MaxUnwritten) {
			s.discard()
			return err
		}
	}
	var units int64
	for _, q := range s.gathered {
		units += q.next - q.max
		q.publish()
	}
	if len(s.gathered) > 0 {
		s.notifyWatchers(s.gathered...)
	}
	s.gathered = s.gathered[:0]
	s.metrics.units(units)
	return nil
}

func (s *Set) discard() {
	s.lite.Discard()
	for _, q := range s.gathered {
		q.discard()
	}
	s.gathered = s.gathered[:0]
}

// spill writes all chunks to disk. After an error the rest of them is as it was.
func (s *Set) spill() error {
	for n := len(s.buffered); n > 0 && s.err == nil; n = len(s.buffered) {
		q := s.buffered[n-1]
		if err := q.spill(); err != nil {
			return fmt.Errorf("write queue %s/%d: %w", q.topic, q.id, err)
		}
		s.spare.Put((*[chunkSize]byte)(q.chunk[:chunkSize]))
		q.chunk, s.buffered[n-1] = nil, nil
		s.buffered = s.buffered[:n-1]
	}
	s.unwritten = 0
	return s.err
}

func (s *Set) takeChunk() []byte {
	c, ok := s.spare.Get().(*[chunkSize]byte)
	if !ok {
		c = new([chunkSize]byte)
	}
	return c[:0]
}
