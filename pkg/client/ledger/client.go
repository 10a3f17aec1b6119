package ledger

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/statusdelta"
)

const (
	// defaultTimeout bounds a call whose context has no deadline.
	defaultTimeout = 10 * time.Second
	// defaultTry bounds one try of a call that may be repeated: a node that was stopped is not noticed otherwise.
	defaultTry = 3 * time.Second
)

// Types of the ledger's API.
type (
	// Entry is a committed entry.
	Entry = ledgerv1.LedgerEntry
	// Result has the index of an entry.
	Result = ledgerv1.AppendResponse
	// BatchResult has the indexes of a batch.
	BatchResult = ledgerv1.AppendBatchResponse
	// Bounds says which entries can be read, and the limits of a node.
	Bounds = ledgerv1.GetBoundsResponse
	// NodeStatus is the group as one node sees it.
	NodeStatus = ledgerv1.StatusResponse
	// Generation is one history of the log; nil is the first. Answers carry it.
	Generation = ledgerv1.Generation
	// Consistency of a read.
	Consistency = ledgerv1.Consistency
)

// Consistencies.
const (
	// Linearizable reads see everything that was acknowledged to anybody before the call.
	Linearizable = ledgerv1.Consistency_CONSISTENCY_LINEARIZABLE
	// Local reads see what the node that answers knows to be committed.
	Local = ledgerv1.Consistency_CONSISTENCY_LOCAL
)

// Options says where the nodes are and how to talk to them.
type Options struct {
	// Addresses are gRPC addresses (host:port) of nodes of one group; the leader is found among them and by what they say.
	Addresses []string
	// Group is the name of the group, as in its nodes' configuration. With it, the client uses no group of another name,
	// even if only nodes of such a group answer at its addresses. Empty: any name. The nodes of a group that has no
	// id yet are then asked for their name before each call.
	Group string
	// FixedAddresses keeps the client from adding the addresses of new members to them, when the group's have changed.
	// Appends still go to a leader that is named.
	FixedAddresses bool
	// TLS names the files for TLS and mutual TLS; the zero value is plain text.
	TLS grpcx.TLS
	// Credentials identify the client where rights are on, for example authz.Account(name, secret); nil: none.
	Credentials grpcx.Credentials
	// Timeout bounds each call whose context has no deadline, and the time that a Sender goes on without progress; 0: 10 s.
	Timeout time.Duration
	// TryTimeout bounds each single try of a call that can be repeated without harm; 0: 3 s.
	TryTimeout time.Duration
	// MaxMessage is the largest gRPC message that is taken or sent, bytes; 0: grpcx.DefaultMaxMessage.
	MaxMessage int
	// TracerProvider makes the spans of appends and calls; nil: the global one.
	TracerProvider trace.TracerProvider
	// MeterProvider takes the metrics of the calls; nil: none.
	MeterProvider metric.MeterProvider
}

// Client speaks to the nodes of one group. All methods may be called concurrently.
type Client struct {
	o      Options
	nodes  group.Set
	dialer *grpcx.Dialer
	tracer trace.Tracer
	window *semaphore.Weighted // of largeWindow bytes
	// settings are what the nodes have last reported to an Admin.
	settings statusdelta.Settings
	// committed is the highest index that is known to be committed: what is sent from now on gets a higher index.
	committed atomic.Int64
	// reported is how long after dialed a node has last reported a commit index that was not behind.
	reported atomic.Int64
	// appended is how long after dialed an Append has last succeeded, or 0.
	appended atomic.Int64
	dialed   time.Time
	renewals singleflight.Group // by address
	// bounds are as last reported; nil: no node was asked yet.
	bounds atomic.Pointer[Bounds]

	mu     sync.Mutex
	reader int // index of the address that reads go to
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
	})
	if err != nil {
		return nil, err
	}
	c := &Client{o: o, tracer: o.TracerProvider.Tracer("github.com/tandemlog/tandem/pkg/client/ledger")}
	c.dialer, c.dialed = dialer, time.Now()
	c.window = semaphore.NewWeighted(largeWindow)
	c.forget()
	if c.nodes, err = group.New(o.Addresses, o.FixedAddresses, dialer, c.forget); err != nil {
		return nil, err
	}
	if o.Group != "" {
		c.nodes.Expect(o.Group)
	}
	return c, nil
}

// forget drops what is known of the log: a recovered one may be shorter.
func (c *Client) forget() {
	c.bounds.Store(nil)
	c.committed.Store(-1)
}

// learn notes the commit index that a node has just reported.
func (c *Client) learn(committed int64) {
	if c.raise(committed) {
		c.reported.Store(int64(time.Since(c.dialed)))
	}
}

// raise notes that an index is committed, and reports whether no higher one is known.
func (c *Client) raise(committed int64) bool {
	for {
		old := c.committed.Load()
		if committed <= old || c.committed.CompareAndSwap(old, committed) {
			return committed >= old
		}
	}
}

// Close closes all connections; calls under way end with an error.
func (c *Client) Close() error { return c.nodes.Close() }

// Addresses returns the addresses that the client was made with.
func (c *Client) Addresses() []string { return slices.Clone(c.nodes.Addresses()) }

// Providers returns where the client's spans and metrics go. The MeterProvider may be nil.
func (c *Client) Providers() grpcx.Providers {
	return grpcx.Providers{TracerProvider: c.o.TracerProvider, MeterProvider: c.o.MeterProvider}
}

// FindLeader returns the address of the leader.
func (c *Client) FindLeader(ctx context.Context) (string, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	n, err := c.nodes.Find(ctx)
	if err != nil {
		return "", err
	}
	return n.Addr, nil
}

// bounded gives ctx the default deadline where it has none.
func (c *Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.o.Timeout)
}

// limits are the bounds as a node reported them last, with an index that was committed then.
func (c *Client) limits(ctx context.Context) (*Bounds, error) {
	if known := c.bounds.Load(); known != nil {
		return known, nil
	}
	b, err := c.Bounds(ctx, Local)
	if err != nil {
		return nil, err
	}
	c.learn(b.GetCommittedIndex())
	c.bounds.Store(b)
	return b, nil
}

// RoleName returns a role in words: leader, follower, candidate, pre-candidate.
func RoleName(r ledgerv1.Role) string { return group.RoleName(r) }

// PushStateName returns what a leader does about a follower, as DLedger names it: COMPARE, TRUNCATE, APPEND.
func PushStateName(s ledgerv1.PushState) string {
	return nodes.EnumName(s.String(), "PUSH_STATE_", int32(s))
}
