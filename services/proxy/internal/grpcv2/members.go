package grpcv2

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// memberTimeout bounds the wait for a coordinator's note of a member. A failure is not the client's concern: its next
// heartbeat or receive makes up for it, and a member that has not left expires.
const memberTimeout = time.Second

// everywhere calls f for all broker groups at once, and logs the failures.
func (s *Server) everywhere(ctx context.Context, method string, f func(context.Context, *route.Broker) error) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, b := range s.cluster.Brokers() {
		all.Go(func() {
			if err := f(ctx, b); err != nil && !errors.Is(err, context.Canceled) {
				s.log(ctx, method, statusOf(fmt.Errorf("%s: %w", b.Name, err)))
			}
		})
	}
	all.Wait()
}

// join reports a consumer's subscriptions, which fixes where a new group starts: it gets what is sent from now on.
func (s *Server) join(ctx context.Context, group string, entries []*v2.SubscriptionEntry) {
	at := map[*route.Broker][]*coordinator.Subscription{}
	for _, e := range entries {
		if name := e.GetTopic().GetName(); checkTopic(name) == nil {
			t, _ := s.readable(ctx, name) // the receives report a failure
			for _, share := range t.Shares {
				sub := &coordinator.Subscription{Topic: name, Filter: describe(e.GetExpression())}
				at[share.Broker] = append(at[share.Broker], sub)
			}
		}
	}
	s.everywhere(ctx, "Telemetry", func(ctx context.Context, b *route.Broker) error {
		if at[b] == nil {
			return nil
		}
		if _, err := s.cluster.GroupAt(ctx, b, group); err != nil {
			return err
		}
		return b.Coordinator.Heartbeat(ctx, &coordinator.Member{
			Group: group, ClientId: clientID(ctx), Address: peerAddress(ctx), Subscriptions: at[b],
		})
	})
}

// asMember answers a call that concerns the coordinators if the caller is a consumer.
func (s *Server) asMember(
	ctx context.Context, method, group string, f func(context.Context, *route.Broker) error,
) *v2.Status {
	return s.call(ctx, method, func(ctx context.Context) error {
		if group == "" {
			return nil
		}
		err := checkGroup(group)
		if err == nil {
			s.everywhere(ctx, method, f)
		}
		return err
	})
}

// Heartbeat keeps a consumer in its group, and renews the messages that a push consumer holds.
func (s *Server) Heartbeat(ctx context.Context, req *v2.HeartbeatRequest) (*v2.HeartbeatResponse, error) {
	member := &coordinator.Member{Group: req.GetGroup().GetName(), ClientId: clientID(ctx), Address: peerAddress(ctx)}
	status := s.asMember(ctx, "Heartbeat", member.GetGroup(), func(ctx context.Context, b *route.Broker) error {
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
	status := s.asMember(ctx, "NotifyClientTermination", group, func(ctx context.Context, b *route.Broker) error {
		return b.Coordinator.Leave(ctx, group, clientID(ctx))
	})
	return &v2.NotifyClientTerminationResponse{Status: status}, nil
}

// SyncLiteSubscription is refused with a code that clients know.
func (s *Server) SyncLiteSubscription(
	ctx context.Context, _ *v2.SyncLiteSubscriptionRequest,
) (*v2.SyncLiteSubscriptionResponse, error) {
	status := s.call(ctx, "SyncLiteSubscription", func(context.Context) error { return errUnsupported })
	return &v2.SyncLiteSubscriptionResponse{Status: status}, nil
}
