package classic

import (
	"context"
	"math"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func (r *request) groupQueue() groupQueue {
	return groupQueue{r.link(), r.group("consumerGroup"), r.queue()}
}

// queryOffset says where a client takes a queue up. After QUERY_NOT_FOUND it goes by its consumeFromWhere.
func (s *Server) queryOffset(ctx context.Context, r *request) (answer, error) {
	q := r.groupQueue()
	if r.err != nil {
		return answer{}, r.err
	}
	st, err := s.groups.standing(r.conn, q.group, false)
	if err != nil {
		return answer{}, err
	}
	cursor, err := r.conn.cursor(q)
	if err == nil {
		err = q.link.commits.flush(ctx, false) // the queue's last owner may be at this proxy
	}
	if err != nil {
		return answer{}, err
	}
	at, err := q.link.Coordinator.Position(ctx, q.group, q.topic, q.id)
	if err != nil {
		return answer{}, err
	}
	from, offset := fromLast, at.GetOffset()
	if st.member != nil && !isRetry(q.topic) {
		from = st.member.GetConsumeFrom()
	}
	if at.Offset == nil {
		offset = at.GetFirstOffset()
	}
	q.link.commits.begin(cursor, at.GetResetEpoch(), offset)
	young := from == fromLast && at.GetBeginsAtFirst()
	if at.Offset != nil || (from == fromFirst || young) && r.Fields["setZeroIfNotFound"] != "false" {
		return offsetAnswer(offset), nil
	}
	return answer{code: queryNotFound, remark: "the group has no offset in this queue"}, nil
}

// commit takes an offset. It is carried out in order, so that what the client does next comes after it.
func (s *Server) commit(_ context.Context, r *request) (answer, error) {
	q, offset := r.groupQueue(), r.number("commitOffset", -1, math.MaxInt64)
	if r.err != nil || offset < 0 { // clients commit -1 for a queue that they have not read
		return answer{}, r.err
	}
	// For 30 s after the loss of a connection, this is all that the Java client 4 and the Go client send. Tools wait for
	// the answer; the Go client does not say that it does not.
	if _, err := s.groups.standing(r.conn, q.group, r.OneWay() || r.fromGo()); err != nil {
		return answer{}, err
	}
	cursor, err := r.conn.cursor(q)
	if err == nil {
		q.link.commits.add(cursor, offset)
	}
	return answer{}, err
}

// search returns the first offset from a time on, with the bounds of the queue. A queue without messages has zeros.
func (r *request) search(ctx context.Context, from int64) (*storagev1.SearchOffsetResponse, error) {
	l, q := r.link(), r.queue()
	if r.err != nil {
		return nil, r.err
	}
	req := &storagev1.SearchOffsetRequest{Topic: q.topic, QueueId: q.id, StoreTimestamp: max(from, 0)}
	resp, err := read(ctx, l, func(m storagev1.MessageServiceClient) (*storagev1.SearchOffsetResponse, error) {
		return m.SearchOffset(ctx, req)
	})
	if errdefs.ReasonOf(err) == "NO_QUEUE" {
		return &storagev1.SearchOffsetResponse{}, nil
	}
	return resp, err
}

func (s *Server) searchOffset(ctx context.Context, r *request) (answer, error) {
	at := r.number("timestamp", math.MinInt64, math.MaxInt64)
	if !strings.EqualFold(r.Fields["boundaryType"], "upper") {
		resp, err := r.search(ctx, at)
		return offsetAnswer(resp.GetQueueOffset()), err
	}
	resp, err := r.search(ctx, min(at, math.MaxInt64-1)+1) // the last message up to that time
	return offsetAnswer(max(resp.GetQueueOffset()-1, resp.GetMinQueueOffset())), err
}

func (s *Server) maxOffset(ctx context.Context, r *request) (answer, error) {
	resp, err := r.search(ctx, math.MaxInt64)
	return offsetAnswer(resp.GetMaxQueueOffset()), err
}

func (s *Server) minOffset(ctx context.Context, r *request) (answer, error) {
	resp, err := r.search(ctx, math.MaxInt64)
	return offsetAnswer(resp.GetMinQueueOffset()), err
}

func (s *Server) earliestTime(ctx context.Context, r *request) (answer, error) {
	resp, err := r.search(ctx, math.MaxInt64)
	if err != nil {
		return answer{}, err
	}
	at, err := r.link().storeTime(ctx, r.queue(), resp.GetMinQueueOffset())
	if at == 0 {
		at = -1
	}
	return answer{fields: map[string]string{"timestamp": itoa(at)}}, err
}

// storeTime returns when a message was stored, or 0 if the queue lacks it or may not be read.
func (l *link) storeTime(ctx context.Context, q queue, offset int64) (int64, error) {
	if offset < 0 {
		return 0, nil
	}
	resp, err := l.get(ctx, &storagev1.GetRequest{Topic: q.topic, QueueId: q.id, QueueOffset: offset, MaxMessages: 1})
	if class := errdefs.ClassOf(err); class == errdefs.PermissionDenied || class == errdefs.InvalidArgument {
		return 0, nil
	}
	if len(resp.GetMessages()) == 0 {
		return 0, err
	}
	return resp.GetMessages()[0].GetStoreTimestamp(), nil
}
