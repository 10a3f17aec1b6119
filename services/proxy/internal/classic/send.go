package classic

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/internal/node"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// propGoShardingKey is what the Go client's hash selector chooses a queue by.
const propGoShardingKey = "SHARDING_KEY"

// sendNames are the names of a send's fields.
type sendNames struct {
	group, topic, queues, queueID, sysFlag, born, flag, properties, attempts, maxAttempts, batch string
}

var (
	shortNames = &sendNames{"a", "b", "d", "e", "f", "g", "h", "i", "j", "l", "m"}
	longNames  = &sendNames{
		"producerGroup", "topic", "defaultTopicQueueNums", "queueId", "sysFlag", "bornTimestamp", "flag", "properties",
		"reconsumeTimes", "maxReconsumeTimes", "batch",
	}
)

func (r *request) sendNames() *sendNames {
	if r.Code == sendWithLongNames || r.Code == replyWithLongNames {
		return longNames
	}
	return shortNames
}

// sends reports whether a request stores messages of a producer.
func (r *request) sends() bool { return isSend(r.Code) }

func isSend(code int32) bool {
	return code == sendWithLongNames || code == sendWithShortNames || code == sendBatch
}

// takeTurn is called by the connection's reader, so the sends to a queue are stored in their order of arrival.
func (r *request) takeTurn() {
	n := r.sendNames()
	q := turn.Queue{Broker: cmp.Or(r.Field("n"), r.Field("bname")), Topic: r.Field(n.topic), ID: r.Field(n.queueID)}
	r.conn.lines.Take(q, &r.turn)
}

// isBatch reports whether the body of a send is a list of messages.
func (r *request) isBatch() bool {
	batch := r.Field(r.sendNames().batch)
	return r.Code == sendBatch || batch == "true" || batch == "1" // the C++ library writes 1
}

// messages reads the messages of a send.
func (r *request) messages() (messages []node.Message) {
	n, err := r.sendNames(), error(nil)
	if len(r.body) > r.conn.s.o.MaxBody {
		r.fail(r.conn.s.errBodySize(len(r.body)))
		return nil
	}
	if r.isBatch() {
		messages, err = parseBatch(r.body, r.reserve)
	} else {
		messages = []node.Message{{Body: r.body, Flag: r.int32(n.flag)}}
		messages[0].Properties, err = parseProperties(r.sentProperties())
		if len(r.body) == 0 && !isRetry(r.Field(n.topic)) { // RocketMQ takes an empty body only in a batch
			err = errdefs.Invalid("body", "is empty")
		}
	}
	r.fail(err)
	topic := strings.Clone(r.topic(n.topic)) // tables keep the name, and must not keep the whole header
	sysFlag, born := r.int32(n.sysFlag)&bodyFlags, max(0, r.optional(n.born, 0))
	attempts := int32(min(max(r.optional(n.attempts, 0), 0), 1<<30))
	for i := range messages {
		m := &messages[i]
		m.Topic, m.SysFlag, m.BornTimestamp, m.BornHost, m.ReconsumeTimes = topic, sysFlag, born, r.conn.from, attempts
	}
	return messages
}

// sentProperties returns the properties of a send. A consumer's copy of a message may have grown beyond the limit.
func (r *request) sentProperties() string {
	n := r.sendNames()
	text := r.Field(n.properties)
	if len(text) <= record.MaxProperties || len(text) > 2*record.MaxProperties || !isRetry(r.Field(n.topic)) {
		return text
	}
	props := node.DecodeProperties([]byte(text))
	record.Fit(props)
	return string(node.EncodeProperties(props))
}

// uniqueKey returns the id that the client has given a send, which for a batch is no message's; "": none.
func (r *request) uniqueKey() (id string) {
	for pair := range strings.SplitSeq(r.Field(r.sendNames().properties), "\x02") {
		if value, ok := strings.CutPrefix(pair, record.PropertyUniqueKey+"\x01"); ok {
			id = value
		}
	}
	return id
}

// send stores messages in the queue that the client has chosen. The type of the topic is not checked, as a broker of
// RocketMQ does not check it for these clients.
func (s *Server) send(ctx context.Context, r *request) (answer, error) {
	n := r.sendNames()
	b, messages, queueID := r.broker(), r.messages(), r.int32(n.queueID)
	queues, maxAttempts := r.optional(n.queues, 0), r.optional(n.maxAttempts, -1)
	if r.err != nil {
		return answer{}, r.err
	}
	dropLiteQueues(messages)
	if err := cmp.Or(r.needLightQueues(messages), s.core.CheckCopies(ctx, r.who, messages...)); err != nil {
		return answer{}, err
	}
	if err := r.who.Send(ctx, len(messages), len(r.body)+len(r.Field(n.properties))); err != nil {
		return answer{}, err
	}
	first := &messages[0]
	if isRetry(first.Topic) && len(messages) == 1 { // a consumer whose send back has failed
		group := strings.TrimPrefix(first.Topic, rocketmq.RetryPrefix)
		result, err := s.retrySent(ctx, r.conn, b, group, first.Proto(), maxAttempts)
		if err != nil {
			return answer{}, err
		}
		return r.sent(b, first.Topic, []*client.Result{result})
	}
	t, queueID, refusal := s.destination(ctx, r.who, b, first.Topic, queueID, queues)
	if refusal != nil && !r.OneWay() && (!r.mayBeOneWay() || !outage(refusal)) {
		return answer{}, refusal
	}
	batch, err := s.batchOf(ctx, r, t, b, messages)
	if err != nil {
		return answer{}, err
	}
	if share, _ := t.At(b.Broker); batch.HasPriority {
		queueID = share.PriorityQueue(batch.Priority)
	}
	if batch.Half {
		r.speaksForClient()
		s.beginTransaction(r.conn, first, r.Field(n.group))
	}
	// The client may not have sent a heartbeat yet.
	if id := first.Property(propReplyTo); id != "" && len(id) <= rocketmq.MaxClassicClientID {
		first.SetProperty(propReplyTo, s.introduce(r, id)) // the reply repeats it
	}
	return r.store(ctx, t, b, queueID, batch, refusal)
}

// batchOf returns the messages of a send as they are stored in a topic.
func (s *Server) batchOf(
	ctx context.Context, r *request, t route.Topic, b *broker, messages []node.Message,
) (route.Batch, error) {
	r.markSentOn(t, b, messages)
	batch := route.Batch{Messages: messages, Listed: r.isBatch(), Turn: &r.turn}
	if first := &messages[0]; !batch.Listed {
		batch.Timed = timed(first)
		batch.Half = strings.EqualFold(first.Property(record.PropertyTransactionMessage), "true")
	}
	takePriority(t, &batch)
	return batch, s.enterLiteTopics(ctx, t, messages)
}

// store puts the batch of a send, and answers. With a refusal from b, only another broker group can take the batch.
func (r *request) store(
	ctx context.Context, t route.Topic, b *broker, queueID int32, batch route.Batch, refusal error,
) (answer, error) {
	if r.OneWay() {
		return answer{}, b.putOneWay(ctx, t, queueID, batch, refusal)
	}
	results, err := []*client.Result(nil), refusal
	if refusal == nil {
		results, err = b.put(ctx, queueID, batch, t.Spares(b.Broker))
	}
	if !route.Final(results, err) && r.mayBeOneWay() && !needsItsQueue(batch) && t.Spares(b.Broker) {
		results, err = b.divert(ctx, t, queueID, batch)
	}
	if err != nil {
		return answer{}, err
	}
	return r.sent(b, batch.Messages[0].Topic, results)
}

// needsItsQueue reports whether a batch had better fail than go to another broker group.
func needsItsQueue(batch route.Batch) bool {
	return batch.Half || batch.Messages[0].Property(propGoShardingKey) != ""
}

// divert stores a batch in another broker group, even if the time of its request is over.
func (b *broker) divert(
	ctx context.Context, t route.Topic, queueID int32, batch route.Batch,
) ([]*client.Result, error) {
	batch.Turn.End()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTime)
	defer cancel()
	results, err := b.s.core.Divert(ctx, t, b.Broker, queueID, batch)
	if err == nil {
		b.s.countSent(results)
	}
	return results, err
}

// oneWayTries of requestTime each outlast an election.
const oneWayTries = 3

// putOneWay stores a batch whose client learns of no failure, and so repeats nothing. What b cannot take, or refuses,
// goes to another broker group where the topic allows that; else it waits for b's next master.
func (b *broker) putOneWay(ctx context.Context, t route.Topic, queueID int32, batch route.Batch, refusal error) error {
	results, err := []*client.Result(nil), refusal
	batch.Begin()
	for try := 1; ; try++ {
		spared := !batch.Half && t.Spares(b.Broker)
		if refusal == nil && (!spared || !b.Down()) {
			if results, err = b.put(ctx, queueID, batch, false); route.Final(results, err) {
				break
			}
			batch.End(results, err)
			batch.Turn.Repeat()
		}
		if spared {
			results, err = b.divert(ctx, t, queueID, batch)
			break
		}
		if refusal != nil || try == oneWayTries || b.Gone() || isClosed(b.s.stopping) {
			break
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), requestTime) //nolint:fatcontext // twice at most
		defer cancel()
	}
	if err == nil && !client.Stored(results[0].GetStatus()) {
		return putError(results[0])
	}
	return err
}

func timed(m *node.Message) (is bool) {
	record.EachProperty(m.Properties, func(name, _ []byte) bool {
		switch string(name) {
		case record.PropertyTimerDeliverMs, record.PropertyTimerDelayMs, record.PropertyTimerDelaySec:
			is = true
		}
		return !is
	})
	return is
}

// destination returns the topic and the queue of a send. The topic is also returned with a refusal.
func (s *Server) destination(
	ctx context.Context, who access.Caller, b *broker, topic string, queueID int32, queues int64,
) (route.Topic, int32, error) {
	fits := func(t route.Topic, share route.Share) bool { return max(queueID, 0) < t.Accepting(share) }
	t, share, err := s.share(ctx, b, topic, fits)
	if errors.Is(err, route.ErrNoTopic) && (s.o.CreateTopics || topic == b.Name) {
		if err = who.Creating(topic, func() error { return s.createTopic(ctx, b, t, topic, queues) }); err == nil {
			t, share, err = s.share(ctx, b, topic, fits)
		}
	}
	switch {
	case err != nil:
	case share.RefusesSends():
		err = route.ErrClosed.With("broker", b.Name)
	case t.Accepting(share) == 0:
		err = refuse(noPermission, "the topic may not be written; `tandemctl topic update %s --perm rw`", topic)
	case !fits(t, share):
		err = refuse(notAvailable, "the topic %s has no write queue %d", topic, queueID)
	case queueID < 0:
		queueID = rand.Int32N(min(cmp.Or(share.Writable, t.Accepting(share)), max(share.Config.GetReadQueues(), 1)))
	}
	return t, queueID, err
}

// createTopic creates a topic at b. One that is new to all broker groups is created in the others too, or the client's
// next route would have only the first.
func (s *Server) createTopic(ctx context.Context, b *broker, t route.Topic, topic string, asked int64) error {
	if topic == b.Name { // `clusterRT` and `sendMsgStatus` send there
		return b.EnsureTopic(ctx, topic, 1)
	}
	if s.core.Retiring(ctx, b.Broker) {
		return refuse(notAvailable, "the broker group %s is being retired, and gets no new topic", b.Name)
	}
	queues := s.o.Queues
	if asked > 0 {
		queues = int32(min(asked, int64(queues)))
	}
	return cmp.Or(route.DoAll(s.brokers, func(other *broker) error {
		if other == b {
			return b.EnsureTopic(ctx, topic, queues)
		}
		if len(t.Shares) == 0 && !other.Down() && !s.core.Retiring(ctx, other.Broker) {
			s.logFailure("CreateTopic", nil, other.EnsureTopic(ctx, topic, queues)) // its first send tries again
		}
		return nil
	})...)
}

// put stores a batch. A delay level above the storage's highest becomes that one, as in RocketMQ.
func (b *broker) put(ctx context.Context, queueID int32, batch route.Batch, elsewhere bool) ([]*client.Result, error) {
	began := time.Now()
	b.sends.length.Add(1)
	results, err := b.Put(ctx, queueID, batch, elsewhere)
	b.leaveQueue(began, err == nil && results[0].GetStatus() == client.StatusOK)
	if e := errdefs.As(err); e != nil && strings.HasSuffix(e.Field, "[DELAY]") && e.Meta["max"] != "" {
		m := batch.Messages[0]
		if _, invalid := strconv.ParseUint(m.Property(record.PropertyDelay), 10, 31); invalid == nil {
			m.SetProperty(record.PropertyDelay, e.Meta["max"])
			batch.Messages = append([]node.Message{m}, batch.Messages[1:]...)
			results, err = b.Put(ctx, queueID, batch, elsewhere)
		}
	}
	if err == nil {
		b.s.countSent(results)
	}
	return results, err
}

func (s *Server) countSent(results []*client.Result) {
	if results[0].GetStatus() == client.StatusOK {
		s.core.Sent.Add(int64(len(results)))
	}
}

// maxAnsweredIDs keeps the answer to a batch within a frame. No batch of the default maxMessageSize has more messages.
const maxAnsweredIDs = 1 << 18

// sent returns the answer to a send.
func (r *request) sent(b *broker, topic string, results []*client.Result) (answer, error) {
	first := results[0]
	a := answer{remark: first.GetReason()}
	switch first.GetStatus() {
	case client.StatusOK:
	case client.StatusFlushDiskTimeout:
		a.code = flushDiskTimeout
	case client.StatusFlushSlaveTimeout:
		a.code = flushSlaveTimeout
	case client.StatusSlaveNotAvailable:
		a.code = slaveNotAvailable
	case client.StatusMessageIllegal:
		return a, refuse(messageIllegal, "%s", first.GetReason())
	default:
		return a, putError(first)
	}
	host := r.conn.storeHost(b)
	ids := make([]string, 0, 1) // on the stack, unless it is a batch
	for _, result := range results[:min(len(results), maxAnsweredIDs)] {
		ids = append(ids, record.OffsetMessageID(host, result.GetOffset()))
	}
	id := r.uniqueKey() // RocketMQ returns it for every send
	if first.GetTransactionId() != "" {
		id = first.GetMessageId()
	}
	a.list = []frame.Field{
		{Name: propRegion, Value: region},
		{Name: "TRACE_ON", Value: "true"},
		{Name: "msgId", Value: strings.Join(ids, ",")},
		{Name: "queueId", Value: itoa(first.GetQueueId())},
		{Name: "queueOffset", Value: itoa(max(0, first.GetQueueOffset()))},
		{Name: "transactionId", Value: id},
	}
	if id == "" {
		a.list = a.list[:len(a.list)-1]
	}
	if handle := first.GetRecallHandle(); handle != "" {
		// Clients read the broker group from RocketMQ's form, where the last word is a message id.
		text := strings.Join([]string{"v1", topic, b.Name, "0", handle}, " ")
		a.list = append(a.list, frame.Field{Name: "recallHandle", Value: base64.URLEncoding.EncodeToString([]byte(text))})
	}
	return a, nil
}

func putError(r *client.Result) error {
	return errdefs.New(errdefs.Unavailable, client.StatusName(r.GetStatus()), cmp.Or(r.GetReason(), "the send failed")).
		WithRemedy("see `tandemctl status`")
}

// recall removes a timed message that still waits.
func (s *Server) recall(ctx context.Context, r *request) (answer, error) {
	topic := r.topic("topic")
	text, err := base64.URLEncoding.DecodeString(r.text("recallHandle"))
	words := strings.Split(string(text), " ")
	if err != nil || len(words) != 5 || s.broker(words[2]) == nil {
		r.fail(errdefs.Invalid("recallHandle", "is of no broker group of this proxy").WithRemedy("pass it on unchanged"))
	}
	if r.err != nil {
		return answer{}, r.err
	}
	id, err := s.broker(words[2]).Producer.Recall(ctx, topic, words[4])
	return answer{fields: map[string]string{"msgId": id}}, err
}
