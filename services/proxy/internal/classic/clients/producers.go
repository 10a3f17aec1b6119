package clients

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// connProducerState is what a connection has said of its producers. The connection's lock guards it.
type connProducerState struct {
	senderID            string // marks its half messages, as the client's id is not known before its first heartbeat
	groups              []string
	txCheckRegistration *core.Producer
	language            string
	version             int32
}

// JoinProducerGroups has the connection get the transaction checks of further groups, and returns its id as a sender.
func (c *Conn) JoinProducerGroups(names ...string) (senderID string) {
	return c.changeProducerGroups(func(groups []string) []string { return append(groups, names...) })
}

// SetLibrary records the language and the version of the client's library.
func (c *Conn) SetLibrary(language string, version int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.producerState.language, c.producerState.version = language, version
}

// LeaveProducerGroup ends the transaction checks of one producer group.
func (c *Conn) LeaveProducerGroup(group string) {
	c.changeProducerGroups(func(groups []string) []string {
		return slices.DeleteFunc(groups, func(g string) bool { return g == group })
	})
}

// LeaveProducerGroups ends all transaction checks of the connection.
func (c *Conn) LeaveProducerGroups() {
	c.changeProducerGroups(func([]string) []string { return nil })
}

// changeProducerGroups sets the producer groups whose transaction checks a connection gets, and returns its id.
func (c *Conn) changeProducerGroups(change func(groups []string) []string) string {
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
		c.Env.Core.Producers.Add(p.txCheckRegistration, groups)
	}
	if before != nil {
		c.Env.Core.Producers.Remove(before)
	}
	return p.senderID
}

func (c *Conn) sendTransactionCheck(from *route.Broker, check *client.Check) bool {
	half, b := check.GetMessage(), c.Env.Brokers.ByName(from.Name)
	c.mu.Lock()
	has := slices.Contains(c.producerState.groups, half.GetMessage().GetProperties()[wire.PropProducerGroup])
	language := c.producerState.language
	c.mu.Unlock()
	if !has { // the client would ignore it, and the check would count
		return false
	}
	if !c.caller().May(rights.Pub, rights.Topic(half.GetMessage().GetTopic())) { // a producer group is only a name
		return false
	}
	e, id := c.NewRecordEncoder(b), half.GetMessage().GetProperties()[record.PropertyUniqueKey]
	e.OnlyIPv4 = language == frame.CPP.String()
	return c.Push(wire.CheckTransaction, map[string]string{
		"tranStateTableOffset": wire.Itoa(half.GetQueueOffset()), "commitLogOffset": wire.Itoa(half.GetOffset()),
		"msgId": id, "transactionId": id, "offsetMsgId": record.OffsetMessageID(e.StoreHost, half.GetOffset()),
		"topic": half.GetMessage().GetTopic(), "bname": b.Name,
	}, e.EncodeRecords(wire.RecordOf(half)))
}

// producerQueryTimeout is how long other proxies have to list their producers. Their number is not known.
const producerQueryTimeout = 300 * time.Millisecond

// ProducerInfo is a connection in a producer group.
type ProducerInfo struct {
	Group    string `json:"group"`
	ClientID string `json:"clientId"`
	Address  string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int32  `json:"version"`
}

// localProducers returns the connections of a producer group at this proxy. An empty name means all groups.
func (s *Service) localProducers(group string) (found []ProducerInfo) {
	for c, id := range s.allIDsByConn() {
		c.mu.Lock()
		p := c.producerState
		for _, name := range p.groups {
			if group == "" || name == group {
				found = append(found,
					ProducerInfo{name, id.clientID, c.RemoteAddrText, cmp.Or(p.language, "OTHER"), p.version})
			}
		}
		c.mu.Unlock()
	}
	return found
}

// answerProducerQuery sends this proxy's producers to another proxy that has asked for them.
func (s *Service) answerProducerQuery(b *brokers.Broker, question *frame.Command) {
	if found := s.localProducers(question.Fields["producerGroup"]); len(found) > 0 {
		s.AnswerOtherProxy(b, question, found)
	}
}

// Producers returns the clients of a producer group at all proxies. An empty name means all groups.
func (s *Service) Producers(ctx context.Context, r *requests.Request, group string) ([]ProducerInfo, error) {
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.AskOtherProxies(ctx, s.relayBroker(), "", transport.Frame{Command: question})
	defer done()
	found := s.localProducers(group)
	for over := time.After(producerQueryTimeout); err == nil; {
		select {
		case a := <-answers:
			var more []ProducerInfo
			err = json.Unmarshal(a.Body, &more)
			found = append(found, more...)
		case <-over:
			return dedupeByClient(found), nil
		}
	}
	return nil, err
}

// dedupeByClient removes duplicates, which arise because a client has a connection for each port.
func dedupeByClient(found []ProducerInfo) []ProducerInfo {
	order := func(a, b ProducerInfo) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	}
	slices.SortFunc(found, order)
	return slices.CompactFunc(found, func(a, b ProducerInfo) bool { return order(a, b) == 0 })
}
