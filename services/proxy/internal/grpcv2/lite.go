package grpcv2

import (
	"context"
	"sync"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// A lite consumer receives with the ordinary call on the parent topic, so it would get the messages of all lite topics.
// The proxy knows it by the client type of its settings or heartbeats, and core knows it by its group.

func isLite(t v2.ClientType) bool {
	return t == v2.ClientType_LITE_PUSH_CONSUMER || t == v2.ClientType_LITE_SIMPLE_CONSUMER
}

// liteGeneration is how many lite consumers a proxy remembers at least.
const liteGeneration = 10_000

// liteClients holds the ownID of clients that have called themselves lite consumers. When newer is full, it replaces
// older; a client that still runs enters newer again with its next heartbeat.
type liteClients struct {
	mu           sync.RWMutex
	newer, older map[string]bool
}

func (l *liteClients) add(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || len(l.newer) >= liteGeneration {
		l.newer, l.older = map[string]bool{}, l.newer
	}
	l.newer[id] = true
}

func (l *liteClients) has(id string) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.newer[id] || l.older[id]
}

// refuseLite returns core.ErrLite if the caller is a lite consumer, by the type in this call or in an earlier one.
func (s *Server) refuseLite(ctx context.Context, t v2.ClientType) error {
	id := ownID(ctx)
	if isLite(t) {
		s.lite.add(id)
	}
	if s.lite.has(id) {
		return core.ErrLite
	}
	return nil
}

// refuseLiteSettings returns the error that ends the stream of a lite consumer, and so its start; else nil.
func (s *Server) refuseLiteSettings(
	ctx context.Context, stream v2.MessagingService_TelemetryServer, settings *v2.Settings,
) error {
	if !isLite(settings.GetClientType()) {
		return nil
	}
	err := s.refuseLite(ctx, settings.GetClientType())
	s.logFailure(ctx, "Telemetry", err)
	_ = stream.Send(&v2.TelemetryCommand{Status: statusOf(err)}) // the error says the same
	return errdefs.As(err).WithField("settings.client_type")
}

// SyncLiteSubscription is refused with a code that clients know.
func (s *Server) SyncLiteSubscription(
	ctx context.Context, req *v2.SyncLiteSubscriptionRequest,
) (*v2.SyncLiteSubscriptionResponse, error) {
	status := s.call(ctx, "SyncLiteSubscription", req, func(context.Context) error { return core.ErrLite })
	return &v2.SyncLiteSubscriptionResponse{Status: status}, nil
}
