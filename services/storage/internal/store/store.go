package store

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// Log is the commitlog. Append is durable only when Flushed passes the result's Next; View's bytes belong to the log
// until release is called.
type Log interface {
	Append(b *commitlog.Batch) (commitlog.Appended, error)
	AppendGroup(batches []*commitlog.Batch) (n int, err error)
	FileSize() int64
	View(offset int64, limit int) (b []byte, release func(), err error)
	// Cached reports whether a View of the n bytes from offset on needs no disk. Fetch reads the spans from the disk.
	Cached(offset int64, n int) bool
	Fetch(ctx context.Context, spans []commitlog.Span) error
	// CopyCached copies bytes that are Cached, and returns false where View would wait or fail.
	CopyCached(to []byte, offset int64) bool
	// Cold reports whether readers have lately needed the disk near an offset.
	Cold(offset int64) bool
	// AwaitColdSlot holds a reader of old messages back for a moment, so that sends find a free processor.
	AwaitColdSlot(ctx context.Context, offset int64) (*commitlog.ColdSlot, error)
	// Unreadable returns an error when the disk could not read some of the n bytes from offset on for a View.
	Unreadable(offset int64, n int) error
	FirstOffset() int64
	End() int64
	// FlushLimit is the offset up to which the log may grow for its disk. It changes only when Flushed moves.
	FlushLimit() int64
	// UnflushedTime estimates how long the disk needs for the bytes that are not flushed.
	UnflushedTime() time.Duration
	Flushed() *watermark.Mark
	Readable() *watermark.Mark
}

// Replicas is what replication knows of the slaves.
type Replicas interface {
	// Acked is the offset that k slaves have confirmed; closed when the epoch ends.
	Acked(k int) *watermark.Mark
	// InSync counts the slaves that are worth waiting for.
	InSync() int
	// CountAt counts the slaves that have confirmed offset, and those among them that confirm after a flush.
	CountAt(offset int64) (acked, flushed int)
}

// Queues are the consume queues.
type Queues interface {
	Lookup(topic string, queueID int32) *queue.Queue
	List() []*queue.Queue
	From(topic string, id int32) iter.Seq[*queue.Queue]
	Watch() *queue.Watcher
	TopicSizes(ctx context.Context, prefix string) []TopicSize
	// Lite returns the queues of lite topics. Of the other methods, only Lookup has them.
	Lite() *lite.Table
	// Batched reports whether the topic's messages are packed in batches, which have no queues here.
	Batched(topic string) bool
}

// Topics knows which topics there are, how many queues each has, and who may do what with it. Errors are typed.
type Topics interface {
	// WriteQueues is how many queues of the topic take puts, from 0 on. For a topic that is to be created first it waits.
	WriteQueues(ctx context.Context, topic string) (int, error)
	// QueueForOldRoute returns the queue for a put that follows the topic's old route; false: that route does not hold.
	QueueForOldRoute(topic string, queueID int32) (int32, bool)
	// ReadQueues returns how many queues of a topic are read; 0 if that is not known.
	ReadQueues(topic string) int32
	// ReadableQueue returns queueID, or another queue if that one is not read.
	ReadableQueue(topic string, queueID int32) int32
	// TopicCreatorIfMissing returns a function that creates a missing topic ahead of its put, or else nil.
	TopicCreatorIfMissing(topic string) func(context.Context)
	// CheckRead returns nil when the queue may be read.
	CheckRead(topic string, queueID int32) error
}

// WriteGate says whether this node takes puts. Between a BeginAppend that returned nil and its EndAppend that stays
// true: the end of an epoch waits. The error of BeginAppend names the reason, the remedy and, where known, the master.
type WriteGate interface {
	CheckWritable() error
	BeginAppend() error
	EndAppend()
}

// Options of a Store; zero values get the defaults that are named.
type Options struct {
	// LightQueues says that a message enters the light queues that it names.
	LightQueues bool
	// IgnoresCase says that the disk takes two names that differ only in case for one.
	IgnoresCase bool
	// MaxLiteTopics bounds the lite topics of all topics together (DefaultMaxLiteTopics).
	MaxLiteTopics int
	// SlaveReads says when answers name slaves.
	SlaveReads SlaveReads
	// Waiting has the limits of delayed messages.
	Waiting waiting.Rules
	// Dedup finds the first copy of a message; nil: every put is stored.
	Dedup *dedup.Filter
	// Withdrawn reports whether a timed or half message was recalled or rolled back. It is needed with Dedup.
	Withdrawn func(ctx context.Context, e waiting.Entry) (bool, error)
	// Deleted reports whether a topic is deleted, so that its metrics end. It may be nil.
	Deleted func(topic string) (deleted, known bool)
	// Inspector examines the places at which reads fail. It may be nil.
	Inspector Inspector
	// Keys is the key index; nil: there is none.
	Keys       Keys
	StoreHost  netip.AddrPort // stored in each record and in offset message ids
	SyncMaster bool           // PUT_OK needs Required slaves
	SyncFlush  bool           // PUT_OK needs the flush
	Required   int            // slaves that a put on a sync master waits for (default 1)
	MaxAcks    int            // largest acks of a put (default 8)
	// SlaveTimeout and FlushTimeout bound the waits of a put (5 s each).
	SlaveTimeout, FlushTimeout time.Duration
	// RefuseWithoutReplicas refuses puts while fewer than Required slaves are in sync.
	RefuseWithoutReplicas bool
	// NeedsWitness says that this node and its only slave have no witness, which a put's error then recommends.
	NeedsWitness bool
	// ExpectsSlaves reports whether a put should wait for slaves that are not in sync yet. It may be nil.
	ExpectsSlaves func() bool
	// Confirming confirms the puts that name no acks; nil: the store's Replicas.
	Confirming    Replicas
	AppendPropCRC bool // records carry __CRC32# (RocketMQ 5.2+)
	Limits        record.Limits
	Now           func() time.Time
	Log           *slog.Logger
	Meter         metric.Meter
	Tracer        trace.Tracer
	// SlavesAt names the slaves that have confirmed an offset, and the others, for a span. It may be nil.
	SlavesAt func(offset int64) (confirmed, behind []string)
}

// Errors of this package.
var (
	// ErrOffsetsUnknown: the queue offsets could not be read when this node became master.
	ErrOffsetsUnknown = errdefs.New(errdefs.Unavailable, "NO_QUEUE_OFFSETS", "this node became master without knowing its queue offsets").
				WithRemedy("see its log, then restart it")
	// ErrStopping: this node takes no more puts.
	ErrStopping = errdefs.New(errdefs.Unavailable, "STOPPING", "this node is stopping and takes no more sends").
			WithRemedy("send to the next master, or to this node when it is back")
	// ErrNotBuilt: the message asks for a service that this call does not have.
	ErrNotBuilt = errdefs.New(errdefs.Unimplemented, "NOT_BUILT", "a message cannot be made to wait in this way")
	// ErrBatchTopic refuses topics whose messages are packed in batches.
	ErrBatchTopic = errdefs.New(errdefs.Unimplemented, "BATCH_TOPIC", "the topic is of RocketMQ's type BatchCQ: its messages are kept, and neither unpacked nor taken here").
			WithField("topic").WithRemedy("use a RocketMQ broker for this topic")
	// ErrNoRecord: no record starts at the offset.
	ErrNoRecord = errdefs.New(errdefs.InvalidArgument, "NO_RECORD", "no record starts at this offset")
	// ErrDamaged: a record starts at the offset and is damaged.
	ErrDamaged = errdefs.New(errdefs.DataLoss, record.ErrCorrupt.Reason, "the record at this offset is damaged").
			WithRemedy("read it from another node; `tandemctl repair NODE --from PEER` takes its bytes, `tandemctl scrub NODE` looks for more")
	// ErrNotReadable: the offset lies outside of what readers may see.
	ErrNotReadable = errdefs.New(errdefs.OutOfRange, "NOT_READABLE", "the offset is outside of the readable log")
)

// Store carries out puts and reads. All methods may be called concurrently.
type Store struct {
	o        Options
	log      Log
	replicas Replicas
	queues   Queues
	topics   Topics
	gate     WriteGate
	archive  Archive // nil: there is none
	metrics  *metrics
	traffic  Traffic
	ids      idSource
	since    func(time.Time) time.Duration

	nextQueue atomic.Uint32 // the next queue of a message that names none

	epoch   atomic.Pointer[epoch] // is set by BeginEpoch, while the WriteGate lets no puts in
	stopped atomic.Bool

	keysCompared atomic.Pointer[time.Time] // see mayCompareKeys
	deletions    deletionIndex
}

// Stop ends the taking of puts for good; those that are in the log are still waited for.
func (s *Store) Stop() { s.stopped.Store(true) }

// SlaveTimeout is the longest wait for slaves of a put that asks for none.
func (s *Store) SlaveTimeout() time.Duration { return s.o.SlaveTimeout }

// FlushTimeout is the longest wait of a put for the flush; 0: puts do not wait for it.
func (s *Store) FlushTimeout() time.Duration {
	if !s.o.SyncFlush {
		return 0
	}
	return s.o.FlushTimeout
}

// epoch is the state of one period in which this node accepts writes.
type epoch struct {
	light sync.Mutex // held while cursors of light queues are used
	lite  liteCursors

	mu      sync.RWMutex // guards cursors
	cursors map[queueKey]*commitlog.Cursor
	// inherited are the ends of the queues that lacked messages of the log when the epoch began.
	inherited map[queueKey]int64

	spellings *spellings

	unconfirmed, unflushed *logBacklog
}

type queueKey struct {
	topic string
	id    int32
}

// New makes a Store. It takes puts after BeginEpoch.
func New(o Options, log Log, replicas Replicas, queues Queues, topics Topics, guard WriteGate) (*Store, error) {
	o.Required, o.Confirming = cmp.Or(o.Required, 1), cmp.Or(o.Confirming, replicas)
	o.MaxAcks, o.MaxLiteTopics = cmp.Or(o.MaxAcks, 8), cmp.Or(o.MaxLiteTopics, DefaultMaxLiteTopics)
	o.Inspector = cmp.Or[Inspector](o.Inspector, noInspector{})
	o.SlaveTimeout = cmp.Or(o.SlaveTimeout, 5*time.Second)
	o.FlushTimeout = cmp.Or(o.FlushTimeout, 5*time.Second)
	since := time.Since // asks one clock of the kernel's, where time.Now asks two
	if o.Now == nil {
		o.Now = time.Now
	} else {
		since = func(t time.Time) time.Duration { return o.Now().Sub(t) }
	}
	o.Limits.NoCRC = !o.AppendPropCRC
	m, err := newMetrics(o.Meter)
	if err != nil {
		return nil, err
	}
	counted := newTraffic(o.Now())
	set := instrument.New(o.Meter)
	counted.measure(set, o.Now, o.Deleted)
	set.Gauge("storage.replication.required", "{slave}", "Slaves that a put waits for while this node is master.",
		func() int64 { return instrument.OneIf(o.SyncMaster) * int64(o.Required) })
	if err := set.Err(); err != nil {
		return nil, err
	}
	return &Store{
		o: o, log: log, replicas: replicas, queues: queues, topics: topics, gate: guard, metrics: m,
		ids: newIDSource(o.StoreHost, o.Now()), since: since, traffic: counted,
	}, nil
}
