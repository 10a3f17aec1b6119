package classic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// maxRelayedFrame is the size of the largest frame that goes to another proxy. Together with its recipient's id, such a
// frame fits into one message to a coordinator.
const maxRelayedFrame = grpcx.DefaultMaxMessage - 2*rocketmq.MaxClassicClientID

// relayedFrame is a request or an answer that the proxy passes on to a client or to another proxy.
type relayedFrame struct {
	*frame.Command
	body []byte
}

// clientRegistry finds a client by its id, also at another proxy.
type clientRegistry struct {
	mu                  sync.Mutex
	byClientID          connsByName
	byReplyID           connsByName // by the id under which a client gets replies (Caller.AccountScopedID)
	idsByConn           map[*conn]clientIDs
	awaitedProxyAnswers map[string]chan relayedFrame // for answers from other proxies, by the request's random token
}

type clientIDs struct{ clientID, replyID string }

// connsByName has connections by a name, the newest last.
type connsByName map[string][]*conn

func (n connsByName) remove(name string, c *conn) {
	if n[name] = slices.DeleteFunc(n[name], func(x *conn) bool { return x == c }); len(n[name]) == 0 {
		delete(n, name)
	}
}

func newClientRegistry() *clientRegistry {
	return &clientRegistry{
		byClientID: connsByName{}, byReplyID: connsByName{}, idsByConn: map[*conn]clientIDs{},
		awaitedProxyAnswers: map[string]chan relayedFrame{},
	}
}

// registerClient records the first client id that a connection names, and returns the id for the client's replies.
func (s *Server) registerClient(r *Request, id string) (own string) {
	r.rememberCaller()
	cs, c, own := s.clients, r.conn, r.Caller.AccountScopedID(id)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if _, known := cs.idsByConn[c]; !known {
		cs.idsByConn[c], cs.byClientID[id], cs.byReplyID[own] = clientIDs{id, own},
			append(cs.byClientID[id], c), append(cs.byReplyID[own], c)
		s.connectCoordinators()
	}
	if cs.idsByConn[c].clientID != id { // The client forwards the request of another client.
		return id
	}
	return cs.idsByConn[c].replyID
}

func (cs *clientRegistry) remove(c *conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.byClientID.remove(cs.idsByConn[c].clientID, c)
	cs.byReplyID.remove(cs.idsByConn[c].replyID, c)
	delete(cs.idsByConn, c)
}

// recipientConn returns the newest connection of the client that a request is for, or nil. Any account can claim any
// id, so a reply goes only to the account that has asked, and a tool's request only to one that may be in the group.
func (s *Server) recipientConn(id string, question *frame.Command) *conn {
	cs, reply := s.clients, question.Code == pushReply
	cs.mu.Lock()
	found := cs.byClientID[id]
	if reply {
		found = cs.byReplyID[id]
	}
	found = slices.Clone(found)
	cs.mu.Unlock()
	for _, c := range slices.Backward(found) {
		if !syncx.IsClosed(c.closed) &&
			(reply || c.caller().May(rights.Sub, rights.Group(question.Fields["consumerGroup"]))) {
			return c
		}
	}
	return nil
}

// HasClient reports whether the client that a request is for is connected to this proxy.
func (s *Server) HasClient(id string, header *frame.Command) bool {
	return s.recipientConn(id, header) != nil
}

// connsByReplyID returns the connections of a client, by the id for its replies.
func (cs *clientRegistry) connsByReplyID(id string) []*conn {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Clone(cs.byReplyID[id])
}

func (cs *clientRegistry) allIDsByConn() map[*conn]clientIDs {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return maps.Clone(cs.idsByConn)
}

func errClientUnreachable(id string) error {
	return Refuse(SystemError, "the client %.255q is not connected, or has not answered", id)
}

// askOtherProxies sends a request through a coordinator to all other proxies, with a token for the answers as its
// remark. id names the client to ask; an empty id asks the proxies themselves. The caller must always call done.
func (b *Broker) askOtherProxies(
	ctx context.Context, id string, question relayedFrame,
) (_ <-chan relayedFrame, done func(), _ error) {
	cs, answers := b.server.clients, make(chan relayedFrame, 16)
	question.Remark = rand.Text()
	cs.mu.Lock()
	cs.awaitedProxyAnswers[question.Remark] = answers
	cs.mu.Unlock()
	return answers, func() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		delete(cs.awaitedProxyAnswers, question.Remark)
	}, b.sendToOtherProxies(ctx, id, question)
}

// AskClient sends a request to a client at any proxy, and returns its answer.
func (s *Server) AskClient(ctx context.Context, id string, header *frame.Command, body []byte) (Answer, error) {
	a, err := s.forwardToClient(ctx, id, relayedFrame{header, body})
	if err != nil {
		return Answer{}, err
	}
	return Answer{Code: Code(a.Code), Remark: a.Remark, Body: a.body}, nil
}

func (s *Server) forwardToClient(ctx context.Context, id string, question relayedFrame) (relayedFrame, error) {
	if c := s.recipientConn(id, question.Command); c != nil {
		return c.askClient(ctx, id, question)
	}
	answers, done, err := s.relayBroker().askOtherProxies(ctx, id, question)
	defer done()
	if err != nil {
		return relayedFrame{}, err
	}
	select {
	case a := <-answers:
		return a, nil
	case <-ctx.Done():
		return relayedFrame{}, errClientUnreachable(id)
	}
}

func (c *conn) askClient(ctx context.Context, id string, question relayedFrame) (relayedFrame, error) {
	answers := make(chan relayedFrame, 1)
	if opaque, sent := c.pushRequest(question.Code, question.Fields, question.body, answers); sent {
		defer c.deliverAnswer(relayedFrame{Command: &frame.Command{Opaque: opaque}}) // removes the pending entry
		select {
		case a := <-answers:
			return a, nil
		case <-c.closed:
		case <-ctx.Done():
		}
	}
	return relayedFrame{}, errClientUnreachable(id)
}

// deliverAnswer passes a client's answer to the goroutine that waits for it.
func (c *conn) deliverAnswer(a relayedFrame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to := c.awaitedClientAnswers[a.Opaque]; to != nil {
		delete(c.awaitedClientAnswers, a.Opaque)
		to <- a
	}
}

func (b *Broker) sendToOtherProxies(ctx context.Context, to string, p relayedFrame) error {
	content := append(frame.Append(nil, p.Command, len(p.body)), p.body...)
	if len(content) > maxRelayedFrame {
		return errdefs.Invalid("body", "has %d bytes; %d can go to a client of another proxy", len(content), maxRelayedFrame)
	}
	b.server.connectCoordinators()
	select {
	case b.notesToOtherProxies <- &configsyncv1.ClientNote{ClientId: to, Content: content}:
		return nil
	case <-ctx.Done():
		return errClientUnreachable(to)
	}
}

// handleRelayedFrame handles a frame from another proxy. Most frames concern neither this proxy nor its clients.
func (b *Broker) handleRelayedFrame(relayed *configsyncv1.ClientNote, work *sync.WaitGroup) {
	cs, id, content := b.server.clients, relayed.GetClientId(), relayed.GetContent()
	if len(content) == 0 {
		b.server.applyDeparture(relayed)
		return
	}
	header, size, err := remoting.ReadHeader(bytes.NewReader(content), maxRelayedFrame)
	if err != nil || size > len(content) {
		return
	}
	p := relayedFrame{header, content[len(content)-size:]}
	if header.Response() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		select {
		case cs.awaitedProxyAnswers[id] <- p:
		default:
		}
	} else if header.Code == cursorQueryCode {
		work.Go(func() { b.answerCursorQuery(p) })
	} else if id == "" {
		work.Go(func() { b.answerProducerQuery(header) })
	} else if c := b.server.recipientConn(id, header); c != nil {
		work.Go(func() {
			ctx, cancel := requestContext()
			defer cancel()
			a, err := c.askClient(ctx, id, p)
			if err == nil {
				err = b.sendToOtherProxies(ctx, header.Remark, a)
			}
			b.server.logFailure("Relay", c, err)
		})
	}
}

// forwardReply passes the reply to a request on to the client that waits for it.
func (s *Server) forwardReply(ctx context.Context, r *Request) (Answer, error) {
	n, now := r.sendFieldNames(), itoa(time.Now().UnixMilli())
	r.RecordErr(checkPropertiesSize(r.Fields[n.properties]))
	replyTo := sendgroup.DecodeProperties([]byte(r.Fields[n.properties]))[propReplyTo]
	if CheckClientID(replyTo) != nil {
		r.RecordErr(errdefs.Invalid("properties", "lack %s", propReplyTo).WithRemedy("make the reply from its request"))
	}
	host := r.conn.storeHost(r.TargetBrokers()[0])
	fields := map[string]string{
		"producerGroup": r.RequiredField(n.producerGroup), "topic": r.RequiredField(n.topic), "defaultTopic": "TBW102",
		"defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": itoa(r.Int32Field(n.sysFlag)),
		"flag":          itoa(r.Int32Field(n.flag)),
		"bornTimestamp": itoa(r.IntFieldOr(n.bornTime, 0)), "bornHost": r.conn.remoteAddrText, "reconsumeTimes": "0",
		"storeTimestamp": now, "storeHost": host.String(), "unitMode": "false", "properties": r.Fields[n.properties],
	}
	if r.Err != nil {
		return Answer{}, r.Err
	}
	if err := r.Caller.Send(ctx, 1, len(r.Body)+len(r.Fields[n.properties])); err != nil {
		return Answer{}, err
	}
	a, err := s.AskClient(ctx, replyTo, &frame.Command{Code: pushReply, Fields: fields}, r.Body)
	if err == nil && a.Code != success {
		err = Refuse(SystemError, "the client has refused the reply: %.256s", a.Remark)
	}
	return Answer{Fields: map[string]string{
		"msgId": record.OffsetMessageID(host, 0), "queueId": "0", "queueOffset": "0",
	}}, err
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
func (s *Server) localProducers(group string) (found []ProducerInfo) {
	for c, id := range s.clients.allIDsByConn() {
		c.mu.Lock()
		p := c.producerState
		for _, name := range p.groups {
			if group == "" || name == group {
				found = append(found,
					ProducerInfo{name, id.clientID, c.remoteAddrText, cmp.Or(p.language, "OTHER"), p.version})
			}
		}
		c.mu.Unlock()
	}
	return found
}

// answerProducerQuery sends this proxy's producers to another proxy that has asked for them.
func (b *Broker) answerProducerQuery(question *frame.Command) {
	if found := b.server.localProducers(question.Fields["producerGroup"]); len(found) > 0 {
		b.answerOtherProxy(question, found)
	}
}

// answerOtherProxy sends the answer to a question of another proxy, as JSON.
func (b *Broker) answerOtherProxy(question *frame.Command, found any) {
	ctx, cancel := requestContext()
	defer cancel()
	body, err := json.Marshal(found)
	if err == nil {
		err = b.sendToOtherProxies(ctx, question.Remark, relayedFrame{&frame.Command{Flag: frame.FlagResponse}, body})
	}
	b.LogFailure("Relay", err)
}

// Producers returns the clients of a producer group at all proxies. An empty name means all groups.
func (s *Server) Producers(ctx context.Context, r *Request, group string) ([]ProducerInfo, error) {
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.relayBroker().askOtherProxies(ctx, "", relayedFrame{Command: question})
	defer done()
	found := s.localProducers(group)
	for over := time.After(producerQueryTimeout); err == nil; {
		select {
		case a := <-answers:
			var more []ProducerInfo
			err = json.Unmarshal(a.body, &more)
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
