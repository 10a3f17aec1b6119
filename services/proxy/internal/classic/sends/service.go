package sends

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// Options are the settings of a Service.
type Options struct {
	// AutoCreateTopics lets a send create its topic, with at most DefaultQueueCount queues in each broker group.
	AutoCreateTopics  bool
	DefaultQueueCount int32
	// ClientSendTimeout is the time that producers give a send.
	ClientSendTimeout time.Duration
	// HasQueueLocks reports whether a consumer group consumes in order.
	HasQueueLocks func(group string) bool
}

// Service has what the sends of all connections share.
type Service struct {
	opts          Options
	env           *requests.Env
	clients       *clients.Service
	brokers       []*brokers.Broker
	sendDeadlines sendDeadlines
	// largeBodies bound the bytes of the large bodies under way, by the Index of their broker group. Each group
	// has its own, so that a slow group delays no other.
	largeBodies []*overload.Bodies
}

// New makes a service.
func New(o Options, env *requests.Env, c *clients.Service) *Service {
	s := &Service{opts: o, env: env, clients: c, brokers: env.Brokers.All()}
	s.sendDeadlines.clientTimeout = o.ClientSendTimeout
	for range s.brokers {
		s.largeBodies = append(s.largeBodies, overload.NewBodies(s.bodyBudgetSize()))
	}
	return s
}

// Positions is what a retry needs of the positions of the connection that stores it.
type Positions interface {
	// RecordRetry records the log offset after a retry message.
	RecordRetry(b *brokers.Broker, group string, end int64)
	// InvalidatePositions has the positions of a consumer group at a broker group checked again.
	InvalidatePositions(b *brokers.Broker, group string)
}

// Conn has the sends of a connection.
type Conn struct {
	*requests.Conn
	service   *Service
	client    *clients.Conn
	positions Positions

	sendOrder                              sendorder.Lines // keeps the sends to each queue in their order of arrival
	twoWaySendContexts, oneWaySendContexts requests.SharedContexts
	cancelTwoWaySends                      context.CancelFunc
	// quotaAccounts has an access.Caller for the access key of each account with a quota that has sent here.
	quotaAccounts sync.Map

	// Only the reader uses the following.
	reader      *transport.Reader
	nextSend    *pendingSend // holds the header that KeepHeader has got, until Serve
	stagedSends stagedSends
}

// NewConn returns the state of a new connection.
func (s *Service) NewConn(client *clients.Conn, reader *transport.Reader, positions Positions) *Conn {
	c := &Conn{Conn: client.Conn, service: s, client: client, positions: positions, reader: reader}
	untraced := tracing.Untraced(context.Background())
	awaited, abandon := context.WithCancel(untraced)
	c.oneWaySendContexts = requests.SharedContexts{Parent: untraced}
	c.twoWaySendContexts, c.cancelTwoWaySends = requests.SharedContexts{Parent: awaited}, abandon
	return c
}

// CancelTwoWaySends cancels the sends whose answers the client awaits. One-way sends outlive the connection.
func (c *Conn) CancelTwoWaySends() { c.cancelTwoWaySends() }
