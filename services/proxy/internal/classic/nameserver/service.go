package nameserver

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// Options are the settings of a Service.
type Options struct {
	// AutoCreateTopics gives TBW102 a route, with DefaultQueueCount queues in each broker group.
	AutoCreateTopics  bool
	DefaultQueueCount int32
	// OnVIPRouteQuery is called before a route goes to a client that uses the VIP channel by default; may be nil.
	OnVIPRouteQuery func()
	// ProxyView returns what is known of the proxies that routes may name.
	ProxyView func(context.Context) *peers.View
	// IsIsolatedFromPeers reports whether the proxy is isolated and hears from no other proxy.
	IsIsolatedFromPeers func() bool
}

// Service is the name server. Its methods may be called concurrently.
type Service struct {
	opts              Options
	env               *requests.Env
	brokers           []*brokers.Broker
	connections       func() []*Conn
	redirectAddresses atomic.Pointer[map[string]string] // the addresses that RedirectRoutes has set
}

// New makes a name server. connections returns the connections that are open.
func New(o Options, env *requests.Env, connections func() []*Conn) *Service {
	return &Service{opts: o, env: env, brokers: env.Brokers.All(), connections: connections}
}

// Conn is what is known of the routes of a connection's client. Its methods may be called concurrently.
type Conn struct {
	*requests.Conn
	service *Service

	routeRequestDeniedAt, routeUnknownAt atomictime.Time // when a route request last failed in that way
	goRouteHistory                       goRouteHistory

	mu         sync.Mutex // guards routeState
	routeState clientRoutes
}

// NewConn returns the state of a new connection.
func (s *Service) NewConn(c *requests.Conn) *Conn { return &Conn{Conn: c, service: s} }
