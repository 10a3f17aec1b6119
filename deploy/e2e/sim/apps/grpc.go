package apps

import (
	"context"
	"fmt"
	"math/rand/v2"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// grpcClient calls one proxy, and the next one after a failure. One goroutine uses it.
type grpcClient struct {
	client
	at       int
	receives int
	// link is used in place of the connections that all applications share, if it is set. conn is its last connection.
	link *link
	conn *grpc.ClientConn
}

func newGRPCClient(c client) *grpcClient { return &grpcClient{client: c, at: rand.N(len(c.conns))} }

func (c *grpcClient) proxy() v2.MessagingServiceClient {
	if c.link != nil {
		c.conn, c.at = c.link.get()
		return v2.NewMessagingServiceClient(c.conn)
	}
	return v2.NewMessagingServiceClient(c.conns[c.at])
}

// nextBroker names the broker groups in turn, as a simple consumer does with the queues of its route.
func (c *grpcClient) nextBroker() *v2.Broker {
	c.receives++
	return &v2.Broker{Name: c.lastBroker()}
}

func (c *grpcClient) lastBroker() string { return c.o.Brokers[c.receives%len(c.o.Brokers)] }

// follow opens a Telemetry stream with these settings, and hands each command to obey until the stream ends.
func (c *grpcClient) follow(ctx context.Context, settings *v2.Settings, obey func(*v2.TelemetryCommand)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.proxy().Telemetry(c.signed(ctx))
	if err != nil {
		return err
	}
	err = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}})
	for err == nil {
		var command *v2.TelemetryCommand
		if command, err = stream.Recv(); err == nil {
			obey(command)
		}
	}
	return err
}

func (c *grpcClient) signed(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", c.name, "x-mq-language", "JAVA")
}

// result returns the failure of a call, after which the client turns to the next proxy.
func (c *grpcClient) result(status *v2.Status, err error) error {
	if code := status.GetCode(); err == nil && code != v2.Code_OK && code != v2.Code_MESSAGE_NOT_FOUND {
		err = fmt.Errorf("%v: %s", code, status.GetMessage())
	}
	if err != nil {
		err = fmt.Errorf("at %s: %w", c.o.Proxies[c.at], err)
		c.at = (c.at + 1) % len(c.conns)
		if c.link != nil {
			c.link.drop(c.conn)
		}
	}
	return err
}

func resource(name string) *v2.Resource { return &v2.Resource{Name: name} }
