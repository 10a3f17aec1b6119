package storageclient

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/statusdelta"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
)

// ErrBeyondEnd refuses an offset after the queue's next one.
var ErrBeyondEnd = errdefs.New(errdefs.OutOfRange, "OFFSET_BEYOND_END", "the offset is beyond the end of the queue").
	WithField("offset").WithRemedy("commit at most the queue's next offset, `end`")

// ErrNoQueue is the storage's answer about a queue that has never had a message.
var ErrNoQueue = errdefs.New(errdefs.NotFound, "NO_QUEUE", "there is no such queue")

// ErrArchiveUnavailable says that an answer depends on an archive that the storage cannot read now.
var ErrArchiveUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE",
	"the storage does not know yet where the queue begins in the archive").
	WithRemedy("try again; `tandemctl status` says whether the archive fails")

// Bounds are the first and the next offset of a queue. Only what lies below Min is gone.
type Bounds struct {
	Min, Max int64
	// ArchivedCount counts the offsets from Min on that are only in the archive.
	ArchivedCount int64
	// MinUnknown says that Min is 0 because the storage does not know yet where the archive begins.
	MinUnknown bool
	// ArchivedAfterMax counts the archived offsets after Max. It is set in a list below a log offset that only the
	// archive has.
	ArchivedAfterMax int64
	// DeletedBelow is where the messages from before the topic's last deletion end, by the storage's log.
	DeletedBelow int64
}

func (b Bounds) isMaxUnknown() bool { return b.MinUnknown && b.ArchivedAfterMax > 0 }

// IsUnknownStart reports whether a first offset may be too low, because the archive's beginning is not known yet.
func (b Bounds) IsUnknownStart(first int64) bool { return b.MinUnknown && first < b.LocalMin() }

// LocalMin returns the first offset in the storage's log.
func (b Bounds) LocalMin() int64 { return b.Min + b.ArchivedCount }

// BoundsByTopic are the bounds of queues, by topic, then by queue.
type BoundsByTopic map[string]map[int32]Bounds

// Max returns the next offset of a queue, 0 where the storage has no such queue.
func (e BoundsByTopic) Max(topic string, queue int32) int64 { return e[topic][queue].Max }

// KnownMax is Max, and fails with ErrArchiveUnavailable while the storage cannot say it.
func (e BoundsByTopic) KnownMax(topic string, queue int32) (int64, error) {
	if e[topic][queue].isMaxUnknown() {
		return 0, ErrArchiveUnavailable
	}
	return e.Max(topic, queue), nil
}

// HasUnknownMax reports whether KnownMax fails for any queue.
func (e BoundsByTopic) HasUnknownMax() bool {
	for _, queues := range e {
		for _, b := range queues {
			if b.isMaxUnknown() {
				return true
			}
		}
	}
	return false
}

// Client asks a storage for its queues and keeps their ends. Safe for concurrent use.
type Client struct {
	// FindInProcess returns the storage while it runs in this process, else nil. It may be set before the first call.
	FindInProcess func() inprocess.QueueReader

	messageClient  storagev1.MessageServiceClient
	adminClient    storagev1.StorageAdminServiceClient
	deliveryClient storagev1.DeliveryServiceClient

	mu                    sync.Mutex
	cacheGeneration       int64 // It grows with ClearCache, so that earlier answers are not cached.
	cachedBounds          BoundsByTopic
	boundsFetchedAt       map[string]time.Time // when the ends of each topic came
	pendingLookups        map[string]*boundsLookup
	cachedEndsAtLogOffset map[endsAtLogOffsetKey]BoundsByTopic // the last answer of EndsAtLogOffset, if it is long
}

// endsAtLogOffsetKey has the offset of the log that EndsAtLogOffset was asked for, and the one up to which its answer
// is complete.
type endsAtLogOffsetKey struct{ logOffset, completeUpTo int64 }

// boundsLookup is one call for the ends of a topic's queues, which concurrent callers share.
type boundsLookup struct {
	done          chan struct{}
	boundsByQueue map[int32]Bounds
	err           error
}

// New returns a Client that calls the storage over conn.
func New(conn grpc.ClientConnInterface) *Client {
	return &Client{
		messageClient:  storagev1.NewMessageServiceClient(conn),
		adminClient:    statusdelta.NewClient(conn),
		deliveryClient: storagev1.NewDeliveryServiceClient(conn),
		cachedBounds:   BoundsByTopic{}, boundsFetchedAt: map[string]time.Time{},
		pendingLookups: map[string]*boundsLookup{},
	}
}

// ClearCache empties the cache, as the log may have been truncated.
func (q *Client) ClearCache() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cacheGeneration++
	clear(q.cachedBounds)
	clear(q.boundsFetchedAt)
	clear(q.pendingLookups)
	q.cachedEndsAtLogOffset = nil
}

// CheckNotBeyondEnd returns nil when offset is at most the queue's end, and ErrBeyondEnd, with the end, when the
// storage says that it is not.
func (q *Client) CheckNotBeyondEnd(ctx context.Context, topic string, queue int32, offset int64) error {
	// A call that was under way already may have been answered before the queue grew: only a later one counts against
	// offset.
	for later := false; ; later = true {
		l, mine, generation := q.getOrCreateLookup(topic, queue, offset)
		if l == nil {
			return nil
		}
		if mine {
			q.runLookup(ctx, topic, l, generation)
		}
		select {
		case <-l.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		end := l.boundsByQueue[queue].Max
		switch {
		case l.err == nil && offset <= end:
			return nil
		case l.err != nil && mine:
			return l.err
		case l.err == nil && (mine || later):
			return ErrBeyondEnd.With("topic", topic).With("queue_id", queue).With("offset", offset).With("end", end)
		}
	}
}

// boundsCacheTTL is the age up to which RecentQueueBounds does not ask the storage.
const boundsCacheTTL = 100 * time.Millisecond

// RecentQueueBounds returns the bounds of a queue as they were a moment ago, or the last known ones if the storage
// does not answer.
func (q *Client) RecentQueueBounds(ctx context.Context, topic string, queue int32) Bounds {
	q.mu.Lock()
	b, fresh := q.cachedBounds[topic][queue], time.Since(q.boundsFetchedAt[topic]) < boundsCacheTTL
	q.mu.Unlock()
	if fresh {
		return b
	}
	l, mine, generation := q.getOrCreateLookup(topic, queue, math.MaxInt64)
	if mine {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		q.runLookup(ctx, topic, l, generation)
	}
	select {
	case <-l.done:
		if l.err == nil {
			b = l.boundsByQueue[queue]
		}
	case <-ctx.Done():
	}
	return b
}

// PrefetchBounds caches the bounds of up to 1,000 topics with one call, so that CheckNotBeyondEnd and RecentQueueBounds
// need no call for each. It ignores a failure, which those then meet themselves.
func (q *Client) PrefetchBounds(ctx context.Context, topics []string) {
	q.mu.Lock()
	generation := q.cacheGeneration
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		return time.Since(q.boundsFetchedAt[topic]) < boundsCacheTTL || strings.HasPrefix(topic, rocketmq.LiteQueuePrefix)
	})
	q.mu.Unlock()
	if len(topics) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ends, err := q.ListBoundsOfTopics(ctx, topics)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil || q.cacheGeneration != generation {
		return
	}
	for topic, bounds := range ends { // Names that the storage does not know may be invalid, so they are not cached.
		q.cachedBounds[topic], q.boundsFetchedAt[topic] = bounds, time.Now()
	}
}

// getOrCreateLookup returns the call for topic to wait for, and whether the caller shall make it. It returns nil if the
// cached end already covers offset.
func (q *Client) getOrCreateLookup(
	topic string, queue int32, offset int64,
) (l *boundsLookup, mine bool, generation int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if offset <= q.cachedBounds.Max(topic, queue) {
		return nil, false, 0
	}
	if l = q.pendingLookups[topic]; l == nil {
		l, mine = &boundsLookup{done: make(chan struct{})}, true
		q.pendingLookups[topic] = l
	}
	return l, mine, q.cacheGeneration
}

func (q *Client) runLookup(ctx context.Context, topic string, l *boundsLookup, generation int64) {
	defer close(l.done)
	ends, err := q.ListBounds(ctx, topic, 0)
	q.mu.Lock()
	defer q.mu.Unlock()
	l.boundsByQueue, l.err = ends[topic], err
	if q.cacheGeneration != generation {
		return
	}
	delete(q.pendingLookups, topic)
	// The end of a lite topic is not kept, as it falls when the lite topic expires.
	if err == nil && !strings.HasPrefix(topic, rocketmq.LiteQueuePrefix) {
		q.cachedBounds[topic], q.boundsFetchedAt[topic] = l.boundsByQueue, time.Now()
	}
}

// ListBounds asks for the queues of a topic, or of all for "". below restricts it to messages below that offset of the
// log, unless it is 0. The queue of a lite topic is listed only by its name.
func (q *Client) ListBounds(ctx context.Context, topic string, below int64) (BoundsByTopic, error) {
	return q.listBoundsOfAllPages(ctx, &storagev1.ListQueuesRequest{Topic: topic, BelowOffset: below})
}

// ListBoundsOfTopics is ListBounds for up to 1,000 topics. The answer may have further topics.
func (q *Client) ListBoundsOfTopics(ctx context.Context, topics []string) (BoundsByTopic, error) {
	return q.listBoundsOfAllPages(ctx, &storagev1.ListQueuesRequest{Topics: topics})
}

// ListQueueBounds is ListBounds for one queue of a topic.
func (q *Client) ListQueueBounds(ctx context.Context, topic string, id int32, below int64) (BoundsByTopic, error) {
	return q.listBoundsOfAllPages(ctx, &storagev1.ListQueuesRequest{Topic: topic, QueueId: &id, BelowOffset: below})
}

func (q *Client) listBoundsOfAllPages(ctx context.Context, req *storagev1.ListQueuesRequest) (BoundsByTopic, error) {
	ends := BoundsByTopic{}
	req.PageSize = 10000
	for {
		resp, err := q.listQueues(ctx, req)
		if err != nil {
			return nil, err
		}
		ends.add(resp.GetQueues())
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return ends, nil
		}
	}
}

// EndsAtLogOffset returns the ends that all queues have below an offset of the log. They are final when all messages
// below it are readable and in their queues, or in the catalogue of the archive; until then they may be too low. The
// caller must not change them.
func (q *Client) EndsAtLogOffset(ctx context.Context, offset int64) (ends BoundsByTopic, final bool, err error) {
	if offset <= 0 { // to ListBounds, 0 means the complete log
		return BoundsByTopic{}, true, nil
	}
	q.mu.Lock()
	generation := q.cacheGeneration
	q.mu.Unlock()
	st, err := q.adminClient.Status(ctx, &storagev1.StatusRequest{})
	if err != nil {
		return nil, false, err
	}
	marks := st.GetWatermarks()
	complete := min(marks.GetReadableOffset(), marks.GetDispatchedOffset(), offset)
	q.mu.Lock()
	ends = q.cachedEndsAtLogOffset[endsAtLogOffsetKey{offset, complete}]
	q.mu.Unlock()
	if ends != nil {
		return ends, complete == offset, nil
	}
	ends, err = q.listBoundsOfAllPages(ctx, &storagev1.ListQueuesRequest{BelowOffset: offset, WithLite: true})
	if ends.HasUnknownMax() {
		return ends, false, nil
	}
	if len(ends) > minCachedTopics {
		q.cacheEndsAtLogOffset(endsAtLogOffsetKey{offset, complete}, ends, generation)
	}
	return ends, complete == offset, err
}

// A new master asks for the same ends once for each table of each node, and repeatedly while it waits for a slave. A
// list of more than minCachedTopics topics, as lite topics make it, is kept for endsCacheTTL.
const minCachedTopics, endsCacheTTL = 10_000, 3 * time.Second

func (q *Client) cacheEndsAtLogOffset(r endsAtLogOffsetKey, ends BoundsByTopic, generation int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.cacheGeneration != generation {
		return
	}
	q.cachedEndsAtLogOffset = map[endsAtLogOffsetKey]BoundsByTopic{r: ends}
	time.AfterFunc(endsCacheTTL, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.cachedEndsAtLogOffset, r)
	})
}

// OffsetAtTime returns the queue offset of the first message that was stored at or after a time, ms since 1970.
func (q *Client) OffsetAtTime(ctx context.Context, topic string, queue int32, storeTime int64) (int64, error) {
	resp, err := q.messageClient.SearchOffset(ctx, &storagev1.SearchOffsetRequest{Topic: topic, QueueId: queue, StoreTimestamp: storeTime})
	return resp.GetQueueOffset(), err
}

// LocalOffsetAtTime is OffsetAtTime without the archive, so it never waits for a bucket.
func (q *Client) LocalOffsetAtTime(ctx context.Context, topic string, queue int32, storeTime int64) (int64, error) {
	resp, err := q.messageClient.SearchOffset(ctx,
		&storagev1.SearchOffsetRequest{Topic: topic, QueueId: queue, StoreTimestamp: storeTime, Local: true})
	return resp.GetQueueOffset(), err
}
