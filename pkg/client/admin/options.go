package admin

import (
	"cmp"
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

// Options say how to talk to the nodes. The zero value works.
type Options struct {
	// TLS holds for all addresses, a proxy's too; the zero value is plain text.
	TLS grpcx.TLS
	// Credentials identify the client where rights are on, for example authz.Account(name, secret); nil: none.
	Credentials grpcx.Credentials
	// Timeout bounds each call whose context has no deadline; 0: 10 s.
	Timeout time.Duration
	// Patience is how long discovery and Status wait for a silent node; 0: 1 s.
	Patience time.Duration
	// MaxMessage is the largest gRPC message that is taken or sent, bytes; 0: grpcx.DefaultMaxMessage.
	MaxMessage int
	// Broker limits a Cluster to the broker group of this name; empty: all.
	Broker string
	// Clustered makes the address of a node mean the whole cluster too, as the proxies report it to that node's group.
	Clustered bool
	// Also are further addresses. They are used like those given to Open, but lead to no further broker group.
	Also []string
	// Ledger are the addresses of a ledger's members, which Status then shows too.
	Ledger []string
	// Local makes tables be read from the first config sync node of a group that answers, be it master or not.
	Local bool
	// OnRetry is called with the reason why a change was not made yet in a broker group, possibly for several groups
	// at once; may be nil.
	OnRetry func(broker string, err error)
	// Network makes the connections; nil: the system does.
	Network *network.Network
	// TracerProvider makes the spans of calls to the nodes. If it is nil, there are none.
	TracerProvider trace.TracerProvider
}

func (o Options) orDefault() Options {
	o.Timeout = cmp.Or(max(o.Timeout, 0), 10*time.Second)
	o.Patience = min(cmp.Or(max(o.Patience, 0), time.Second), o.Timeout)
	return o
}

func (o Options) storage(addresses []string) client.Options {
	return client.Options{
		Addresses: addresses, TLS: o.TLS, Credentials: o.Credentials, Timeout: o.Timeout, MaxMessage: o.MaxMessage,
		Network: o.Network, TracerProvider: o.TracerProvider,
	}
}

func (o Options) config(n Nodes) config.Options {
	c := config.Options{
		Addresses: n.ConfigSyncs, TLS: o.TLS, Timeout: o.Timeout, MaxMessage: o.MaxMessage, Local: o.Local,
		Credentials: o.Credentials, Network: o.Network, TracerProvider: o.TracerProvider,
	}
	if o.OnRetry != nil {
		c.OnRetry = func(err error, _ time.Duration) { o.OnRetry(n.Name, err) }
	}
	return c
}

// awaitNames waits for the first lookups of the addresses' hosts, which may take longer than Patience.
func (o Options) awaitNames(ctx context.Context, addresses ...string) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	_ = o.Network.AwaitNames(ctx, addresses...) // The calls report it.
}

// lookupError returns an error if DNS has yet to answer the first lookup of an address's host. It does not wait.
func (o Options) lookupError(ctx context.Context, address string) error {
	now, cancel := context.WithCancel(ctx)
	cancel()
	if err := o.Network.AwaitNames(now, address); err != nil {
		return errSilent.WithMsg("dial tcp: %v", err).WithRemedy("check the DNS servers of the machine that makes this call")
	}
	return nil
}

// reconnect is the longest pause between two tries to connect, so that Status soon shows a node that is back.
const reconnect = 300 * time.Millisecond

// conns makes the connections of discovery and Status.
func (o Options) conns() (*grpcx.Conns, error) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, MaxMessage: o.MaxMessage, Timeout: o.Timeout, MaxBackoff: reconnect,
		Network: o.Network, Providers: grpcx.Providers{TracerProvider: o.TracerProvider},
	})
	if err != nil {
		return nil, err
	}
	return &grpcx.Conns{Dial: dialer.Dial}, nil
}
