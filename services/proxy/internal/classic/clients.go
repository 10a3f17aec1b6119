package classic

import (
	"bytes"
	"context"
	"crypto/rand"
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

// maxNote is the largest frame that goes to another proxy, bytes. With its recipient's id it fits into a message that
// a coordinator takes.
const maxNote = grpcx.DefaultMaxMessage - 2*rocketmq.MaxClassicClientID

// parcel is a frame that is passed on.
type parcel struct {
	*frame.Command
	body []byte
}

// clients finds a client by its id, also at another proxy.
type clients struct {
	mu      sync.Mutex
	byID    named
	byOwnID named // by access.Caller.Own, under which it gets replies
	ids     map[*conn]clientIDs
	awaited map[string]chan parcel // answers from other proxies, by the name that they are sent to
}

type clientIDs struct{ chosen, own string }

// named has connections by a name, the newest last.
type named map[string][]*conn

func (n named) remove(name string, c *conn) {
	if n[name] = slices.DeleteFunc(n[name], func(x *conn) bool { return x == c }); len(n[name]) == 0 {
		delete(n, name)
	}
}

func newClients() *clients {
	return &clients{byID: named{}, byOwnID: named{}, ids: map[*conn]clientIDs{}, awaited: map[string]chan parcel{}}
}

// introduce notes the id of a request's client, and returns the id for its replies. A connection keeps its first.
func (s *Server) introduce(r *Request, id string) (own string) {
	r.speaksForClient()
	cs, c, own := s.clients, r.conn, r.Caller.Own(id)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if _, known := cs.ids[c]; !known {
		cs.ids[c], cs.byID[id], cs.byOwnID[own] = clientIDs{id, own}, append(cs.byID[id], c), append(cs.byOwnID[own], c)
		s.useCoordinators()
	}
	if cs.ids[c].chosen != id { // it passes on the request of another client
		return id
	}
	return cs.ids[c].own
}

func (cs *clients) remove(c *conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.byID.remove(cs.ids[c].chosen, c)
	cs.byOwnID.remove(cs.ids[c].own, c)
	delete(cs.ids, c)
}

// recipient returns the newest connection of the client that a request is for, or nil. Any account can claim any id,
// so a reply goes only to the account that has asked, and a tool's request only to one that may be in the group.
func (s *Server) recipient(id string, question *frame.Command) *conn {
	cs, reply := s.clients, question.Code == pushReply
	cs.mu.Lock()
	found := cs.byID[id]
	if reply {
		found = cs.byOwnID[id]
	}
	found = slices.Clone(found)
	cs.mu.Unlock()
	for _, c := range slices.Backward(found) {
		if !syncx.IsClosed(c.closed) && (reply || c.caller().May(rights.Sub, rights.Group(question.Fields["consumerGroup"]))) {
			return c
		}
	}
	return nil
}

// HasClient reports whether the client that a request is for is connected to this proxy.
func (s *Server) HasClient(id string, header *frame.Command) bool {
	return s.recipient(id, header) != nil
}

// ofOwnID returns the connections of a client, by the id for its replies.
func (cs *clients) ofOwnID(id string) []*conn {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Clone(cs.byOwnID[id])
}

func (cs *clients) all() map[*conn]clientIDs {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return maps.Clone(cs.ids)
}

func errUnreachable(id string) error {
	return Refuse(SystemError, "the client %.255q is not connected, or has not answered", id)
}

// askOthers sends a request through a coordinator to all other proxies, with the name for the answers as its remark.
// It is for a client, or with an empty id for the proxies themselves. The caller calls done in any case.
func (b *Broker) askOthers(ctx context.Context, id string, question parcel) (_ <-chan parcel, done func(), _ error) {
	cs, answers := b.s.clients, make(chan parcel, 16)
	question.Remark = rand.Text()
	cs.mu.Lock()
	cs.awaited[question.Remark] = answers
	cs.mu.Unlock()
	return answers, func() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		delete(cs.awaited, question.Remark)
	}, b.pass(ctx, id, question)
}

// AskClient sends a request to a client at any proxy, and returns its answer.
func (s *Server) AskClient(ctx context.Context, id string, header *frame.Command, body []byte) (Answer, error) {
	a, err := s.ask(ctx, id, parcel{header, body})
	if err != nil {
		return Answer{}, err
	}
	return Answer{Code: Code(a.Code), Remark: a.Remark, Body: a.body}, nil
}

func (s *Server) ask(ctx context.Context, id string, question parcel) (parcel, error) {
	if c := s.recipient(id, question.Command); c != nil {
		return c.ask(ctx, id, question)
	}
	answers, done, err := s.ReachableBrokers()[0].askOthers(ctx, id, question)
	defer done()
	if err != nil {
		return parcel{}, err
	}
	select {
	case a := <-answers:
		return a, nil
	case <-ctx.Done():
		return parcel{}, errUnreachable(id)
	}
}

func (c *conn) ask(ctx context.Context, id string, question parcel) (parcel, error) {
	answers := make(chan parcel, 1)
	if opaque, sent := c.push(question.Code, question.Fields, question.body, answers); sent {
		defer c.answered(parcel{Command: &frame.Command{Opaque: opaque}}) // forgets the question
		select {
		case a := <-answers:
			return a, nil
		case <-c.closed:
		case <-ctx.Done():
		}
	}
	return parcel{}, errUnreachable(id)
}

// answered takes the client's answer to a request.
func (c *conn) answered(a parcel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to := c.awaited[a.Opaque]; to != nil {
		delete(c.awaited, a.Opaque)
		to <- a
	}
}

// pass sends a frame to the other proxies.
func (b *Broker) pass(ctx context.Context, to string, p parcel) error {
	content := append(frame.Append(nil, p.Command, len(p.body)), p.body...)
	if len(content) > maxNote {
		return errdefs.Invalid("body", "has %d bytes; %d can go to a client of another proxy", len(content), maxNote)
	}
	b.s.useCoordinators()
	select {
	case b.notes <- &configsyncv1.ClientNote{ClientId: to, Content: content}:
		return nil
	case <-ctx.Done():
		return errUnreachable(to)
	}
}

// noted takes a frame from another proxy. Most are for neither this proxy nor its clients.
func (b *Broker) noted(note *configsyncv1.ClientNote, work *sync.WaitGroup) {
	cs, id, content := b.s.clients, note.GetClientId(), note.GetContent()
	if len(content) == 0 {
		b.s.takeDeparture(note)
		return
	}
	header, size, err := remoting.ReadHeader(bytes.NewReader(content), maxNote)
	if err != nil || size > len(content) {
		return
	}
	p := parcel{header, content[len(content)-size:]}
	if header.Response() {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		select {
		case cs.awaited[id] <- p:
		default:
		}
	} else if header.Code == askTrails {
		work.Go(func() { b.nameTrails(p) })
	} else if id == "" {
		work.Go(func() { b.nameProducers(header) })
	} else if c := b.s.recipient(id, header); c != nil {
		work.Go(func() {
			ctx, cancel := bounded()
			defer cancel()
			a, err := c.ask(ctx, id, p)
			if err == nil {
				err = b.pass(ctx, header.Remark, a)
			}
			b.s.logFailure("Relay", c, err)
		})
	}
}

// reply passes the reply to a request on to the client that waits for it.
func (s *Server) reply(ctx context.Context, r *Request) (Answer, error) {
	n, now := r.sendNames(), itoa(time.Now().UnixMilli())
	r.Fail(checkProperties(r.Fields[n.properties]))
	replyTo := sendgroup.DecodeProperties([]byte(r.Fields[n.properties]))[propReplyTo]
	if CheckClientID(replyTo) != nil {
		r.Fail(errdefs.Invalid("properties", "lack %s", propReplyTo).WithRemedy("make the reply from its request"))
	}
	host := r.conn.storeHost(r.Brokers()[0])
	fields := map[string]string{
		"producerGroup": r.Text(n.group), "topic": r.Text(n.topic), "defaultTopic": "TBW102",
		"defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": itoa(r.Int32(n.sysFlag)), "flag": itoa(r.Int32(n.flag)),
		"bornTimestamp": itoa(r.NumberOr(n.born, 0)), "bornHost": r.conn.remote, "reconsumeTimes": "0",
		"storeTimestamp": now, "storeHost": host.String(), "unitMode": "false", "properties": r.Fields[n.properties],
	}
	if r.Err != nil {
		return Answer{}, r.Err
	}
	if err := r.Caller.Send(ctx, 1, len(r.Body)+len(r.Fields[n.properties])); err != nil {
		return Answer{}, err
	}
	a, err := s.ask(ctx, replyTo, parcel{&frame.Command{Code: pushReply, Fields: fields}, r.Body})
	if err == nil && Code(a.Code) != success {
		err = Refuse(SystemError, "the client has refused the reply: %.256s", a.Remark)
	}
	return Answer{Fields: map[string]string{
		"msgId": record.OffsetMessageID(host, 0), "queueId": "0", "queueOffset": "0",
	}}, err
}
