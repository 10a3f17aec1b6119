package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// maxRelayedFrame is the size of the largest frame that goes to another proxy. Together with its recipient's id, such a
// frame fits into one message to a coordinator.
const maxRelayedFrame = grpcx.DefaultMaxMessage - 2*rocketmq.MaxClassicClientID

// departureTimeout bounds the wait for a coordinator that is to pass a departure on.
const departureTimeout = 500 * time.Millisecond

// relayBroker returns the broker group whose coordinator passes questions on to the other proxies.
func (s *Service) relayBroker() *brokers.Broker {
	all := brokers.SilentLast(s.env.Brokers.Reachable())
	return all[max(0, slices.IndexFunc(all, (*brokers.Broker).Prompt))]
}

func errClientUnreachable(id string) error {
	return wire.Refuse(wire.SystemError, "the client %.255q is not connected, or has not answered", id)
}

// AskOtherProxies sends a request through b's coordinator to all other proxies, with a token for the answers as its
// remark. id names the client to ask; an empty id asks the proxies themselves. The caller must always call done.
func (s *Service) AskOtherProxies(
	ctx context.Context, b *brokers.Broker, id string, question transport.Frame,
) (_ <-chan transport.Frame, done func(), _ error) {
	answers := make(chan transport.Frame, 16)
	question.Remark = rand.Text()
	s.mu.Lock()
	s.awaitedProxyAnswers[question.Remark] = answers
	s.mu.Unlock()
	return answers, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.awaitedProxyAnswers, question.Remark)
	}, s.sendToOtherProxies(ctx, b, id, question)
}

// AnswerOtherProxy sends the answer to a question of another proxy, as JSON.
func (s *Service) AnswerOtherProxy(b *brokers.Broker, question *frame.Command, found any) {
	ctx, cancel := requests.NewContext()
	defer cancel()
	body, err := json.Marshal(found)
	if err == nil {
		answer := transport.Frame{Command: &frame.Command{Flag: frame.FlagResponse}, Body: body}
		err = s.sendToOtherProxies(ctx, b, question.Remark, answer)
	}
	b.LogFailure("Relay", err)
}

func (s *Service) sendToOtherProxies(ctx context.Context, b *brokers.Broker, to string, p transport.Frame) error {
	content := append(frame.Append(nil, p.Command, len(p.Body)), p.Body...)
	if len(content) > maxRelayedFrame {
		return errdefs.Invalid("body", "has %d bytes; %d can go to a client of another proxy", len(content), maxRelayedFrame)
	}
	s.env.Brokers.ConnectCoordinators()
	select {
	case b.Notes() <- &configsyncv1.ClientNote{ClientId: to, Content: content}:
		return nil
	case <-ctx.Done():
		return errClientUnreachable(to)
	}
}

// AskClient sends a request to a client at any proxy, and returns its answer.
func (s *Service) AskClient(ctx context.Context, id string, header *frame.Command, body []byte) (wire.Answer, error) {
	a, err := s.forwardToClient(ctx, id, transport.Frame{Command: header, Body: body})
	if err != nil {
		return wire.Answer{}, err
	}
	return wire.Answer{Code: wire.Code(a.Code), Remark: a.Remark, Body: a.Body}, nil
}

func (s *Service) forwardToClient(ctx context.Context, id string, question transport.Frame) (transport.Frame, error) {
	if c := s.recipientConn(id, question.Command); c != nil {
		return c.askClient(ctx, id, question)
	}
	answers, done, err := s.AskOtherProxies(ctx, s.relayBroker(), id, question)
	defer done()
	if err != nil {
		return transport.Frame{}, err
	}
	select {
	case a := <-answers:
		return a, nil
	case <-ctx.Done():
		return transport.Frame{}, errClientUnreachable(id)
	}
}

func (c *Conn) askClient(ctx context.Context, id string, question transport.Frame) (transport.Frame, error) {
	if a, answered := c.Ask(ctx, question); answered {
		return a, nil
	}
	return transport.Frame{}, errClientUnreachable(id)
}

// ParseRelayed returns the frame in a note from another proxy.
func ParseRelayed(content []byte) (_ transport.Frame, ok bool) {
	header, size, err := remoting.ReadHeader(bytes.NewReader(content), maxRelayedFrame)
	if err != nil || size > len(content) {
		return transport.Frame{}, false
	}
	return transport.Frame{Command: header, Body: content[len(content)-size:]}, true
}

// HandleRelayed handles a frame that another proxy has sent to an id through b's coordinator. Most frames concern
// neither this proxy nor its clients. What may wait runs in work.
func (s *Service) HandleRelayed(b *brokers.Broker, id string, p transport.Frame, work *sync.WaitGroup) {
	if p.Response() {
		s.mu.Lock()
		defer s.mu.Unlock()
		select {
		case s.awaitedProxyAnswers[id] <- p:
		default:
		}
	} else if id == "" {
		work.Go(func() { s.answerProducerQuery(b, p.Command) })
	} else if c := s.recipientConn(id, p.Command); c != nil {
		work.Go(func() {
			ctx, cancel := requests.NewContext()
			defer cancel()
			a, err := c.askClient(ctx, id, p)
			if err == nil {
				err = s.sendToOtherProxies(ctx, b, p.Remark, a)
			}
			c.LogFailure("Relay", err)
		})
	}
}

// AnnounceDeparture has the other proxies learn that the client has left a group. It does not wait.
func (c *Conn) AnnounceDeparture(relayed *configsyncv1.ClientNote) {
	if id := relayed.GetClientId(); wire.CheckClientID(id) == nil && utf8.ValidString(id) {
		c.TryRunInBackground(func() { c.service.announceDeparture(relayed) })
	}
}

// announceDeparture tells the coordinators and the other proxies that a client has left a group. If that fails, a
// member still ends when it has been silent for long.
func (s *Service) announceDeparture(relayed *configsyncv1.ClientNote) {
	s.env.Brokers.ConnectCoordinators()
	ctx, cancel := context.WithTimeout(context.Background(), departureTimeout)
	defer cancel()
	route.DoAll(s.env.Brokers.All(), func(b *brokers.Broker) error {
		select {
		case b.Notes() <- relayed:
		case <-s.env.Transport.Stopping():
		case <-ctx.Done():
		}
		return nil
	})
}

// ApplyDeparture handles another proxy's announcement that a client has left a producer group.
func (s *Service) ApplyDeparture(relayed *configsyncv1.ClientNote) {
	if group := relayed.GetLeftProducerGroup(); group != "" { // The client would ignore transaction checks.
		for _, c := range s.connsByReplyID(relayed.GetClientId()) {
			c.LeaveProducerGroup(group)
		}
	}
}
