package classic

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func (r *Request) parseGroupQueue() groupQueue {
	return groupQueue{r.Broker(), r.GroupField("consumerGroup"), r.parseQueue()}
}

// cppUnknownOffset is the offset by which the C++ client learns that it must ask again later. It takes -1 and every
// error code for "the group is new", and crashes on a success without an offset.
const cppUnknownOffset = -2

// groupWithoutOffsets is a consumer group of RocketMQ that never commits. So it starts where a deleted topic has ended.
const groupWithoutOffsets = "SELF_TEST_C_GROUP"

var (
	errDroppingQueue = errors.New("the client has yet to drop this queue")
	// RocketMQ's clients ask only a master for the end of a queue, so such a group waits there too.
	errStartNeedsMaster = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
		"the broker group has no master, and the slave does not know where the consumer group is to start").
		WithRemedy("start the master, or promote a slave")
	errFirstOffsetUnknown = client.ErrArchiveUnavailable.
				WithMsg("the group starts at the first message, and the storage has not read where its archive begins").
				WithRemedy("the client asks again; `tandemctl status` says whether the archive fails")
)

// queryOffset answers where a client resumes a queue. After QUERY_NOT_FOUND the client uses its consumeFromWhere.
func (s *Server) queryOffset(ctx context.Context, r *Request) (Answer, error) {
	q := r.parseGroupQueue()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	st, err := s.groups.memberState(r, q.group, false)
	if err != nil {
		return Answer{}, err
	}
	cursor, err := r.conn.getOrCreateCursor(q)
	if err != nil {
		return Answer{}, err
	}
	dropping := false
	cursor.withPosition(func(p *position.Position) { dropping = p.IsGoClientDroppingQueue(time.Now()) })
	if dropping && r.fromGoClient() {
		return Answer{}, errors.Join(errDroppingQueue, errNotLogged)
	}
	from := fromLast
	if st.member != nil && !isRetryTopic(q.topic) {
		from = st.member.GetConsumeFrom()
	}
	choosesItself := r.Fields["setZeroIfNotFound"] == "false"
	beginsAtFirst := func(at *configsyncv1.QueryPositionResponse) bool {
		return !choosesItself && (at.GetStarted() || from == fromFirst || from == fromLast && at.GetBeginsAtFirst())
	}
	at, err := s.fetchGroupPosition(ctx, q, st.member != nil, beginsAtFirst)
	if err != nil {
		return Answer{}, err
	}
	offset, atFirst := at.GetOffset(), beginsAtFirst(at)
	switch {
	case at.Offset != nil:
	case choosesItself:
		offset = position.NoOffset
	case at.GetStartNeedsMaster() && from == fromLast && st.member != nil:
		return Answer{}, errStartNeedsMaster.With("group", q.group)
	case atFirst && at.GetFirstOffsetUnknown():
		return Answer{}, errFirstOffsetUnknown.With("topic", q.topic)
	case atFirst:
		offset = at.GetFirstOffset()
	case from == fromLast && at.InsteadOfEnd != nil:
		offset = at.GetInsteadOfEnd()
	default:
		offset = position.NoOffset
	}
	cursor.withPosition(func(p *position.Position) {
		p.ObserveOffsetQuery(position.AnswerFromProto(at), offset, time.Now())
	})
	if offset < 0 {
		return Answer{Code: QueryNotFound, Remark: "the group has no offset in this queue"}, nil
	}
	return offsetAnswer(offset), nil
}

// fetchGroupPosition returns a consumer group's position in a queue. If a member asks, and the consumer group is new
// only in this broker group, its start is first aligned with the other broker groups.
func (s *Server) fetchGroupPosition(
	ctx context.Context, q groupQueue, forMember bool, beginsAtFirst func(*configsyncv1.QueryPositionResponse) bool,
) (*configsyncv1.QueryPositionResponse, error) {
	b := q.broker
	if err := b.committer.flush(ctx); err != nil { // the queue's last owner may be at this proxy
		return nil, err
	}
	at, err := b.Coordinator.Position(ctx, q.group, q.topic, q.id)
	if err != nil || at.Offset != nil || at.GetStarted() || !forMember || len(s.brokers) == 1 || isRetryTopic(q.topic) {
		return at, err
	}
	t, err := s.core.Topic(ctx, q.topic)
	if errors.Is(err, route.ErrNoTopic) {
		return at, nil
	} else if err != nil {
		return nil, err
	}
	if beginsAtFirst(at) { // Only such a consumer skips nothing if its group has just started elsewhere.
		if err := s.core.AlignConsumeStartUnlessRecent(ctx, b.Broker, t, q.group); !isNilOrNoTopic(err) {
			return nil, err
		}
		if at, err = b.Coordinator.Position(ctx, q.group, q.topic, q.id); err != nil || beginsAtFirst(at) {
			return at, err
		}
	}
	if err := s.core.AlignConsumeStart(ctx, b.Broker, t, q.group); !isNilOrNoTopic(err) {
		return nil, err
	}
	return b.Coordinator.Position(ctx, q.group, q.topic, q.id)
}

func isNilOrNoTopic(err error) bool { return err == nil || errors.Is(err, route.ErrNoTopic) }

// isSyncCommit reports whether a request is a commit whose sender waits for the result, as tools do.
func (r *Request) isSyncCommit() bool {
	return r.Code == updateOffset && !r.OneWay() && !r.omitsOneWayFlag()
}

// isToolCommit reports whether a request is a commit whose sender awaits the answer and is no push consumer.
func (r *Request) isToolCommit() bool {
	if !r.isSyncCommit() {
		return false
	}
	m := r.conn.server.groups.membersOnConn(r.conn)[r.Fields["consumerGroup"]]
	return m == nil || m.GetConsumeType() == activeConsumer
}

// commitOffset handles the commit of an offset. A consumer's commit is handled before the client's next request.
func (s *Server) commitOffset(ctx context.Context, r *Request) (Answer, error) {
	q, offset := r.parseGroupQueue(), r.IntField("commitOffset", cppUnknownOffset, math.MaxInt64)
	if r.Err != nil || offset < 0 { // clients commit -1 for a queue that they have not read
		return Answer{}, r.Err
	}
	// For 30 s after the loss of a connection, commits are all that the Java client 4 and the Go client send. At a VIP
	// port no heartbeat will ever say whose commits they are.
	st, err := s.groups.memberState(r, q.group, !r.isSyncCommit() && !r.conn.onVIPPort)
	if err != nil {
		return Answer{}, err
	}
	if r.commitsForTool {
		return Answer{}, s.commitForTool(ctx, r.conn, q, offset)
	}
	cursor, err := r.conn.getOrCreateCursor(q)
	if err == nil {
		cursor.observeCommit(r.clientTraits(st, position.MaySeek), offset)
	}
	return Answer{}, err
}

// commitForTool sets an offset, even to a lower value, and returns when the offset is saved.
func (s *Server) commitForTool(ctx context.Context, c *conn, q groupQueue, offset int64) error {
	if err := q.broker.committer.flush(ctx); err != nil { // an older commit must not come after it
		return err
	}
	send := func() (resp *configsyncv1.CommitBatchResponse, err error) {
		resp, err = q.broker.Coordinator.Commit(ctx, &configsyncv1.CommitBatchRequest{
			Offsets: []*config.Offset{{Group: q.group, Topic: q.topic, QueueId: q.id, Offset: offset}},
			Durable: true, Lower: true,
		})
		// A coordinator of release 3 names no session, and never lowers an offset.
		if held := resp.GetOffsets(); len(held) == 1 && held[0] > offset &&
			q.broker.lastCoordinator.Load().GetSession() == 0 {
			err = Refuse(SystemError, "the group stays at offset %d: upgrade %s, or use `tandemctl offset reset`",
				held[0], q.broker.Name)
		}
		return resp, err
	}
	cursor := c.findCursor(q)
	if cursor == nil {
		_, err := send()
		return err
	}
	return cursor.checkLock.Do(ctx, func() error { // a connector reads the queue too, and knows where it is
		resp, err := send()
		if err == nil {
			cursor.withPosition(func(p *position.Position) { p.ObserveGroupOffsetSet(offset, resp.GetResetEpoch()) })
		}
		return err
	})
}

// searchOffset searches the queue that a request names, without the messages from before the topic's last deletion.
func (r *Request) searchOffset(ctx context.Context, from int64) (*storagev1.SearchOffsetResponse, error) {
	b, q := r.Broker(), r.parseQueue()
	if r.Err != nil {
		return nil, r.Err
	}
	var (
		starts   []*config.HeldOffset
		noStarts error
		asked    sync.WaitGroup
	)
	asked.Go(func() { starts, noStarts = b.ConfigClient().Offsets().Starts(ctx, groupWithoutOffsets, q.topic) })
	resp, err := b.SearchOffset(ctx, q.topic, q.id, from)
	if asked.Wait(); err != nil || noStarts != nil {
		return nil, cmp.Or(err, noStarts)
	}
	for _, start := range starts {
		if start.GetQueueId() == q.id {
			first := min(start.GetOffset(), resp.GetMaxQueueOffset())
			resp.MinQueueOffset, resp.QueueOffset = max(resp.GetMinQueueOffset(), first), max(resp.GetQueueOffset(), first)
		}
	}
	return resp, nil
}

func (s *Server) searchOffset(ctx context.Context, r *Request) (Answer, error) {
	at := r.IntField("timestamp", math.MinInt64, math.MaxInt64)
	if !strings.EqualFold(r.Fields["boundaryType"], "upper") {
		resp, err := r.searchOffset(ctx, at)
		if err == nil {
			r.conn.recordOffsetLookup(r.Broker(), r.parseQueue(), func(l *position.OffsetLookup) {
				l.ObserveTimeSearch(at, resp.GetQueueOffset())
			})
		}
		return offsetAnswer(resp.GetQueueOffset()), err
	}
	resp, err := r.searchOffset(ctx, min(at, math.MaxInt64-1)+1) // the last message up to that time
	return offsetAnswer(max(resp.GetQueueOffset()-1, resp.GetMinQueueOffset())), err
}

func (s *Server) maxOffset(ctx context.Context, r *Request) (Answer, error) {
	b, q := r.Broker(), r.parseQueue()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	resp, err := b.SearchOffset(ctx, q.topic, q.id, math.MaxInt64)
	if err == nil {
		r.conn.recordOffsetLookup(b, q, func(l *position.OffsetLookup) { l.ObserveMaxOffset(resp.GetMaxQueueOffset()) })
	}
	return offsetAnswer(resp.GetMaxQueueOffset()), err
}

func (s *Server) minOffset(ctx context.Context, r *Request) (Answer, error) {
	resp, err := r.searchOffset(ctx, math.MaxInt64)
	if err == nil {
		r.conn.recordOffsetLookup(r.Broker(), r.parseQueue(), (*position.OffsetLookup).ObserveMinOffset)
	}
	return offsetAnswer(resp.GetMinQueueOffset()), err
}

func (s *Server) earliestStoreTime(ctx context.Context, r *Request) (Answer, error) {
	resp, err := r.searchOffset(ctx, math.MaxInt64)
	if err != nil {
		return Answer{}, err
	}
	q := r.parseQueue()
	at, err := r.Broker().StoreTime(ctx, q.topic, q.id, resp.GetMinQueueOffset())
	if at == 0 {
		at = -1
	}
	return Answer{Fields: map[string]string{"timestamp": itoa(at)}}, err
}

// StoreTime returns when a message was stored, or 0 if it is missing, unreadable, or not yet fetched from the archive.
func (b *Broker) StoreTime(ctx context.Context, topic string, id int32, offset int64) (int64, error) {
	if offset < 0 {
		return 0, nil
	}
	resp, err := b.GetMessages(ctx, &storagev1.GetRequest{
		Topic: topic, QueueId: id, QueueOffset: offset, MaxMessages: 1, ArchiveWaitMs: &archiveWaitMs,
	})
	if class := errdefs.ClassOf(err); class == errdefs.PermissionDenied || class == errdefs.InvalidArgument {
		return 0, nil
	}
	if len(resp.GetMessages()) == 0 {
		return 0, err
	}
	return resp.GetMessages()[0].GetStoreTimestamp(), nil
}

// SearchOffset returns the first offset from a time on, with the queue's bounds. An empty queue has zeros.
func (b *Broker) SearchOffset(
	ctx context.Context, topic string, id int32, from int64,
) (*storagev1.SearchOffsetResponse, error) {
	req := &storagev1.SearchOffsetRequest{Topic: topic, QueueId: id, StoreTimestamp: max(from, 0)}
	resp, err := AskMaster(ctx, b, func(m storagev1.MessageServiceClient) (*storagev1.SearchOffsetResponse, error) {
		return m.SearchOffset(ctx, req)
	})
	if errdefs.ReasonOf(err) == "NO_QUEUE" {
		return &storagev1.SearchOffsetResponse{}, nil
	}
	return resp, err
}
