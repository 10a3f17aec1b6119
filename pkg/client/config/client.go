package config

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

const (
	// defaultTimeout bounds a call whose context has no deadline.
	defaultTimeout = 10 * time.Second
	// defaultTry bounds one try of a call that may be repeated: a node that was stopped is not noticed otherwise.
	defaultTry = 3 * time.Second
)

// Types of the config sync's API.
type (
	// Topic is an entry of the table of topics.
	Topic = configsyncv1.Topic
	// Elsewhere is a note on what another broker group has of a topic.
	Elsewhere = configsyncv1.Elsewhere
	// Group is an entry of the table of subscription groups.
	Group = configsyncv1.SubscriptionGroup
	// Version is a table's version, for preconditions.
	Version = configsyncv1.DataVersion
	// Kind names a table.
	Kind = configsyncv1.Kind
	// Offset is the next queue offset that a group consumes.
	Offset = configsyncv1.ConsumerOffset
	// HeldOffset is an offset as the service has it.
	HeldOffset = configsyncv1.QueryOffset
	// Lag is where a group stands in a queue, and how much is behind it.
	Lag = configsyncv1.Lag
	// NodeStatus is everything a node reports about itself.
	NodeStatus = configsyncv1.StatusResponse
)

// Options says where the nodes are and how to talk to them.
type Options struct {
	// Addresses are gRPC addresses (host:port) of config sync nodes of one broker; the master is found among them and by what they
	// say.
	Addresses []string
	// TLS names the files for TLS and mutual TLS; the zero value is plain text.
	TLS grpcx.TLS
	// Credentials identify the client where rights are on, for example authz.Account(name, secret); nil: none.
	Credentials grpcx.Credentials
	// Timeout bounds each call whose context has no deadline, and each silence of a stream; 0: 10 s.
	Timeout time.Duration
	// TryTimeout bounds each single try of a call that can be repeated without harm; 0: 3 s.
	TryTimeout time.Duration
	// MaxMessage is the largest gRPC message that is taken or sent, bytes; 0: grpcx.DefaultMaxMessage.
	MaxMessage int
	// Local makes reads show what the first address that answers has, be it master or not.
	Local bool
	// OnRetry is called with the reason why a change was not made yet and how long it pauses before the next try; may be nil.
	OnRetry func(err error, pause time.Duration)
	// TracerProvider makes the spans of calls; nil: the global one.
	TracerProvider trace.TracerProvider
	// MeterProvider takes the metrics of the calls; nil: none.
	MeterProvider metric.MeterProvider
	// Roster keeps calls away from nodes of another broker group; nil: one of the client's own.
	Roster *roster.Roster
	// Network makes the connections; nil: the system does.
	Network *network.Network
	// Conns are connections that the client shares with other clients; nil: it makes its own. Their owner chooses their
	// settings and closes them, so closing the client does not end calls under way.
	Conns *grpcx.Conns
	// InProcess returns the node with an address if that serves in the caller's process, and else nil; may be nil.
	InProcess func(addr string) InProcess
}

// Client speaks to the config sync nodes of one broker. All methods may be called concurrently.
type Client struct {
	o       Options
	set     set
	lookups topicLookups
}

// Dial makes a client. Connections are made when they are first needed.
func Dial(o Options) (*Client, error) {
	o.Timeout = cmp.Or(max(o.Timeout, 0), defaultTimeout)
	o.TryTimeout = cmp.Or(max(o.TryTimeout, 0), defaultTry)
	o.MaxMessage = cmp.Or(max(o.MaxMessage, 0), grpcx.DefaultMaxMessage)
	if o.TracerProvider == nil {
		o.TracerProvider = otel.GetTracerProvider()
	}
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, MaxMessage: o.MaxMessage, Timeout: o.Timeout,
		Providers: grpcx.Providers{TracerProvider: o.TracerProvider, MeterProvider: o.MeterProvider},
		Network:   o.Network,
	})
	if err != nil {
		return nil, err
	}
	all, err := newSet(&o, dialer)
	if err != nil {
		return nil, err
	}
	all.Share(o.Conns)
	return &Client{o: o, set: all}, nil
}

// Close closes all connections; calls under way end with an error.
func (c *Client) Close() error { return c.set.Close() }

// Addresses returns the addresses that the client was made with.
func (c *Client) Addresses() []string { return slices.Clone(c.set.Addresses()) }

// FindMaster returns the address of the node that takes changes.
func (c *Client) FindMaster(ctx context.Context) (string, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	n, err := c.set.Find(ctx)
	if err != nil {
		return "", err
	}
	return n.addr, nil
}

// bounded gives ctx the default deadline where it has none.
func (c *Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.o.Timeout)
}
