package classic

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// innerProducerGroup is the group that every Java client has for its own sends.
const innerProducerGroup = "CLIENT_INNER_PRODUCER"

// connProducerState is what a connection has said of its producers. The connection's lock guards it.
type connProducerState struct {
	senderID            string // marks its half messages, as the client's id is not known before its first heartbeat
	groups              []string
	txCheckRegistration *core.Producer
	language            string
	version             int32
}

// changeProducerGroups sets the producer groups whose transaction checks a connection gets, and returns its id.
func (s *Server) changeProducerGroups(c *conn, change func(groups []string) []string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.producerState
	groups := slices.Compact(slices.Sorted(slices.Values(change(slices.Clone(p.groups)))))
	if groups = groups[:min(len(groups), core.MaxTopics)]; slices.Equal(groups, p.groups) {
		return p.senderID
	}
	before := p.txCheckRegistration
	p.senderID, p.groups, p.txCheckRegistration = cmp.Or(p.senderID, "classic-"+rand.Text()), groups, nil
	if len(groups) > 0 {
		p.txCheckRegistration = &core.Producer{ID: p.senderID, Ask: c.sendTransactionCheck}
		s.core.Producers.Add(p.txCheckRegistration, groups)
	}
	if before != nil {
		s.core.Producers.Remove(before)
	}
	return p.senderID
}

func (s *Server) forgetProducer(c *conn) {
	s.changeProducerGroups(c, func([]string) []string { return nil })
}

// IsProducerGroup reports whether a name is a legal producer group of an application.
func IsProducerGroup(group string) bool {
	at, _ := rocketmq.Illegal(group)
	return at < 0 && group != "" && len(group) <= rocketmq.MaxGroup && group != innerProducerGroup
}

// markHalfMessageSender marks a half message, so that its checks go to this connection first. A message that was
// consumed and is forwarded still names the group of its first producer, and only that group can answer for it.
func (s *Server) markHalfMessageSender(c *conn, m *node.Message, own string) {
	own = strings.Clone(own) // The stored name must not keep the whole header alive.
	if group := cmp.Or(m.Property(propProducerGroup), own); group == own && IsProducerGroup(own) {
		m.SetProperty(propProducerGroup, own)
		// The Go client keeps the delay level of a consumed message when it begins a transaction with it.
		if m.Property(record.PropertyConsumed) != "" && m.Property(record.PropertyDelay) != "" && m.ReconsumeTimes == 0 {
			m.SetProperty(record.PropertyDelay, "0")
		}
		id := s.changeProducerGroups(c, func(gs []string) []string { return append(gs, own) })
		m.SetProperty(rocketmq.PropertySender, id)
	}
}

func (c *conn) sendTransactionCheck(from *route.Broker, check *client.Check) bool {
	half, b := check.GetMessage(), c.server.brokerByName(from.Name)
	c.mu.Lock()
	has := slices.Contains(c.producerState.groups, half.GetMessage().GetProperties()[propProducerGroup])
	language := c.producerState.language
	c.mu.Unlock()
	if !has { // the client would ignore it, and the check would count
		return false
	}
	if !c.caller().May(rights.Pub, rights.Topic(half.GetMessage().GetTopic())) { // a producer group is only a name
		return false
	}
	e, id := c.newRecordEncoder(b), half.GetMessage().GetProperties()[record.PropertyUniqueKey]
	e.onlyIPv4 = language == frame.CPP.String()
	e.appendRecord(recordViewOf(half))
	_, sent := c.pushRequest(checkTransaction, map[string]string{
		"tranStateTableOffset": itoa(half.GetQueueOffset()), "commitLogOffset": itoa(half.GetOffset()),
		"msgId": id, "transactionId": id, "offsetMsgId": record.OffsetMessageID(e.storeHost, half.GetOffset()),
		"topic": half.GetMessage().GetTopic(), "bname": b.Name,
	}, e.out, nil)
	return sent
}

// endTransaction commits a transaction or rolls it back. Clients do not wait, so a check repairs a failure.
func (s *Server) endTransaction(ctx context.Context, r *Request) (Answer, error) {
	b, first := r.transactionBroker()
	group, offset, id := r.RequiredField("producerGroup"), r.OffsetField("commitLogOffset"), r.RequiredField("msgId")
	decision := client.Undecided
	switch outcome := r.Int32Field("commitOrRollback"); outcome {
	case record.TransactionNone:
	case record.TransactionCommit:
		decision = client.Commit
	case record.TransactionRollback:
		decision = client.RollBack
	default:
		r.RecordErr(errdefs.Invalid("commitOrRollback", "%d is none of 0, 8 and 12", outcome))
	}
	if r.Err != nil || decision == client.Undecided {
		return Answer{}, r.Err
	}
	if !r.Caller.Unrestricted() { // older clients name no topic, and newer ones leave out its namespace
		half, err := b.MessageAtOffset(ctx, offset)
		if err == nil {
			err = r.authorizeStoredTopic(rights.Pub, RealTopic(half), offset)
		}
		if err != nil {
			return Answer{}, err
		}
	}
	checked := r.Field("fromTransactionCheck")
	ending := &client.Ending{
		Offset: &offset, MessageId: id, ProducerGroup: group, Outcome: decision,
		FromCheck: checked == "true" || checked == "1", // the C++ library writes 1
	}
	err := b.TxAndRecallClient.End(ctx, ending)
	// A master of release 4 answers a duplicate half message with the first copy's id as the transaction id.
	if errdefs.ClassOf(err) == errdefs.NotFound && first != "" && first != id {
		ending.MessageId = first
		err = b.TxAndRecallClient.End(ctx, ending)
	}
	if errors.Is(err, client.ErrTransactionShared) { // such a master will ask the producer again
		err = nil
	}
	return Answer{}, err
}
