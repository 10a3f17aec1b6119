package mqadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Values of a query's indexType, besides K for keys (RocketMQ: MessageConst).
const (
	indexOfIDs  = "U"
	indexOfTags = "T"
)

const (
	// maxMessages bounds the messages of a query in each broker group, and of one read.
	maxMessages = 1024
	// maxAnswerBytes bounds the records in the answer to a query, in bytes. Clients take no frame above 16 MiB.
	maxAnswerBytes = 15 << 20
	// pageBytes bounds the bytes that one call to a storage returns.
	pageBytes = 2 << 20
	// minMessagesByID is the number of messages that RocketMQ returns for an id, whatever the client asks for.
	minMessagesByID = 32
	// maxTagScanStep bounds the messages of a queue that a search for a tag goes back at a time.
	maxTagScanStep = 1 << 14
)

// messageQuery is a search for the newest messages of a topic with a key, an id or a tag.
type messageQuery struct {
	topic, key         string
	indexType          string
	beginTime, endTime int64 // store times, both included
	maxPerBroker       int   // messages in each broker group
	bytesLeft          int   // bytes that the answer may still take; its first message may have more
}

func parseQuery(r *request, room int) *messageQuery {
	q := &messageQuery{
		topic: r.TopicField("topic"), key: r.RequiredField("key"), indexType: r.Fields["indexType"],
		beginTime:    max(0, r.IntFieldOr("beginTimestamp", 0)),
		endTime:      cmp.Or(max(0, r.IntFieldOr("endTimestamp", 0)), math.MaxInt64),
		maxPerBroker: int(min(r.IntField("maxNum", 1, math.MaxInt32), maxMessages)),
		bytesLeft:    min(room, maxAnswerBytes),
	}
	if r.Fields["_UNIQUE_KEY_QUERY"] == "true" {
		q.indexType, q.maxPerBroker = indexOfIDs, max(q.maxPerBroker, minMessagesByID)
	}
	return q
}

// queryMessages searches a topic for messages by key, id or tag.
func (h *Handlers) queryMessages(ctx context.Context, r *request) (answer, error) {
	room, err := awaitReceiveQuota(ctx, r)
	if err != nil {
		return answer{}, err
	}
	q, brokers := parseQuery(r, room), r.TargetBrokers()
	if r.Err != nil {
		return answer{}, r.Err
	}
	var body []byte
	for _, b := range brokers {
		found, err := q.find(ctx, r, b)
		if err != nil {
			return answer{}, err
		}
		for _, m := range found {
			if err := r.AuthorizeMessage(requests.SubOrGet, wire.Described(m), m.PhysicalOffset); err != nil {
				return answer{}, err
			}
		}
		records := r.EncodeRecords(b, found...)
		if q.bytesLeft -= len(records); body == nil {
			body = records
		} else {
			body = append(body, records...)
		}
	}
	r.Caller.Received(len(body))
	a := answer{Body: body, Fields: map[string]string{"indexLastUpdateTimestamp": "0", "indexLastUpdatePhyoffset": "0"}}
	if len(body) == 0 {
		a.Code, a.Remark = wire.QueryNotFound, "no message has this key in that time"
	}
	return a, nil
}

// find returns the matching messages of one broker group, the newest first.
func (q *messageQuery) find(ctx context.Context, r *request, b *broker) ([]*record.View, error) {
	_, data, err := b.QueueData(ctx, q.topic, brokers.AnyQueuesFit)
	if errors.Is(err, route.ErrNoTopic) || q.endTime < q.beginTime || q.bytesLeft <= 0 {
		return nil, nil
	}
	best := &newestMessages{messageQuery: q, reserveMemory: r.ReserveMemory}
	if q.indexType != indexOfTags {
		err = best.searchIndex(ctx, b)
		return best.messages, err
	}
	for id := int32(0); id < data.AdminReadQueues && err == nil; id++ {
		err = best.searchTag(ctx, b, id)
	}
	if err != nil && ctx.Err() != nil {
		err = wire.Refuse(wire.SystemError,
			"tags have no index, and there are too many messages to look at; ask for a shorter time")
	}
	return best.messages, err
}

// newestMessages keeps the newest messages that fit into the answer to a query.
type newestMessages struct {
	*messageQuery
	reserveMemory func(size int) error
	reservedBytes int            // bytes of the records for which memory is reserved
	messages      []*record.View // the newest first
	overflowed    bool           // a message has not fitted, so no older one is wanted
}

func (n *newestMessages) add(found []*record.View) error {
	n.messages = append(n.messages, found...)
	slices.SortFunc(n.messages, func(a, b *record.View) int { return cmp.Compare(b.PhysicalOffset, a.PhysicalOffset) })
	size := 0
	for i, m := range n.messages {
		if i == n.maxPerBroker || i > 0 && size+int(m.Size) > n.bytesLeft {
			n.messages, n.overflowed = slices.Delete(n.messages, i, len(n.messages)), true
			break
		}
		size += int(m.Size)
	}
	more := max(size-n.reservedBytes, 0)
	n.reservedBytes += more
	return n.reserveMemory(3 * more) // A message is held three times: decoded, encoded and in the answer.
}

func (n *newestMessages) full() bool { return n.overflowed || len(n.messages) == n.maxPerBroker }

func (n *newestMessages) searchIndex(ctx context.Context, b *broker) error {
	req := &storagev1.GetByKeyRequest{
		Topic: n.topic, Key: n.key, Unique: n.indexType == indexOfIDs,
		FromTimestamp: n.beginTime, ToTimestamp: n.endTime,
		MaxMessages: int32(n.maxPerBroker), MaxBytes: int32(min(n.bytesLeft, pageBytes)), Raw: true,
	}
	for {
		resp, err := brokers.LookUp(ctx, b, storagev1.MessageServiceClient.GetByKey, req)
		found, undecodable := wire.RecordsOf(resp.GetRecords(), resp.GetMessages())
		err = cmp.Or(err, undecodable, n.add(found))
		if err != nil || resp.GetNextBeforeOffset() == 0 || n.full() {
			return err
		}
		req = proto.CloneOf(req)
		req.BeforeOffset = resp.GetNextBeforeOffset()
	}
}

// searchTag goes back through a queue in growing steps, until older messages would not be kept.
func (n *newestMessages) searchTag(ctx context.Context, b *broker, id int32) error {
	q := queue{n.topic, id}
	first, err := b.SearchOffset(ctx, n.topic, id, n.beginTime)
	if err != nil {
		return err
	}
	last, err := b.SearchOffset(ctx, n.topic, id, min(n.endTime, math.MaxInt64-1)+1)
	for end, step := last.GetQueueOffset(), int64(n.maxPerBroker); err == nil && end > first.GetQueueOffset(); {
		start := max(end-step, first.GetQueueOffset())
		var enough bool
		if enough, err = n.scanRangeForTag(ctx, b, q, start, end); enough {
			break
		}
		end, step = start, min(2*step, maxTagScanStep)
	}
	return err
}

// scanRangeForTag adds the messages with the tag from start up to end, and reports whether the first was too old.
func (n *newestMessages) scanRangeForTag(
	ctx context.Context, b *broker, q queue, start, end int64,
) (enough bool, _ error) {
	oldest, tags := int64(math.MaxInt64), wire.StorageTagFilter(n.key)
	for start < end {
		resp, err := b.GetMessages(ctx, &storagev1.GetRequest{
			Topic: q.topic, QueueId: q.id, QueueOffset: start, TagFilter: tags,
			MaxMessages: int32(min(end-start, maxMessages)), MaxBytes: pageBytes,
		})
		var found []*record.View
		for _, m := range resp.GetMessages() {
			if m.GetQueueOffset() < end && m.GetMessage().GetProperties()[record.PropertyTags] == n.key {
				found = append(found, wire.RecordOf(m))
			}
		}
		if len(found) > 0 {
			oldest = min(oldest, found[0].PhysicalOffset)
		}
		if err = cmp.Or(err, n.add(found)); err != nil || resp.GetNextQueueOffset() <= start {
			return true, err
		}
		start = resp.GetNextQueueOffset()
	}
	return n.full() && oldest <= n.messages[len(n.messages)-1].PhysicalOffset, nil
}

// logOffsetOfMessageID reads a field with an offset message id.
func logOffsetOfMessageID(r *request, name string) int64 {
	id := r.RequiredField(name)
	offset, err := strconv.ParseUint(id[max(0, len(id)-16):], 16, 63)
	if err != nil || len(id) != 32 && len(id) != 56 { // with an address of IPv4 or IPv6
		r.RecordErr(errdefs.Invalid(name, "%.64q is no offset message id", id))
	}
	return int64(offset)
}

// recordAtOffset returns the record at the offset of a message id. At a shared port, each broker group is asked for it.
func (h *Handlers) recordAtOffset(ctx context.Context, r *request, offset int64) (at *broker, encoded []byte, _ error) {
	brokers, topic := r.TargetBrokers(), r.Fields["topic"]
	if r.Err != nil {
		return nil, nil, r.Err
	}
	var denial error // counts only if no other broker group has the message.
	found, errs := route.AskAll(brokers, func(b *broker) (*record.View, error) {
		return r.AuthorizedMessageAt(ctx, b, offset, requests.SubOrGet)
	})
	for i, b := range brokers {
		m, err := found[i], errs[i]
		switch class := errdefs.ClassOf(err); {
		case len(brokers) > 1 && (class == errdefs.InvalidArgument || class == errdefs.OutOfRange):
		case errors.Is(err, rights.ErrDenied):
			denial = err
		case err != nil:
			return nil, nil, err
		case len(brokers) > 1 && topic != "" && topic != wire.RealTopic(m):
		case at != nil:
			r.Broker() // This records the error that the request must name its broker group.
			return nil, nil, r.Err
		default:
			at, encoded = b, r.EncodeRecords(b, m)
		}
	}
	if at == nil {
		return nil, nil, cmp.Or[error](denial, errdefs.Invalid("offset", "no such message starts at %d", offset))
	}
	return at, encoded, nil
}

// awaitReceiveQuota waits for the account's quota as a storage does, and returns how many bytes a lookup should take.
// An account that is still over it gets one message: an empty answer would say that there is none.
func awaitReceiveQuota(ctx context.Context, r *request) (int, error) {
	room, err := r.Caller.AwaitReceive(ctx, authz.Patience(ctx))
	return max(room, 1), err
}

func (h *Handlers) viewMessage(ctx context.Context, r *request) (answer, error) {
	if _, err := awaitReceiveQuota(ctx, r); err != nil {
		return answer{}, err
	}
	_, record, err := h.recordAtOffset(ctx, r, r.OffsetField("offset"))
	r.Caller.Received(len(record))
	return answer{Body: record}, err
}

// resumeHalfMessageCheck stores a given-up transaction as a new half message, so that its producer is asked again.
func (h *Handlers) resumeHalfMessageCheck(ctx context.Context, r *request) (answer, error) {
	b, offset := r.Broker(), logOffsetOfMessageID(r, "msgId")
	if r.Err != nil {
		return answer{}, r.Err
	}
	stored, err := r.AuthorizedMessageAt(ctx, b, offset, rights.Update)
	if err != nil {
		return answer{}, err
	}
	topic := wire.RealTopic(stored)
	if string(stored.Topic) != rocketmq.TopicTransactionCheckMax {
		return answer{}, errdefs.Invalid("msgId", "names no transaction that was given up").
			WithRemedy("use the offset message id of a message of %s", rocketmq.TopicTransactionCheckMax)
	}
	r.AuditedResources = append(r.AuditedResources, rights.Topic(topic).String())
	props := wire.PropertiesForCopy(stored)
	queueID, _ := strconv.ParseInt(props["REAL_QID"], 10, 32) // Without the property, queue 0 is used.
	maps.DeleteFunc(props, func(name, _ string) bool { return record.SteersPut(name) || name == rocketmq.PropertySender })
	props[record.PropertyTransactionMessage] = "true"
	_, data, err := b.QueueData(ctx, topic, brokers.AnyQueuesFit)
	if err != nil {
		return answer{}, err
	}
	half := sendgroup.MessageFromProto(&client.Message{
		Topic: topic, Body: stored.Body, Properties: props, Flag: stored.Flag, SysFlag: stored.SysFlag & wire.BodyFlags,
		BornTimestamp: stored.BornTimestamp, BornHost: stored.BornHost.String(),
	})
	put := produce.Put{Messages: []produce.Message{half}, QueueID: int32(queueID) % max(data.WriteQueues, 1)}
	results, err := b.StoreBatch(ctx, &route.Batch{Put: put}, false)
	if err == nil && results[0].GetStatus() != client.StatusOK {
		err = wire.PutError(results[0])
	}
	return answer{}, err
}
