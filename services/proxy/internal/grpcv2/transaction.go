package grpcv2

import (
	"cmp"
	"context"
	"sync"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// maxCheckedTopics bounds the streams of checks, which share the 4,096 streams of a connection with the puts.
const maxCheckedTopics = 2048

// EndTransaction commits a transaction or rolls it back. The producer group of a half message is its topic.
func (s *Server) EndTransaction(
	ctx context.Context, req *v2.EndTransactionRequest,
) (*v2.EndTransactionResponse, error) {
	status := s.call(withParent(ctx, req.GetTraceContext()), "EndTransaction", func(ctx context.Context) error {
		topic := req.GetTopic().GetName()
		b, id, err := s.resolve(req.GetTransactionId(), "transaction id", v2.Code_INVALID_TRANSACTION_ID)
		if err = cmp.Or(checkTopic(topic), err); err != nil {
			return err
		}
		switch req.GetResolution() {
		case v2.TransactionResolution_COMMIT:
			err = b.Producer.EndTransaction(ctx, topic, id, client.Commit)
		case v2.TransactionResolution_ROLLBACK:
			err = b.Producer.EndTransaction(ctx, topic, id, client.RollBack)
		default: // the Go client's answer to a check whose outcome it does not know
		}
		if errdefs.ClassOf(err) == errdefs.InvalidArgument {
			return refuse(v2.Code_INVALID_TRANSACTION_ID, "%v", err)
		}
		return err
	})
	return &v2.EndTransactionResponse{Status: status}, nil
}

// checks knows the producers that can be asked about open transactions. While a topic has one, the proxy is registered
// for its checks at every broker group.
type checks struct {
	running sync.WaitGroup
	clients sync.Map // client id -> *session, its latest

	mu     sync.Mutex // guards topics, and those of each session
	topics map[string]*checkedTopic
}

type checkedTopic struct {
	producers map[*session]bool
	stop      context.CancelFunc
}

// beganTransaction registers a producer that has shown to have a checker, if its stream is at this proxy.
func (s *Server) beganTransaction(clientID, topic string) {
	v, _ := s.checks.clients.Load(clientID)
	if p, ok := v.(*session); ok {
		s.addProducer(p, topic)
	}
}

func (s *Server) addProducer(p *session, topic string) {
	c := &s.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[topic]
	switch {
	case p.topics == nil: // its stream has ended
		return
	case t == nil && len(c.topics) == maxCheckedTopics:
		s.log(context.Background(), "Telemetry", statusOf(refuse(v2.Code_INTERNAL_ERROR,
			"transactions of %s are not checked, as those of %d topics are; add proxies", topic, maxCheckedTopics)))
		return
	case t == nil:
		ctx, stop := context.WithCancel(route.Untraced(context.Background()))
		t = &checkedTopic{producers: map[*session]bool{}, stop: stop}
		c.topics[topic] = t
		for _, b := range s.cluster.Brokers() {
			c.running.Go(func() { s.relayChecks(ctx, b, topic, t) })
		}
	}
	t.producers[p], p.topics[topic] = true, t
}

func (c *checks) remove(p *session) {
	c.clients.CompareAndDelete(p.id, p)
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, t := range p.topics {
		if delete(t.producers, p); len(t.producers) == 0 {
			t.stop()
			delete(c.topics, name)
		}
	}
	p.topics = nil
}

// pick returns a random producer of a topic, or nil.
func (c *checks) pick(t *checkedTopic) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range t.producers {
		return p
	}
	return nil
}

// relayChecks passes each check on to a producer, which answers with EndTransaction at any proxy. A check that is lost
// is repeated by the storage.
func (s *Server) relayChecks(ctx context.Context, b *route.Broker, topic string, t *checkedTopic) {
	relay := func(ctx context.Context, check *client.Check) client.Decision {
		if p := s.checks.pick(t); p != nil {
			select {
			case p.checks <- &v2.RecoverOrphanedTransactionCommand{
				Message:       outgoing(&v2.Resource{ResourceNamespace: p.namespace, Name: topic}, check.GetMessage()),
				TransactionId: qualify(b, check.GetTransactionId()),
			}:
			case <-time.After(settingsTimeout):
			case <-ctx.Done():
			}
		}
		return client.Undecided
	}
	for pause := (backoff.Backoff{Min: time.Second, Max: time.Minute}); ; pause.Wait(ctx) {
		err := b.Producer.AnswerChecks(ctx, client.CheckOptions{Group: topic, Decide: relay})
		if ctx.Err() != nil {
			return
		}
		s.log(ctx, "CheckTransactions", statusOf(err))
	}
}
