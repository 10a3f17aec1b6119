package sends

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// propGoShardingKey is what the Go client's hash selector chooses a queue by.
const propGoShardingKey = "SHARDING_KEY"

// sendFieldNames are the names of a send's header fields, which have a long and a short form.
type sendFieldNames struct {
	producerGroup, topic, defaultQueues, queueID, sysFlag, bornTime, flag, properties,
	reconsumeTimes, maxReconsumeTimes, batch string
}

var (
	shortNames = &sendFieldNames{"a", "b", "d", "e", "f", "g", "h", "i", "j", "l", "m"}
	longNames  = &sendFieldNames{
		"producerGroup", "topic", "defaultTopicQueueNums", "queueId", "sysFlag", "bornTimestamp", "flag", "properties",
		"reconsumeTimes", "maxReconsumeTimes", "batch",
	}
)

func fieldNamesOf(code int32) *sendFieldNames {
	if code == wire.SendWithLongNames || code == wire.ReplyWithLongNames {
		return longNames
	}
	return shortNames
}

// sendRequest is the part of a send that is never reused, as other sends may still look at its ticket.
type sendRequest struct {
	requests.Request
	conn             *Conn
	orderTicket      sendorder.Ticket // orders the send among the sends to its queue
	clientFirstTryAt time.Time        // when the first try of the send came
	bodyTurn         *overload.Turn   // is set for a large body
	isPrepaid        bool             // its bytes and one message were counted in the quota before the body was read
}

func (r *sendRequest) sendFieldNames() *sendFieldNames { return fieldNamesOf(r.Code) }

// takeOrderingTicket keeps the sends to a queue in their order of arrival. The connection's reader calls it.
func (r *sendRequest) takeOrderingTicket() {
	n := r.sendFieldNames()
	q := sendorder.Queue{Broker: cmp.Or(r.Field("n"), r.Field("bname")), Topic: r.Field(n.topic), ID: r.Field(n.queueID)}
	r.conn.sendOrder.Take(q, &r.orderTicket)
}

// isBatch reports whether the body of a send is a list of messages.
func (r *sendRequest) isBatch() bool {
	batch := r.Field(r.sendFieldNames().batch)
	return r.Code == wire.SendBatch || batch == "true" || batch == "1" // the C++ library writes 1
}

// parseMessages reads the messages of a send. A single one is appended to the empty list.
func (r *sendRequest) parseMessages(messages []produce.Message) []produce.Message {
	n, err := r.sendFieldNames(), error(nil)
	if t := r.conn.Env.Transport; len(r.Body) > t.Options().MaxBody {
		r.RecordErr(t.BodySizeError(len(r.Body)))
		return nil
	}
	if r.isBatch() {
		messages, err = parseBatch(r.Body, r.ReserveMemory)
	} else {
		messages = append(messages, produce.Message{Body: r.Body, Flag: r.Int32Field(n.flag)})
		messages[0].Properties, err = parseProperties(r.sentProperties())
		if len(r.Body) == 0 && !wire.IsRetryTopic(r.Field(n.topic)) { // RocketMQ takes an empty body only in a batch
			err = errdefs.Invalid("body", "is empty")
		}
	}
	r.RecordErr(err)
	topic := strings.Clone(r.TopicField(n.topic)) // tables keep the name, and must not keep the whole header
	sysFlag, born := r.Int32Field(n.sysFlag)&wire.BodyFlags, max(0, r.IntFieldOr(n.bornTime, 0))
	attempts := int32(min(max(r.IntFieldOr(n.reconsumeTimes, 0), 0), 1<<30))
	for i := range messages {
		m := &messages[i]
		m.Topic, m.SysFlag, m.ReconsumeTimes = topic, sysFlag, attempts
		m.BornTimestamp, m.BornHost = born, r.conn.RemoteAddr
	}
	return messages
}

// sentProperties returns the properties of a send. A consumer's copy of a message may have grown beyond the limit.
func (r *sendRequest) sentProperties() string {
	n := r.sendFieldNames()
	text := r.Field(n.properties)
	if len(text) <= record.MaxProperties || len(text) > 2*record.MaxProperties || !wire.IsRetryTopic(r.Field(n.topic)) {
		return text
	}
	props := sendgroup.DecodeProperties([]byte(text))
	record.Fit(props)
	return string(sendgroup.EncodeProperties(props))
}

// uniqueKey returns the id that the client has given a send, or "". A batch has an id of its own.
func (r *sendRequest) uniqueKey() (id string) {
	for pair := range strings.SplitSeq(r.Field(r.sendFieldNames().properties), "\x02") {
		if value, ok := strings.CutPrefix(pair, record.PropertyUniqueKey+"\x01"); ok {
			id = value
		}
	}
	return id
}

// pendingSend is a send on its way through the steps authorizeAndParse, findDestination, prepareBatch and store. It is
// stored in the queue that the client has chosen, unless its lite topic has another home. The type of the topic is not
// checked, as a broker of RocketMQ does not check it for these clients.
type pendingSend struct {
	*sendRequest
	ctx   context.Context //nolint:containedctx // No goroutine waits for a usual send.
	span  trace.Span      // is nil unless its trace is recorded.
	trail produce.Trail   // is kept otherwise, if the proxy traces.

	broker                            *brokers.Broker
	messages                          []produce.Message
	queueID                           int32
	autoCreateQueueCount, maxAttempts int64
	quotaWait                         time.Duration // is the time until the turn that chargeQuota has reserved.

	topicRoute      route.Topic
	chosenBrokerErr error // says that only another broker group can take the send.
	batch           route.Batch
	firstPutTry     produce.Try
	putResults      []*client.Result
	liteRouting

	// This is the memory for the header and the message of a usual send.
	header           frame.Command
	headerFieldsBuf  [16]frame.Field
	singleMessageBuf [1]produce.Message
}

var sendPool = sync.Pool{New: func() any { return new(pendingSend) }}

func newPendingSend() *pendingSend {
	return sendPool.Get().(*pendingSend) //nolint:errcheck // The pool holds nothing else.
}

// recycle frees an answered send that was confirmed, or never reached a storage. After any other outcome, a storage
// that hangs may still read its messages.
func (x *pendingSend) recycle() {
	x.RecycleBody()
	*x = pendingSend{}
	sendPool.Put(x)
}

// parseSend reads the fields and the messages of a send. It does not wait.
func (x *pendingSend) parseSend() error {
	r, n := x.sendRequest, x.sendFieldNames()
	x.broker, x.messages, x.queueID = r.Broker(), r.parseMessages(x.singleMessageBuf[:0]), r.Int32Field(n.queueID)
	x.autoCreateQueueCount, x.maxAttempts = r.IntFieldOr(n.defaultQueues, 0), r.IntFieldOr(n.maxReconsumeTimes, -1)
	if r.Err != nil {
		return r.Err
	}
	dropClientSetLiteQueues(x.messages)
	return r.authorizeLightQueues(x.messages)
}

func (x *pendingSend) bodyBytes() (n int) {
	for i := range x.messages {
		n += len(x.messages[i].Body)
	}
	return n
}

// isConsumerRetry reports whether the send is the retry of a consumer whose send back has failed.
func (x *pendingSend) isConsumerRetry() bool {
	return len(x.messages) == 1 && wire.IsRetryTopic(x.messages[0].Topic)
}

// findDestination waits for the sender's quota, and finds the topic and the queue.
func (x *pendingSend) findDestination() error {
	s := x.conn.service
	if err := s.env.Core.CheckCopies(x.ctx, x.Caller, x.messages...); err != nil {
		return err
	}
	err := x.awaitQuota()
	if err != nil || x.isConsumerRetry() {
		return err
	}
	name := x.messages[0].Topic
	x.topicRoute, x.queueID, x.chosenBrokerErr = s.resolveSendQueue(x.ctx, &x.Request, x.broker, name,
		x.queueID, x.autoCreateQueueCount)
	if x.chosenBrokerErr == nil || x.OneWay() || x.MayBeOneWay() && requests.IsOutage(x.chosenBrokerErr) {
		return x.routeToHome()
	}
	return x.chosenBrokerErr
}

// prepareBatch gives the messages the form in which they are stored in their topic.
func (x *pendingSend) prepareBatch() error {
	s, first, batch := x.conn.service, &x.messages[0], &x.batch
	batch.ShardKey, batch.Sender, batch.Unrefusable = x.conn.ID, x.conn, x.MayBeOneWay()
	if x.span == nil && x.conn.Env.Tracer != nil {
		batch.Trail = &x.trail
	}
	if x.isConsumerRetry() { // storeRetry makes its message, and chooses its queue.
		return nil
	}
	x.markForwardedForDedup(x.topicRoute, x.broker, x.messages)
	batch.Messages, batch.SentAsBatch = x.messages, x.isBatch()
	batch.QueueID, batch.OrderTicket = x.queueID, &x.orderTicket
	if x.hasHomeBroker {
		batch.OrderTicket = &x.homeOrderTicket
	}
	asked := sendOptionsOf(first)
	batch.Timed, batch.Half = asked.isTimed && !batch.SentAsBatch, asked.isHalf && !batch.SentAsBatch
	if asked.hasPriority {
		setBatchPriority(x.topicRoute, batch)
	}
	if err := s.setLiteQueueProperty(x.ctx, x.topicRoute, x.messages); err != nil {
		return err
	}
	if batch.HasPriority {
		data, _ := x.topicRoute.QueuesAt(x.broker.Broker)
		batch.QueueID = data.QueueForPriority(batch.Priority)
	}
	if batch.Half {
		x.conn.client.RememberCaller(x.Caller)
		x.conn.markHalfMessageSender(first, x.Field(x.sendFieldNames().producerGroup))
	}
	// The client may not have sent a heartbeat yet.
	if id := asked.replyToClientID; id != "" && len(id) <= rocketmq.MaxClassicClientID {
		first.SetProperty(propReplyTo, x.conn.client.Register(x.Caller, id)) // The reply repeats it.
	}
	return nil
}

// store puts the batch, and keeps the results unless the send is one-way.
func (x *pendingSend) store() error {
	s, b, batch := x.conn.service, x.broker, &x.batch
	if x.isConsumerRetry() {
		result, err := x.storeClientRetry()
		x.putResults = []*client.Result{result}
		return err
	}
	if x.homeByMessage != nil {
		return x.storeAtHomes()
	}
	if x.OneWay() {
		return s.putOneWay(x.ctx, b, x.topicRoute, batch, x.chosenBrokerErr)
	}
	err := x.chosenBrokerErr
	if err == nil {
		x.putResults, err = b.StoreBatch(x.ctx, batch, b.Down() && x.topicRoute.CanSendElsewhere(b.Broker))
	}
	if !route.IsFinalOutcome(x.putResults, err) && x.MayBeOneWay() && !isPinnedToQueue(batch) &&
		x.topicRoute.CanSendElsewhere(b.Broker) {
		x.putResults, err = s.storeAtOtherBroker(x.ctx, b, x.topicRoute, batch)
	}
	return err
}

// isPinnedToQueue reports whether a batch should fail rather than go to another broker group.
func isPinnedToQueue(batch *route.Batch) bool {
	return batch.Half || batch.Messages[0].Property(propGoShardingKey) != ""
}

// storeAtOtherBroker stores a batch in another broker group, even if the time of its request is over.
func (s *Service) storeAtOtherBroker(
	ctx context.Context, b *brokers.Broker, t route.Topic, batch *route.Batch,
) ([]*client.Result, error) {
	batch.OrderTicket.End()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requests.Timeout)
	defer cancel()
	results, err := s.env.Core.DivertBatch(ctx, t, b.Broker, batch)
	if err == nil {
		b.CountSent(results)
	}
	return results, err
}

// oneWayTries is how often a one-way send is tried. With requests.Timeout for each, the tries outlast an election.
const oneWayTries = 3

// putOneWay stores a batch whose client learns of no failure, and so repeats nothing. What b cannot take, or refuses,
// goes to another broker group where the topic allows that; else it waits for b's next master.
func (s *Service) putOneWay(
	ctx context.Context, b *brokers.Broker, t route.Topic, batch *route.Batch, refusal error,
) error {
	results, err := []*client.Result(nil), refusal
	batch.EnsurePutID()
	for try := 1; ; try++ {
		spared := !batch.Half && t.CanSendElsewhere(b.Broker)
		if batch.AwaitsAppend() || refusal == nil && (!spared || !b.Down()) {
			if results, err = b.StoreBatch(ctx, batch, false); route.IsFinalOutcome(results, err) {
				break
			}
			batch.RecordOutcome(results, err)
			batch.OrderTicket.Repeat()
		}
		if spared {
			results, err = s.storeAtOtherBroker(ctx, b, t, batch)
			break
		}
		if refusal != nil || try == oneWayTries || b.InLongOutage() || s.env.Transport.IsStopping() {
			break
		}
		var cancel context.CancelFunc
		//nolint:fatcontext // twice at most
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), requests.Timeout)
		defer cancel()
	}
	if err == nil && !client.Stored(results[0].GetStatus()) {
		return wire.PutError(results[0])
	}
	return err
}

// sendOptions is what the properties of a message ask of the proxy.
type sendOptions struct {
	isTimed, isHalf, hasPriority bool
	replyToClientID              string
}

func sendOptionsOf(m *produce.Message) (w sendOptions) {
	record.EachProperty(m.Properties, func(name, value []byte) bool {
		switch string(name) {
		case record.PropertyTimerDeliverMs, record.PropertyTimerDelayMs, record.PropertyTimerDelaySec:
			w.isTimed = true
		case record.PropertyTransactionMessage:
			w.isHalf = strings.EqualFold(string(value), "true")
		case rocketmq.PropertyPriority:
			w.hasPriority = true
		case propReplyTo:
			w.replyToClientID = string(value)
		}
		return true
	})
	return w
}
