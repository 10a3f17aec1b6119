package apps

import (
	"context"
	"fmt"
	"math/rand/v2"

	"google.golang.org/grpc/metadata"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// grpcClient calls one proxy, and the next one after a failure. One goroutine uses it.
type grpcClient struct {
	client
	at       int
	receives int
}

func newGRPCClient(c client) *grpcClient { return &grpcClient{client: c, at: rand.N(len(c.conns))} }

func (c *grpcClient) proxy() v2.MessagingServiceClient {
	return v2.NewMessagingServiceClient(c.conns[c.at])
}

// nextBroker names the broker groups in turn, as a simple consumer does with the queues of its route.
func (c *grpcClient) nextBroker() *v2.Broker {
	c.receives++
	return &v2.Broker{Name: c.o.Brokers[c.receives%len(c.o.Brokers)]}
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
	}
	return err
}

func resource(name string) *v2.Resource { return &v2.Resource{Name: name} }
