package groups

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Service has the consumer groups that have a client at this proxy. Its methods may be called concurrently.
type Service struct {
	env           *requests.Env
	brokers       []*brokers.Broker
	proxyID       uint64 // the number by which the coordinators know this proxy
	topicForRoute TopicLookup

	mu               sync.Mutex // guards the following, with all groups and memberships
	byName           map[string]*group
	unreportedGroups map[*brokers.Broker]map[string]bool         // nil while the broker group has no stream
	memberRosters    map[*brokers.Broker]map[string]*groupRoster // by group, also for the groups without a client here
}

// TopicLookup returns a topic, and the settings that a route shows for the broker groups that lack it, if any.
type TopicLookup func(ctx context.Context, name string) (t route.Topic, fallback *config.Topic, err error)

// New makes a service that knows no group.
func New(env *requests.Env, topicForRoute TopicLookup) *Service {
	s := &Service{
		env: env, brokers: env.Brokers.All(), proxyID: rand.Uint64() | 1, topicForRoute: topicForRoute,
		byName: map[string]*group{}, unreportedGroups: map[*brokers.Broker]map[string]bool{},
		memberRosters: map[*brokers.Broker]map[string]*groupRoster{},
	}
	for _, b := range s.brokers {
		s.memberRosters[b] = map[string]*groupRoster{}
	}
	return s
}

// ProxyID returns the number by which the coordinators know this proxy.
func (s *Service) ProxyID() uint64 { return s.proxyID }

// Pulls is what the groups need of a connection's pulls, which depend on this package.
type Pulls interface {
	// WakePulls makes the parked pulls try to read again. It is called under the lock of the Service.
	WakePulls()
	// InvalidatePositions has the positions of a consumer group at a broker group checked again.
	InvalidatePositions(b *brokers.Broker, group string)
	// ObserveLockRequest reports whether the client has had the locks of a request before, and records an unlock.
	ObserveLockRequest(b *brokers.Broker, req *configsyncv1.LockQueuesRequest) (isRenewal bool)
	// FlushCommits sends the offsets that any connection has committed at a broker group.
	FlushCommits(ctx context.Context, b *brokers.Broker) error
	// CommitOffsets saves the connection's offsets of a consumer group, or of all its groups for "".
	CommitOffsets(ctx context.Context, group string)
}

// Conn is a connection's part in consumer groups. Its methods may be called concurrently, unless they say otherwise.
type Conn struct {
	*requests.Conn
	service        *Service
	client         *clients.Conn
	pulls          Pulls
	pendingUnlocks []*pendingUnlock // appended to by the reader; requests share the list, so no entry is changed

	// The lock of the Service guards these, as each change of a group concerns several connections.
	memberships map[string]*membership // by consumer group
	heartbeatAt time.Time              // when the last heartbeat came
}

// NewConn returns the state of a new connection. SetPulls must follow.
func (s *Service) NewConn(client *clients.Conn) *Conn {
	return &Conn{Conn: client.Conn, service: s, client: client}
}

// SetPulls names the pulls of the connection, before that is served.
func (c *Conn) SetPulls(p Pulls) { c.pulls = p }

// Pulls returns what SetPulls has set.
func (c *Conn) Pulls() Pulls { return c.pulls }

// queue names a queue within a broker group.
type queue struct {
	topic string
	id    int32
}
