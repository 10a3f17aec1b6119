package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	grpcstatus "google.golang.org/grpc/status"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// The Java client connects anew after so many heartbeats without an answer, but only once in recoveryInterval.
const (
	grpcHeartbeatInterval = 10 * time.Second
	silentHeartbeats      = 2
	recoveryInterval      = 30 * time.Second
)

var errStaleHandle = errors.New("the receipt handle is not valid")

// grpcClient is what gRPC producers and consumers have in common. Its methods may be called concurrently.
type grpcClient struct {
	client
	channel  *channel
	topic    string
	settings *v2.Settings
	// obey takes the commands of the Telemetry stream.
	obey func(context.Context, *v2.TelemetryCommand)
	// listened learns since when the stream has worked at a proxy without a fault, and answered sees each batch.
	listened func(since time.Time)
	answered func(batch)

	// streamProxy is the address of the proxy that has answered on the present stream. It is nil without such a stream.
	streamProxy atomic.Pointer[string]
	route       atomic.Pointer[v2.QueryRouteResponse]
	// granted are the settings as the proxy has completed them.
	granted atomic.Pointer[v2.Settings]
	// isolated says that a send has failed on the channel, and that no heartbeat has succeeded since.
	isolated atomic.Bool
	// receives numbers the receives of a consumer.
	receives atomic.Int64
}

func newGRPCClient(c client, topic string, settings *v2.Settings) *grpcClient {
	return &grpcClient{
		client: c, channel: newChannel(c, c.o.Proxies), topic: topic, settings: settings,
		obey: func(context.Context, *v2.TelemetryCommand) {}, listened: func(time.Time) {}, answered: func(batch) {},
	}
}

// runBeside keeps the client's route, stream and heartbeats while work runs. The work begins when the client has a
// route and its settings.
func (c *grpcClient) runBeside(ctx context.Context, work func(context.Context)) {
	defer c.channel.close()
	var all sync.WaitGroup
	defer all.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for c.readRoute(ctx); c.route.Load() == nil && backoff.Sleep(ctx, time.Second); c.readRoute(ctx) {
		c.channel.close() // the start has failed, and the application makes a new client
	}
	started := make(chan struct{})
	all.Go(func() { c.keepStream(ctx, sync.OnceFunc(func() { close(started) })) })
	all.Go(func() { c.sendHeartbeats(ctx) })
	all.Go(func() { every(ctx, routeInterval, routeInterval, c.readRoute) })
	select {
	case <-started:
		work(ctx)
	case <-ctx.Done():
	}
}

func (c *grpcClient) endpoints() *v2.Endpoints {
	e := &v2.Endpoints{Scheme: v2.AddressScheme_IPv4}
	for _, addr := range c.o.Proxies {
		host, port, _ := strings.Cut(addr, ":")
		number, _ := strconv.ParseInt(port, 10, 32) // the proxy only repeats it
		e.Addresses = append(e.Addresses, &v2.Address{Host: host, Port: int32(number)})
	}
	return e
}

// readRoute keeps the old route after a failure.
func (c *grpcClient) readRoute(ctx context.Context) {
	req := &v2.QueryRouteRequest{Topic: resource(c.topic), Endpoints: c.endpoints()}
	if resp, err := invoke(ctx, c, c.proxy().QueryRoute, req); err != nil {
		c.logf("cannot read its route: %v", err)
	} else {
		c.route.Store(resp)
	}
}

// queues returns the queues of the last route that can be read, or written.
func (c *grpcClient) queues(need v2.Permission) []*v2.MessageQueue {
	return slices.DeleteFunc(slices.Clone(c.route.Load().GetMessageQueues()), func(q *v2.MessageQueue) bool {
		return q.GetPermission() != need && q.GetPermission() != v2.Permission_READ_WRITE
	})
}

func (c *grpcClient) sendHeartbeats(ctx context.Context) {
	req := &v2.HeartbeatRequest{Group: c.settings.GetSubscription().GetGroup(), ClientType: c.settings.GetClientType()}
	silent, recovered := 0, time.Time{}
	var last soundStream
	every(ctx, time.Second, grpcHeartbeatInterval, func(ctx context.Context) {
		_, err := invoke(ctx, c, c.proxy().Heartbeat, req)
		last = c.noteStream(last, err == nil)
		if err == nil {
			c.isolated.Store(false)
		}
		if grpcstatus.Code(err) != codes.DeadlineExceeded {
			silent = 0
		} else if silent++; silent >= silentHeartbeats && time.Since(recovered) >= recoveryInterval {
			c.logf("leaves its silent proxy")
			silent, recovered = 0, time.Now()
			c.channel.close()
		}
	})
}

// soundStream is a stream that has worked at a time, at a proxy without a fault.
type soundStream struct {
	proxy *string
	at    time.Time
}

// noteStream follows a heartbeat. Only two good heartbeats prove that a stream has worked between them.
func (c *grpcClient) noteStream(last soundStream, answered bool) soundStream {
	proxy := c.streamProxy.Load()
	if !answered || proxy == nil || c.o.Harmed(*proxy) {
		return soundStream{}
	}
	if proxy == last.proxy {
		c.listened(last.at)
	}
	return soundStream{proxy, time.Now()}
}

// proxyOf returns the address of the proxy that has answered on a stream.
func proxyOf(stream grpc.ClientStream) string {
	p, _ := peer.FromContext(stream.Context())
	return p.Addr.String()
}

func (c *grpcClient) keepStream(ctx context.Context, started func()) {
	for again := true; again; again = backoff.Sleep(ctx, time.Second) {
		c.logf("has lost its stream: %v", c.follow(ctx, started))
	}
}

// follow opens a Telemetry stream, and takes its commands until it ends.
func (c *grpcClient) follow(ctx context.Context, started func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.streamProxy.Store(nil)
	stream, err := c.proxy().Telemetry(c.signed(ctx))
	if err != nil {
		return err
	}
	err = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: c.settings}})
	for err == nil {
		var command *v2.TelemetryCommand
		switch command, err = stream.Recv(); {
		case command.GetSettings() != nil:
			c.granted.Store(command.GetSettings())
			c.streamProxy.CompareAndSwap(nil, new(proxyOf(stream)))
			started()
		case command.GetReconnectEndpointsCommand() != nil:
			c.channel.close()
		case err == nil:
			c.obey(ctx, command)
		}
	}
	return err
}

func (c *grpcClient) proxy() v2.MessagingServiceClient { return c.channel.service() }

func (c *grpcClient) signed(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx,
		"x-mq-client-id", c.name, "x-mq-language", "JAVA", "x-mq-client-version", "5.2.2")
}

// invoke makes a unary call, and returns a refusal as an error.
func invoke[Q any, A interface{ GetStatus() *v2.Status }](
	ctx context.Context, c *grpcClient, method func(context.Context, Q, ...grpc.CallOption) (A, error), req Q,
) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := method(c.signed(ctx), req)
	if err != nil {
		return resp, err
	}
	return resp, refusalOf(resp.GetStatus())
}

func refusalOf(status *v2.Status) error {
	switch status.GetCode() {
	case v2.Code_OK, v2.Code_MESSAGE_NOT_FOUND:
		return nil
	case v2.Code_INVALID_RECEIPT_HANDLE:
		return fmt.Errorf("%w: %s", errStaleHandle, status.GetMessage())
	default:
		return fmt.Errorf("%v: %s", status.GetCode(), status.GetMessage())
	}
}

func resource(name string) *v2.Resource { return &v2.Resource{Name: name} }
