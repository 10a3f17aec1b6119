package mqadmin

import (
	"context"
	"strconv"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// Options are the settings that tools show, and what the handlers need of the other subjects.
type Options struct {
	AutoCreateTopics  bool
	DefaultQueueCount int32
	// AllowsAdminChanges reports whether tools may change something.
	AllowsAdminChanges func() bool
	// PulledOffsets returns how far the classic consumers of a group, at all proxies, have pulled each queue.
	PulledOffsets func(ctx context.Context, group string) map[wire.MessageQueue]int64
	// BrokerData returns a broker group's route entry for the client of a request.
	BrokerData func(context.Context, *requests.Request, *brokers.Broker) wire.BrokerData
}

// Handlers answers the requests of tools. Its methods may be called concurrently.
type Handlers struct {
	options Options
	env     *requests.Env
	core    *core.Core
	clients *clients.Service
	brokers []*broker
	// These have an entry for each broker group.
	topicNames  []versioned[[]string]
	topicTables []versioned[[]byte]
}

// New makes the handlers.
func New(o Options, env *requests.Env, c *clients.Service) *Handlers {
	all := env.Brokers.All()
	return &Handlers{
		options: o, env: env, core: env.Core, clients: c, brokers: all,
		topicNames: make([]versioned[[]string], len(all)), topicTables: make([]versioned[[]byte], len(all)),
	}
}

type (
	request = requests.Request
	answer  = wire.Answer
	broker  = brokers.Broker
	object  = map[string]any // a JSON object in an answer
)

// queue names a queue within a broker group.
type queue struct {
	topic string
	id    int32
}

func itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }
