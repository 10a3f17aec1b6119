package classictest

import (
	"log/slog"
	"net"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// NewEnv returns surroundings with maxMemory bytes for connections, and a broker group for each name.
func NewEnv(maxMemory int64, names ...string) *requests.Env {
	var routed []*route.Broker
	for _, name := range names {
		routed = append(routed, &route.Broker{Name: name})
	}
	return NewEnvWith(transport.Options{MaxMemory: maxMemory}, brokers.Options{}, routed...)
}

// NewEnvWith is NewEnv with all options.
func NewEnvWith(t transport.Options, b brokers.Options, routed ...*route.Broker) *requests.Env {
	c := new(core.Core)
	c.Answers = overload.NewAnswers(t.MaxMemory/2, &c.Limits, slog.New(slog.DiscardHandler))
	t.Limits, t.Answers = &c.Limits, c.Answers
	return &requests.Env{Core: c, Transport: transport.NewServer(t), Brokers: brokers.NewSet(b, c, routed)}
}

// NewConn returns a connection in memory, at the port of a broker group or of none.
func NewConn(env *requests.Env, brokerOfPort *brokers.Broker) *requests.Conn {
	nc, _ := net.Pipe()
	return env.NewConn(nc, brokerOfPort)
}

// NewRequest returns a request with this header that has just come on a connection.
func NewRequest(c *requests.Conn, header frame.Command) *requests.Request {
	return &requests.Request{
		Frame: transport.Frame{Command: &header}, Conn: c, Type: new(requests.Type), StartedAt: time.Now(),
	}
}
