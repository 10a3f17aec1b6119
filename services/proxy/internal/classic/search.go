package classic

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Values of a query's indexType, besides K for keys (RocketMQ: MessageConst).
const (
	indexOfIDs  = "U"
	indexOfTags = "T"
)

const (
	// maxFound bounds the records in the answer to a query, bytes. Clients take no frame above 16 MiB.
	maxFound = 15 << 20
	// foundPage is what one call to a storage returns, bytes.
	foundPage = 2 << 20
	// leastByID is the number of messages that RocketMQ returns for an id, whatever the client asks for.
	leastByID = 32
	// widestStep bounds the messages of a queue that a search for a tag goes back at a time.
	widestStep = 1 << 14
)

// query is a search for the newest messages of a topic with a key, an id or a tag.
type query struct {
	topic, key string
	index      string
	from, to   int64 // store times, both included
	most       int   // messages in each broker group
	room       int   // bytes that the answer may still take; its first message may have more
}

func (r *Request) parseQuery(room int) *query {
	q := &query{
		topic: r.Topic("topic"), key: r.Text("key"), index: r.Fields["indexType"],
		from: max(0, r.NumberOr("beginTimestamp", 0)), to: cmp.Or(max(0, r.NumberOr("endTimestamp", 0)), math.MaxInt64),
		most: int(min(r.Number("maxNum", 1, math.MaxInt32), maxMessages)), room: min(room, maxFound),
	}
	if r.Fields["_UNIQUE_KEY_QUERY"] == "true" {
		q.index, q.most = indexOfIDs, max(q.most, leastByID)
	}
	return q
}

// byKey answers a query.
func (s *Server) byKey(ctx context.Context, r *Request) (Answer, error) {
	room, err := r.awaitQuota(ctx)
	if err != nil {
		return Answer{}, err
	}
	q, brokers := r.parseQuery(room), r.Brokers()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	var body []byte
	for _, b := range brokers {
		found, err := q.find(ctx, r, b)
		if err != nil {
			return Answer{}, err
		}
		e := r.conn.encoder(b)
		for _, m := range found {
			if err := r.RequireMessage(SubOrGet, core.Described(RealTopic(m), m.GetMessage()), m.GetOffset()); err != nil {
				return Answer{}, err
			}
			e.add(viewOf(m))
		}
		body, q.room = append(body, e.out...), q.room-len(e.out)
	}
	r.Caller.Received(len(body))
	a := Answer{Body: body, Fields: map[string]string{"indexLastUpdateTimestamp": "0", "indexLastUpdatePhyoffset": "0"}}
	if len(body) == 0 {
		a.Code, a.Remark = QueryNotFound, "no message has this key in that time"
	}
	return a, nil
}

// find returns what a broker group has, the newest first.
func (q *query) find(ctx context.Context, r *Request, b *Broker) ([]*client.StoredMessage, error) {
	_, share, err := b.s.share(ctx, b, q.topic, anyShare)
	if errors.Is(err, route.ErrNoTopic) || q.to < q.from || q.room <= 0 {
		return nil, nil
	}
	best := &newest{query: q, reserve: r.Reserve}
	if q.index != indexOfTags {
		err = best.byIndex(ctx, b)
		return best.messages, err
	}
	for id := int32(0); id < share.Searchable && err == nil; id++ {
		err = best.byTag(ctx, b, id)
	}
	if err != nil && ctx.Err() != nil {
		err = Refuse(SystemError, "tags have no index, and there are too many messages to look at; ask for a shorter time")
	}
	return best.messages, err
}

// newest keeps the newest messages that fit into the answer to a query.
type newest struct {
	*query
	reserve  func(size int) error
	reserved int                     // bytes of records
	messages []*client.StoredMessage // the newest first
	dropped  bool                    // a message has not fitted, so no older one is wanted
}

func (n *newest) add(found []*client.StoredMessage) error {
	n.messages = append(n.messages, found...)
	slices.SortFunc(n.messages, func(a, b *client.StoredMessage) int { return cmp.Compare(b.GetOffset(), a.GetOffset()) })
	size := 0
	for i, m := range n.messages {
		if i == n.most || i > 0 && size+int(m.GetSize()) > n.room {
			n.messages, n.dropped = slices.Delete(n.messages, i, len(n.messages)), true
			break
		}
		size += int(m.GetSize())
	}
	more := max(size-n.reserved, 0)
	n.reserved += more
	return n.reserve(3 * more) // decoded, encoded and in the answer
}

func (n *newest) full() bool { return n.dropped || len(n.messages) == n.most }

func (n *newest) byIndex(ctx context.Context, b *Broker) error {
	req := &storagev1.GetByKeyRequest{
		Topic: n.topic, Key: n.key, Unique: n.index == indexOfIDs, FromTimestamp: n.from, ToTimestamp: n.to,
		MaxMessages: int32(n.most), MaxBytes: int32(min(n.room, foundPage)),
	}
	for {
		resp, err := AtStorage(ctx, b, func(m storagev1.MessageServiceClient) (*storagev1.GetByKeyResponse, error) {
			return m.GetByKey(ctx, req)
		})
		if err == nil {
			err = n.add(resp.GetMessages())
		}
		if req.BeforeOffset = resp.GetNextBeforeOffset(); err != nil || req.GetBeforeOffset() == 0 || n.full() {
			return err
		}
	}
}

// byTag goes back through a queue in growing steps, until older messages would not be kept.
func (n *newest) byTag(ctx context.Context, b *Broker, id int32) error {
	q := queue{n.topic, id}
	first, err := b.SearchOffset(ctx, q, n.from)
	if err != nil {
		return err
	}
	last, err := b.SearchOffset(ctx, q, min(n.to, math.MaxInt64-1)+1)
	for end, step := last.GetQueueOffset(), int64(n.most); err == nil && end > first.GetQueueOffset(); {
		start := max(end-step, first.GetQueueOffset())
		var enough bool
		if enough, err = n.addTagged(ctx, b, q, start, end); enough {
			break
		}
		end, step = start, min(2*step, widestStep)
	}
	return err
}

// addTagged adds the messages with the tag from start up to end, and reports whether the first was too old to be kept.
func (n *newest) addTagged(ctx context.Context, b *Broker, q queue, start, end int64) (enough bool, _ error) {
	oldest, tags := int64(math.MaxInt64), newSubscription(n.key, "").tags
	for start < end {
		resp, err := b.GetMessages(ctx, &storagev1.GetRequest{
			Topic: q.topic, QueueId: q.id, QueueOffset: start, TagFilter: tags,
			MaxMessages: int32(min(end-start, maxMessages)), MaxBytes: foundPage,
		})
		found := slices.DeleteFunc(resp.GetMessages(), func(m *client.StoredMessage) bool {
			return m.GetQueueOffset() >= end || m.GetMessage().GetProperties()[record.PropertyTags] != n.key
		})
		if len(found) > 0 {
			oldest = min(oldest, found[0].GetOffset())
		}
		if err = cmp.Or(err, n.add(found)); err != nil || resp.GetNextQueueOffset() <= start {
			return true, err
		}
		start = resp.GetNextQueueOffset()
	}
	return n.full() && oldest <= n.messages[len(n.messages)-1].GetOffset(), nil
}

// SearchOffset returns the first offset from a time on, with the bounds of the queue. A queue without messages has zeros.
func (b *Broker) SearchOffset(ctx context.Context, q queue, from int64) (*storagev1.SearchOffsetResponse, error) {
	req := &storagev1.SearchOffsetRequest{Topic: q.topic, QueueId: q.id, StoreTimestamp: max(from, 0)}
	resp, err := AtStorage(ctx, b, func(m storagev1.MessageServiceClient) (*storagev1.SearchOffsetResponse, error) {
		return m.SearchOffset(ctx, req)
	})
	if errdefs.ReasonOf(err) == "NO_QUEUE" {
		return &storagev1.SearchOffsetResponse{}, nil
	}
	return resp, err
}
