package grpcv2

import (
	"context"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// asMember answers a call that concerns the coordinators if the caller is a consumer.
func (s *Server) asMember(
	ctx context.Context, method string, req withGroup, f func(context.Context, *route.Broker) error,
) *v2.Status {
	return s.call(ctx, method, req, func(ctx context.Context) error {
		group := req.GetGroup().GetName()
		if group == "" {
			return nil
		}
		err := core.CheckSharingGroup(group)
		if err != nil {
			return err
		}
		beat, isBeat := req.(*v2.HeartbeatRequest)
		if key := (liteKey{ownID(ctx), group}); !isBeat {
			connectionOf(ctx).forgetLite(key)
		} else if isLite(beat.GetClientType()) {
			s.lite.known.Put(key, true)
		} else {
			s.ordinary.Put(key.client, true)
		}
		if isPush(beat.GetClientType()) {
			s.notePushConsumer(ctx, group)
		} else {
			s.pushed.forget(ownID(ctx))
		}
		s.logFailure(ctx, method, s.core.Everywhere(ctx, f))
		return nil
	})
}

// Heartbeat keeps a consumer in its group, and renews the messages that a push consumer holds.
func (s *Server) Heartbeat(ctx context.Context, req *v2.HeartbeatRequest) (*v2.HeartbeatResponse, error) {
	member := &coordinator.Member{Group: req.GetGroup().GetName(), ClientId: clientID(ctx), Address: peerAddress(ctx)}
	member.Protocol = coordinator.ProtocolGRPC
	status := s.asMember(ctx, "Heartbeat", req, func(ctx context.Context, b *route.Broker) error {
		return b.Coordinator.Heartbeat(ctx, member)
	})
	return &v2.HeartbeatResponse{Status: status}, nil
}

// NotifyClientTermination takes a consumer out of its group.
func (s *Server) NotifyClientTermination(
	ctx context.Context, req *v2.NotifyClientTerminationRequest,
) (*v2.NotifyClientTerminationResponse, error) {
	group := req.GetGroup().GetName()
	// A client may close its connection without waiting for the answer.
	ctx = context.WithoutCancel(ctx)
	status := s.asMember(ctx, "NotifyClientTermination", req, func(ctx context.Context, b *route.Broker) error {
		s.core.Dismiss(group, clientID(ctx))
		return b.Coordinator.Leave(ctx, group, clientID(ctx))
	})
	return &v2.NotifyClientTerminationResponse{Status: status}, nil
}
