package config

import (
	"context"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// InProcess is a config sync node in the caller's process. Each request for a route looks up a topic. The
// caller owns the answer.
type InProcess interface {
	GetTopic(context.Context, *configsyncv1.GetTopicRequest) (*configsyncv1.GetTopicResponse, error)
}

// inProcessConn is a connection that looks up topics without gRPC while its node serves in this process.
type inProcessConn struct {
	grpc.ClientConnInterface
	addr string
	find func(addr string) InProcess // may be nil
}

// Invoke implements grpc.ClientConnInterface.
func (c inProcessConn) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	lookup, _ := req.(*configsyncv1.GetTopicRequest)
	into, _ := resp.(*configsyncv1.GetTopicResponse)
	if lookup != nil && into != nil && c.find != nil {
		if local := c.find(c.addr); local != nil {
			found, err := local.GetTopic(ctx, lookup)
			into.Topic, into.TableVersion = found.GetTopic(), found.GetTableVersion()
			into.Source, into.Further = found.GetSource(), found.GetFurther()
			return err
		}
	}
	return c.ClientConnInterface.Invoke(ctx, method, req, resp, o...)
}
