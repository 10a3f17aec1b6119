package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

// defaultTimeout is the default of Options.Timeout.
const defaultTimeout = 10 * time.Second

// Options says where the storage nodes are and how to connect to them. Only Addresses is required.
type Options struct {
	// Addresses are the gRPC addresses (host:port) of the storage nodes of one broker group. The client finds the
	// master among them.
	Addresses []string
	// TLS names the certificate and key files for TLS and mutual TLS. With the zero value, connections are not
	// encrypted.
	TLS grpcx.TLS
	// Credentials identify the client to a cluster that enforces ACLs, for example authz.Account(name, secret). If it
	// is nil, the client sends no credentials.
	Credentials grpcx.Credentials
	// Timeout limits each unary call whose context has no deadline. It also limits how long a stream may stay silent
	// while an answer is due. The default is 10 s.
	Timeout time.Duration
	// MaxMessage is the size in bytes of the largest gRPC message that the client sends or receives. A message body
	// must be smaller than that by about 1 KiB plus the size of its properties. The default is grpcx.DefaultMaxMessage
	// (5 MiB).
	MaxMessage int
	// WaitReady makes Dial wait until one of the addresses answers.
	WaitReady bool
	// TracerProvider creates the spans of puts and gRPC calls. If it is nil, the client uses OpenTelemetry's global
	// provider.
	TracerProvider trace.TracerProvider
	// MeterProvider receives the metrics of the gRPC calls. If it is nil, the client records no metrics.
	MeterProvider metric.MeterProvider
	// Roster records which broker group each address belongs to, so that the client never uses a node of another broker
	// group by mistake. Several clients can share one. If it is nil, the client creates its own.
	Roster *roster.Roster
	// Network resolves host names and opens the connections. If it is nil, the client uses the operating system's
	// network directly.
	Network *network.Network
	// InProcess is for Tandem's proxy. It returns the storage with the address addr if that storage runs in the
	// caller's process, and nil otherwise. The client then commits and rolls back transactions at that storage by a
	// direct call instead of gRPC. InProcess may be nil.
	InProcess func(addr string) InProcess
	// WrapConnection is for Tandem's proxy. It wraps the connection to each storage, so that the proxy can transport
	// puts and reads in its own way. It may be nil.
	WrapConnection func(addr string, conn grpc.ClientConnInterface) grpc.ClientConnInterface
}

// Client holds the connections to the storage nodes of one broker group, and tracks which node is the master. Use it to
// create a Producer, a Reader or an Admin. All methods may be called concurrently.
type Client struct {
	o     Options
	nodes nodes.Storages
	spans *putSpans
}

// Dial creates a client. By default it returns at once, and connections are opened when they are first needed. If
// Options.WaitReady is set, Dial waits until a node has answered. If ctx ends first, it returns the errors of all
// addresses.
func Dial(ctx context.Context, o Options) (*Client, error) {
	o.Timeout = cmp.Or(max(o.Timeout, 0), defaultTimeout)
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
	set, err := nodes.NewStorages(o.Addresses, dialer, o.Network, o.Roster, o.WrapConnection)
	if err != nil {
		return nil, err
	}
	if o.WaitReady {
		if err := set.WaitReady(ctx); err != nil {
			return nil, nodes.Join(err, set.Close())
		}
	}
	tracer := o.TracerProvider.Tracer("github.com/tandemlog/tandem/pkg/client")
	return &Client{o: o, nodes: set, spans: newPutSpans(tracer)}, nil
}

// Close closes all connections. Calls that are in progress end with an error.
func (c *Client) Close() error { return c.nodes.Close() }

// Addresses returns a copy of Options.Addresses.
func (c *Client) Addresses() []string { return slices.Clone(c.nodes.Addresses()) }

// bounded adds Options.Timeout as a deadline to ctx, unless ctx has a deadline already.
func (c *Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.o.Timeout)
}
