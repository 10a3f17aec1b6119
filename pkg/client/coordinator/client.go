package coordinator

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/receipt"
)

// Errors that callers tell apart. Errors of the class Unavailable pass when the broker has a master again.
var (
	// ErrInvalidHandle: the handle is malformed, forged, of another group, topic or broker, or no longer current.
	ErrInvalidHandle = receipt.ErrInvalid
	// ErrTopicNotFound: the broker has no such topic.
	ErrTopicNotFound = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "there is no such topic")
	// ErrNoPermission: the topic may not be read.
	ErrNoPermission = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION", "the topic may not be read")
	// ErrGroupDisabled: the group's consume_enable is false.
	ErrGroupDisabled = errdefs.New(errdefs.PermissionDenied, "GROUP_DISABLED", "the group may not consume")
	// ErrFull: the coordinator has too many members, subscriptions or waiting calls.
	ErrFull = errdefs.New(errdefs.ResourceExhausted, "COORDINATOR_FULL", "the coordinator is at a limit")
	// ErrCopyNotConfirmed: too few slaves confirm a dead letter; its message stays unfinished.
	ErrCopyNotConfirmed = errdefs.New(errdefs.Unavailable, "COPY_NOT_CONFIRMED", "the copy was not confirmed")
)

// Types of the coordinator's API.
type (
	// Member is a consumer with its group and its subscriptions.
	Member = configsyncv1.HeartbeatRequest
	// Subscription is a topic that a member reads.
	Subscription = configsyncv1.Subscription
	// Description lists a group's members and messages in flight.
	Description = configsyncv1.DescribeGroupResponse
	// Start says where a group begins in a topic in which it has no offset.
	Start = configsyncv1.StartPosition
)

// Start positions. The default is the group's attribute consume.from, and without it RocketMQ's rule.
const (
	StartDefault  = configsyncv1.StartPosition_START_POSITION_UNSPECIFIED
	StartEarliest = configsyncv1.StartPosition_START_POSITION_EARLIEST
	StartLatest   = configsyncv1.StartPosition_START_POSITION_LATEST
)

const (
	defaultTimeout = 10 * time.Second
	// closeWait is how long Close lets reports and copies go on.
	closeWait = time.Second
)

// Options name the nodes of one broker. Of both, Addresses, TLS, Timeout, MaxMessage, Network and the providers
// count, and so do Config.Conns and Storage.WrapConnection. Credentials that only one of them has count for both.
// Storages and config sync nodes share one Roster: Storage.Roster if it is set, else Config.Roster.
type Options struct {
	Storage client.Options
	Config  config.Options
	// OnError is called with failures that no call returns, such as a dead letter that has to wait; may be nil. The
	// messages concerned are handed out again.
	OnError func(error)
	// InProcess returns the coordinator of the caller's process that has an address, or nil; may be nil.
	InProcess func(addr string) InProcess
	// InProcessStorage returns the storage of the caller's process that has an address, or nil; may be nil.
	InProcessStorage func(addr string) InProcessStorage
}

// Client receives from one broker, for any groups. All methods may be called concurrently.
type Client struct {
	timeout  time.Duration
	onError  func(error)
	leaders  *leaders
	storages nodes.Storages
	master   atomic.Pointer[master]
	detours  *nodes.Detours
	search   singleflight.Group
	movers   chan struct{} // a token for each batch of copies under way
	reports  reports
	journal  journal
	arrivals arrivals
	claims   claimGatherer

	inProcessStorage func(addr string) InProcessStorage // may be nil

	life       context.Context //nolint:containedctx // of the work that outlives a call
	stop       context.CancelFunc
	mu         sync.Mutex    // guards the closing of the following channel
	closing    chan struct{} // It is closed when Close begins to wait for the background.
	background sync.WaitGroup
}

// Dial makes a client. Connections are made when they are first needed.
func Dial(o Options) (*Client, error) {
	c := &Client{
		timeout: cmp.Or(max(o.Config.Timeout, 0), defaultTimeout), onError: o.OnError,
		movers: make(chan struct{}, maxMovers), inProcessStorage: o.InProcessStorage, closing: make(chan struct{}),
	}
	if o.Storage.Credentials == nil {
		o.Storage.Credentials = o.Config.Credentials
	} else if o.Config.Credentials == nil {
		o.Config.Credentials = o.Storage.Credentials
	}
	c.journal.caller = rand.Uint64() | 1
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: o.Storage.TLS, MaxMessage: o.Storage.MaxMessage, Timeout: o.Storage.Timeout,
		Credentials: o.Storage.Credentials, Network: o.Storage.Network,
		Providers: grpcx.Providers{TracerProvider: o.Storage.TracerProvider, MeterProvider: o.Storage.MeterProvider},
	})
	if err != nil {
		return nil, err
	}
	o.Config.Roster = cmp.Or(o.Storage.Roster, o.Config.Roster, roster.New(roster.Options{}))
	c.storages, err = nodes.NewStorages(o.Storage.Addresses, dialer, o.Storage.Network, o.Config.Roster,
		o.Storage.WrapConnection)
	if err != nil {
		return nil, err
	}
	c.detours = nodes.NewDetours(c.storages)
	if c.leaders, err = newLeaders(o.Config); err != nil {
		return nil, err
	}
	c.leaders.Share(o.Config.Conns)
	c.leaders.inProcessAt = o.InProcess
	c.life, c.stop = context.WithCancel(context.Background())
	return c, nil
}

// Close ends the waiting receives, sends what Batch.Done has reported, for a second at most, and closes all
// connections. Forwarded batches whose connection has not broken count as arrived.
func (c *Client) Close() error {
	c.confirmArrivals(true)
	c.sendWaiting()
	c.mu.Lock()
	if !c.isClosing() {
		close(c.closing)
	}
	c.mu.Unlock()
	defer time.AfterFunc(closeWait, c.stop).Stop()
	c.background.Wait()
	c.stop()
	return nodes.Join(c.leaders.Close(), c.storages.Close())
}

// spawn runs f in the background, unless the client is closed.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosing() {
		return false
	}
	c.background.Go(f)
	return true
}

func (c *Client) isClosing() bool {
	select {
	case <-c.closing:
		return true
	default:
		return false
	}
}

func (c *Client) failed(err error) {
	if err != nil && c.onError != nil && c.life.Err() == nil {
		c.onError(err)
	}
}

// bounded gives ctx a deadline where it has none: the timeout after a wait.
func (c *Client) bounded(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, wait+c.timeout)
}

// Heartbeat keeps a member in its group for two minutes and prolongs its renewed leases. Without subscriptions the
// member keeps those that it has. With them, a new group's start in their topics is fixed when the call returns.
func (c *Client) Heartbeat(ctx context.Context, m *Member) error {
	m = proto.CloneOf(m)
	m.Caller = c.journal.caller
	_, err := call(ctx, c, service.Heartbeat, m)
	return err
}

// StartTime returns when a group started in a topic, 1970 where that is forgotten, and false if it has no offset there.
func (c *Client) StartTime(ctx context.Context, group, topic string) (time.Time, bool, error) {
	resp, err := call(ctx, c, service.AlignStart, &configsyncv1.AlignStartRequest{Group: group, Topic: topic})
	return time.UnixMilli(resp.GetStartTimestamp()), err == nil && resp.StartTimestamp != nil, err
}

// AlignStart starts a group in a topic, unless it has an offset there, so that it gets all that was stored since a
// time: the StartTime of another broker group.
func (c *Client) AlignStart(ctx context.Context, group, topic string, since time.Time) error {
	req := &configsyncv1.AlignStartRequest{Group: group, Topic: topic, StartTimestamp: new(since.UnixMilli())}
	_, err := call(ctx, c, service.AlignStart, req)
	return err
}

// Leave removes a member. What it holds with Request.Renew is visible again within 3 s, unless it is acknowledged.
func (c *Client) Leave(ctx context.Context, group, clientID string) error {
	_, err := call(ctx, c, service.Leave, &configsyncv1.LeaveRequest{Group: group, ClientId: clientID})
	return err
}

// Describe lists a group's members and its messages in flight.
func (c *Client) Describe(ctx context.Context, group string) (*Description, error) {
	return call(ctx, c, service.DescribeGroup, &configsyncv1.DescribeGroupRequest{Group: group})
}
