package mqadmin

import (
	"context"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// ClassicServer is what the handlers need of classic.Server, which describes these methods.
type ClassicServer interface {
	Brokers() []*classic.Broker
	ReachableBrokers() []*classic.Broker
	AllowsAdminChanges() bool
	HasClient(id string, header *frame.Command) bool
	AskClient(ctx context.Context, id string, header *frame.Command, body []byte) (classic.Answer, error)
	Producers(ctx context.Context, r *classic.Request, group string) ([]classic.ProducerInfo, error)
	PulledOffsets(ctx context.Context, group string) map[classic.MessageQueue]int64
}

// Handlers answers the requests of tools. Its methods may be called concurrently.
type Handlers struct {
	options classic.Options
	core    *core.Core
	server  ClassicServer
	brokers []*broker
}

// New makes the handlers for a server that has these options.
func New(o classic.Options, c *core.Core, server ClassicServer) *Handlers {
	return &Handlers{options: o, core: c, server: server, brokers: server.Brokers()}
}

type (
	request = classic.Request
	answer  = classic.Answer
	broker  = classic.Broker
	object  = map[string]any // a JSON object in an answer
)

// queue names a queue within a broker group.
type queue struct {
	topic string
	id    int32
}

func itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }
