package events

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	// batchSize bounds the events of one response, which shares its connection with heartbeats.
	batchSize = 200
	// These bound the pause before a peer is called again. oldPeerPause is for a peer that lacks the service.
	minPause, maxPause, oldPeerPause = 200 * time.Millisecond, 2 * time.Second, 30 * time.Second
)

// Service implements tandem.storage.v1.EventService, and copies the events of the peers.
type Service struct {
	storagev1.UnimplementedEventServiceServer

	Journal             *Journal
	Cluster, BrokerName string
	// CheckGroup refuses a caller that must not get this node's events.
	CheckGroup func(cluster, brokerName string) error
	// Peers are the addresses of the nodes whose events are copied. Connect returns a connection that stays open.
	Peers   []string
	Connect func(address string) (*grpc.ClientConn, error)
}

// ListEvents implements EventService.
func (s *Service) ListEvents(
	_ context.Context, req *storagev1.ListEventsRequest,
) (*storagev1.ListEventsResponse, error) {
	return &storagev1.ListEventsResponse{Events: s.Journal.List(req)}, nil
}

// FollowEvents implements EventService.
func (s *Service) FollowEvents(
	req *storagev1.FollowEventsRequest, stream grpc.ServerStreamingServer[storagev1.FollowEventsResponse],
) error {
	if err := s.CheckGroup(req.GetCluster(), req.GetBrokerName()); err != nil {
		return err
	}
	var sent int64
	if req.GetCursor().GetProcessId() == s.Journal.processID {
		sent = req.GetCursor().GetCount()
	}
	for {
		entries, grown := s.Journal.entries()
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.number <= sent })
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.number, b.number) })
		for batch := range slices.Chunk(entries, batchSize) {
			sent = batch[len(batch)-1].number
			cursor := &storagev1.EventCursor{ProcessId: s.Journal.processID, Count: sent}
			if err := stream.Send(&storagev1.FollowEventsResponse{Events: eventsOf(batch), Cursor: cursor}); err != nil {
				return err
			}
		}
		select {
		case <-grown:
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// Run copies the events of the peers until ctx ends. It logs no failure, as the status reports a peer that is away.
func (s *Service) Run(ctx context.Context) error {
	ctx = tracing.Untraced(ctx)
	var all sync.WaitGroup
	for _, address := range s.Peers {
		all.Go(func() {
			req := &storagev1.FollowEventsRequest{Cluster: s.Cluster, BrokerName: s.BrokerName}
			for pause := (backoff.Backoff{Min: minPause, Max: maxPause}); pause.Wait(ctx); {
				if err := s.follow(ctx, address, req); errdefs.ClassOf(err) == errdefs.Unimplemented {
					backoff.Sleep(ctx, oldPeerPause)
				}
			}
		})
	}
	all.Wait()
	<-ctx.Done()
	return nil
}

// follow copies a peer's events until the call fails, and keeps the cursor in req.
func (s *Service) follow(ctx context.Context, address string, req *storagev1.FollowEventsRequest) error {
	conn, err := s.Connect(address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := storagev1.NewEventServiceClient(conn).FollowEvents(ctx, req)
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		s.Journal.add(resp.GetEvents()...)
		req.Cursor = resp.GetCursor()
	}
}
