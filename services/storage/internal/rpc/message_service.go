package rpc

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/delivery"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// Store carries out puts and reads.
type Store interface {
	// TopicCreatorIfMissing returns a function that creates a missing topic ahead of its put, or else nil.
	TopicCreatorIfMissing(topic string) func(context.Context)
	Begin(ctx context.Context, m *store.Message, w store.Wait) (store.Pending, error)
	Finish(ctx context.Context, p *store.Pending) (store.Result, error)
	BeginBatch(ctx context.Context, ms []store.Message, w store.Wait) (store.Pending, error)
	BeginGroup(puts []*store.Put)
	// IsCrowded reports whether a put would now wait for room in the log.
	IsCrowded() bool
	// SlaveTimeout is the longest wait for slaves of a put that asks for none.
	SlaveTimeout() time.Duration
	Reader
	Lite
}

// Reader is the reading part of a Store.
type Reader interface {
	Get(ctx context.Context, g *store.Get) (store.GetResult, error)
	CountPulled(ctx context.Context, topic, group string, count traffic.Count)
	WaitNew(ctx context.Context, topic string, queueID int32, queueOffset int64, dispatched func() *watermark.Mark) error
	AwaitByOffset(ctx context.Context, offset int64, size int) (store.Record, error)
	// CheckQueued returns ErrNoRecord unless a queue names the record.
	CheckQueued(r *store.Record) error
	GetByKey(ctx context.Context, g *store.KeyGet) (found []store.Record, more bool, err error)
	FindTopics(ctx context.Context, messageID string) ([]string, error)
	AwaitHead(
		ctx context.Context, topic string, queueID int32, queueOffset int64, shown func(*record.View) bool,
	) (store.Head, error)
	ListQueues(topic string, after store.QueueInfo, below int64, limit int) ([]store.QueueInfo, error)
	CountArchivedBeyond(ctx context.Context, queues []store.QueueInfo, below int64)
	WatchQueues(ctx context.Context, mutings <-chan store.Muting, changed func([]store.QueueInfo) error) error
	SearchOffset(topic string, queueID int32, storeTime int64) (int64, store.QueueInfo, error)
	SearchWithArchive(ctx context.Context, topic string, queueID int32, storeTime int64) (int64, store.QueueInfo, error)
}

// MessageServer implements MessageService.
type MessageServer struct {
	storagev1.UnimplementedMessageServiceServer

	// Epoch returns the last epoch of the log. It is set before WatchQueues is called.
	Epoch func() int64
	// EpochID returns the id of that epoch; nil: it is unknown.
	EpochID func() uint64
	// Traffic is set before GetTraffic is called.
	Traffic store.Traffic
	// TopicSizes is set before ListTopicSizes is called.
	TopicSizes func(ctx context.Context, prefix string) []store.TopicSize
	// FlushTimeout is the longest wait of a put for the flush; 0: puts do not wait for it.
	FlushTimeout time.Duration
	// MaxBatch is the largest number of messages in a packed batch.
	MaxBatch int
	// Deletions is set before RecordTopicDeletion is called.
	Deletions Deletions
	// Delivery knows about delayed and half messages. It is set before GetByOffset is asked for their state.
	Delivery interface {
		FateOf(ctx context.Context, v *record.View) (delivery.Fate, error)
		DueOf(v *record.View) int64
	}
	// Tracer makes the traces of slow and failed puts. It may be nil.
	Tracer trace.Tracer

	store      Store
	dispatched func() *watermark.Mark
	maxReply   int
	budgets    streamBudgets
	unpacking  *semaphore.Weighted
}

// Room that a reply keeps for everything that is not record bytes, bytes.
const replyRoom = 64 << 10

// NewMessageServer makes the service. dispatched is the mark of what is built into queues; maxReply is the largest
// reply, bytes.
func NewMessageServer(s Store, dispatched func() *watermark.Mark, maxReply int) *MessageServer {
	return &MessageServer{
		store: s, dispatched: dispatched, maxReply: maxReply, unpacking: semaphore.NewWeighted(packedbatch.Room),
	}
}

// Put implements MessageService.
func (s *MessageServer) Put(ctx context.Context, req *storagev1.PutRequest) (_ *storagev1.PutResponse, err error) {
	var p store.Pending
	began := time.Now()
	defer func() { s.traceLate(ctx, storagev1.MessageService_Put_FullMethodName, began, &p, err) }()
	w, err := waitOf(req.Acks, req.GetTimeout())
	if err != nil {
		return nil, err
	}
	if err := s.admitPuts(ctx, req.GetMessage()); err != nil {
		return nil, err
	}
	m, err := messageOf(callerOf(ctx), "message", req.GetMessage())
	if err != nil {
		return nil, err
	}
	if req.GetEarlyHeader() {
		w.Early = earlyHeader{ctx}
	}
	if p, err = s.store.Begin(ctx, &m, w); err != nil {
		return nil, underField("message", err)
	}
	r, err := s.store.Finish(ctx, &p)
	if err != nil {
		return nil, err
	}
	result := resultOf(&r)
	linkTrace(ctx, true, result)
	return &storagev1.PutResponse{Result: result}, nil
}

// earlyHeader lets a caller that keeps its puts in order make the next one, while this one waits.
type earlyHeader struct {
	call context.Context //nolint:containedctx // it names the call
}

func (h earlyHeader) Appended() {
	_ = grpc.SendHeader(h.call, metadata.Pairs(grpcx.EarlyHeader, "1")) // it fails only with the call
}

// Get implements MessageService.
func (s *MessageServer) Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	who, anyOf := authz.From(ctx), rights.Sub
	if who.OwnsDeadLetters(req.GetTopic()) { // they are looked up, each by the right on its own topic
		anyOf |= rights.Get
	}
	room, err := awaitRoom(ctx, who)
	if err != nil {
		return nil, err
	}
	return s.getOne(ctx, who, anyOf, req, room, replyLayout(ctx))
}

func hintsOf(hints []store.SlaveHint) (out []*storagev1.SlaveHint) {
	for _, h := range hints {
		out = append(out, &storagev1.SlaveHint{Address: h.Address, UntilQueueOffset: h.Until})
	}
	return out
}

// GetStream implements MessageService.
func (s *MessageServer) GetStream(
	req *storagev1.GetStreamRequest, stream grpc.ServerStreamingServer[storagev1.GetStreamResponse],
) error {
	g, err := s.getOf(req.GetTopic(), req.GetQueueId(), req.GetQueueOffset(), req.GetTagFilter(), req.GetMaxMessages(), req.GetMaxBytes())
	if err != nil {
		return err
	}
	ctx := stream.Context()
	g.ArchiveWait, g.SkipDeleted = store.ArchiveTimeout, !req.GetWithDeleted()
	for who, maxBytes := authz.From(ctx), g.MaxBytes; ; {
		room, err := who.AwaitReceive(ctx, time.Minute)
		if err != nil {
			return err
		}
		g.MaxBytes = min(maxBytes, max(room, 1))
		r, err := s.store.Get(ctx, g)
		if err == nil {
			err = checkRecords(who, rights.Sub, g.Topic, r.Records...)
		}
		if err != nil {
			return err
		}
		countRead(who, r.Records...)
		switch r.Status {
		case store.Found:
			err = stream.Send(&storagev1.GetStreamResponse{
				Messages: storedOf(r.Records), NextQueueOffset: r.Next, MaxQueueOffset: r.Max, SlaveHints: hintsOf(r.Hints),
			})
			if err != nil {
				return err
			}
		case store.OffsetTooSmall, store.OffsetOverflow:
			return errOffsetOutside.With("queue_offset", g.QueueOffset).With("min", r.Min).With("max", r.Max)
		case store.NoMatchedMessage:
			if r.Gap { // the caller learns of it as of any removal
				return errOffsetOutside.With("queue_offset", g.QueueOffset).With("min", r.Next).With("max", r.Max)
			}
		case store.NoNewMessage, store.NoQueue, store.ArchivePending:
		}
		if r.Status != store.NoQueue {
			g.QueueOffset = r.Next
		}
		if g.QueueOffset < r.Max {
			continue
		}
		// Without a queue the first message is waited for: then it shows whether it reaches to where the caller is.
		if err := s.store.WaitNew(ctx, g.Topic, g.QueueID, min(g.QueueOffset, r.Max), s.dispatched); err != nil {
			return err
		}
	}
}

var errOffsetOutside = errdefs.New(errdefs.OutOfRange, "QUEUE_OFFSET_OUTSIDE", "the queue offset is outside of the queue").
	WithField("queue_offset").WithRemedy("read between min and max")

// GetByOffset implements MessageService.
func (s *MessageServer) GetByOffset(
	ctx context.Context, req *storagev1.GetByOffsetRequest,
) (*storagev1.GetByOffsetResponse, error) {
	if req.GetSize() < 0 {
		return nil, errdefs.Invalid("size", "%d is negative", req.GetSize())
	}
	who := authz.From(ctx)
	if _, err := awaitRoom(ctx, who); err != nil {
		return nil, err
	}
	r, err := s.store.AwaitByOffset(ctx, req.GetOffset(), int(req.GetSize()))
	if err == nil {
		err = s.checkRecord(ctx, who, &r)
	}
	if err != nil {
		return nil, err
	}
	countRead(who, r)
	if len(r.Bytes) > s.maxReply-replyRoom {
		return nil, store.ErrTooLargeForReply.With("size", len(r.Bytes)).With("limit", s.maxReply-replyRoom)
	}
	resp := &storagev1.GetByOffsetResponse{}
	if req.GetRaw() {
		resp.Record = r.Bytes
	} else {
		resp.Message = storedOf([]store.Record{r})[0]
	}
	if req.GetWithDeliveryState() {
		fate, err := s.Delivery.FateOf(ctx, &r.View)
		if err != nil {
			return nil, err
		}
		resp.DeliveryState, resp.DeliveryTimestamp = storagev1.DeliveryState(fate), s.Delivery.DueOf(&r.View)
	}
	return resp, nil
}

// Page sizes of lists.
const (
	defaultPage = 1000
	maxPage     = 10000
)

// ListQueues implements MessageService.
func (s *MessageServer) ListQueues(
	ctx context.Context, req *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	size, err := pageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	after, err := parseQueueToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	if req.GetBelowOffset() < 0 {
		return nil, errdefs.Invalid("below_offset", "%d is negative", req.GetBelowOffset())
	}
	qs, err := s.listPage(authz.From(ctx), req, after, size+1)
	if err != nil {
		return nil, err
	}
	resp := &storagev1.ListQueuesResponse{}
	if len(qs) > size {
		qs = qs[:size]
		resp.NextPageToken = queueToken(qs[size-1])
	}
	s.store.CountArchivedBeyond(ctx, qs, req.GetBelowOffset())
	for _, q := range qs {
		resp.Queues = append(resp.Queues, queueOf(q))
	}
	if parent := req.GetLiteParent(); parent != "" {
		count, limit := s.store.CountLite(parent)
		resp.LiteCount, resp.LiteLimit = int64(count), int64(limit)
	}
	if req.GetWithActivity() && authz.From(ctx).MayWatch() {
		return resp, s.addActivity(ctx, req.GetTopic(), resp)
	}
	return resp, nil
}

// SearchOffset implements MessageService.
func (s *MessageServer) SearchOffset(
	ctx context.Context, req *storagev1.SearchOffsetRequest,
) (*storagev1.SearchOffsetResponse, error) {
	switch {
	case req.GetTopic() == "":
		return nil, errdefs.Invalid("topic", "is empty")
	case req.GetQueueId() < 0:
		return nil, errdefs.Invalid("queue_id", "%d is negative", req.GetQueueId())
	case req.GetStoreTimestamp() < 0:
		return nil, errdefs.Invalid("store_timestamp", "%d is negative", req.GetStoreTimestamp())
	}
	var offset int64
	var q store.QueueInfo
	var err error
	if req.GetLocal() {
		offset, q, err = s.store.SearchOffset(req.GetTopic(), req.GetQueueId(), req.GetStoreTimestamp())
	} else {
		offset, q, err = s.store.SearchWithArchive(ctx, req.GetTopic(), req.GetQueueId(), req.GetStoreTimestamp())
	}
	if err != nil {
		return nil, err
	}
	return &storagev1.SearchOffsetResponse{
		QueueOffset: offset, MinQueueOffset: q.Min - q.Archived, MaxQueueOffset: q.Max,
	}, nil
}

// getOf checks a read. Bounds are filled in where the caller left them 0.
func (s *MessageServer) getOf(
	topic string, queue int32, offset int64, filter string, messages, maxBytes int32,
) (*store.Get, error) {
	g := &store.Get{
		Topic: topic, QueueID: queue, QueueOffset: offset, MaxMessages: 32, MaxBytes: 256 << 10,
		MaxFirstBytes: s.maxReply - replyRoom,
	}
	switch {
	case topic == "":
		return nil, errdefs.Invalid("topic", "is empty")
	case queue < 0:
		return nil, errdefs.Invalid("queue_id", "%d is negative", queue)
	case offset < 0:
		return nil, errdefs.Invalid("queue_offset", "%d is negative", offset)
	case messages < 0 || messages > 1024:
		return nil, errdefs.Invalid("max_messages", "%d is not within 0 and 1024", messages)
	case maxBytes < 0:
		return nil, errdefs.Invalid("max_bytes", "%d is negative", maxBytes)
	}
	if messages > 0 {
		g.MaxMessages = int(messages)
	}
	if maxBytes > 0 {
		g.MaxBytes = int(maxBytes)
	}
	g.MaxBytes = min(g.MaxBytes, g.MaxFirstBytes)
	f, err := record.ParseTagFilter(filter)
	if err != nil {
		return nil, underField("tag_filter", err)
	}
	g.Filter = f
	return g, nil
}

// waitOf checks what a put asks to wait for.
func waitOf(acks *int32, timeout *durationpb.Duration) (store.Wait, error) {
	w := store.Wait{Acks: -1}
	if acks != nil {
		if *acks < 0 {
			return w, errdefs.Invalid("acks", "%d is negative", *acks)
		}
		w.Acks = int(*acks)
	}
	if timeout != nil {
		if err := timeout.CheckValid(); err != nil {
			return w, errdefs.Invalid("timeout", "%v", err)
		}
		if w.Timeout = timeout.AsDuration(); w.Timeout <= 0 {
			return w, errdefs.Invalid("timeout", "%v is not above 0", w.Timeout)
		}
	}
	return w, nil
}

// underField prefixes the field of a validation error with the field of the request that it lies in.
func underField(field string, err error) error {
	e := errdefs.As(err)
	if e == nil || e.Field == "" {
		return err
	}
	if e.Field == "acks" || e.Field == "timeout" || e.Field == field {
		return err
	}
	return e.WithField(field + "." + e.Field)
}

func withMessage(err error, i int) error {
	if e := errdefs.As(err); e != nil {
		return e.With("message", i)
	}
	return err
}

// bornHost is the address of the caller, the zero value when it has none (in-process connections).
func bornHost(ctx context.Context) netip.AddrPort {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return netip.AddrPort{}
	}
	a, ok := p.Addr.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	ap := a.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap().WithZone(""), ap.Port())
}

// pageSize returns the size of a page.
func pageSize(n int32) (int, error) {
	if n < 0 {
		return 0, errdefs.Invalid("page_size", "%d is negative", n)
	}
	return min(cmp.Or(int(n), defaultPage), maxPage), nil
}

func validUTF8(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }
