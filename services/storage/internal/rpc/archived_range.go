package rpc

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// ArchivedRangeTracker keeps the log's archived range.
type ArchivedRangeTracker interface {
	Current() *storagev1.ArchivedPast
	Adopt(*storagev1.ArchivedPast)
	Changed() <-chan struct{}
}

// ArchivedRangeCarrier adds the archived range to control streams, so that the rules of replication need not know it. A
// nil ArchivedRangeCarrier leaves the streams as they are.
type ArchivedRangeCarrier struct {
	Tracker ArchivedRangeTracker
	// LacksArchive says that this node has no archive.url.
	LacksArchive bool

	lacking sync.Map // the address of each follower without archive.url, by its *archivedRangeSender
}

type (
	followServer = grpc.ServerStreamingServer[storagev1.FollowResponse]
	followClient = grpc.ServerStreamingClient[storagev1.FollowResponse]
)

// FollowersWithoutArchive returns the addresses of the followers that have no archive.url.
func (c *ArchivedRangeCarrier) FollowersWithoutArchive() (addresses []string) {
	for _, value := range c.lacking.Range {
		address, _ := value.(string)
		addresses = append(addresses, address)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// wrapServer returns a follower's stream with the archived range added. The caller calls stop before it returns.
func (c *ArchivedRangeCarrier) wrapServer(
	req *storagev1.FollowRequest, stream followServer,
) (_ followServer, stop func()) {
	if c == nil {
		return stream, func() {}
	}
	s := &archivedRangeSender{followServer: stream, tracker: c.Tracker}
	if req.GetLacksArchive() {
		c.lacking.Store(s, req.GetAddress())
	}
	ctx, cancel := context.WithCancel(stream.Context())
	var running sync.WaitGroup
	changed := c.Tracker.Changed()
	running.Go(func() { s.sendChanges(ctx, changed) })
	return s, func() {
		c.lacking.Delete(s)
		cancel()
		running.Wait()
	}
}

// archivedRangeSender is the upstream's end of a control stream.
type archivedRangeSender struct {
	followServer

	tracker ArchivedRangeTracker
	mu      sync.Mutex                // orders the answers
	last    *storagev1.FollowResponse // nil before the first answer
}

// Send adds the range to the answer that grants the link.
func (s *archivedRangeSender) Send(resp *storagev1.FollowResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil && keepsLink(resp) {
		resp.ArchivedPast = s.tracker.Current()
	}
	s.last = resp
	return s.followServer.Send(resp)
}

// sendChanges repeats the last answer with each new range, as an idle link has no other answers.
func (s *archivedRangeSender) sendChanges(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = s.tracker.Changed()
		s.mu.Lock()
		if keepsLink(s.last) {
			resp := proto.CloneOf(s.last)
			resp.Action, resp.ArchivedPast = storagev1.FollowAction_FOLLOW_ACTION_PROGRESS, s.tracker.Current()
			_ = s.followServer.Send(resp) // A broken stream ends the link, and the next link begins with the range.
		}
		s.mu.Unlock()
	}
}

func keepsLink(resp *storagev1.FollowResponse) bool {
	switch resp.GetAction() {
	case storagev1.FollowAction_FOLLOW_ACTION_STREAM, storagev1.FollowAction_FOLLOW_ACTION_TRUNCATE,
		storagev1.FollowAction_FOLLOW_ACTION_RESET, storagev1.FollowAction_FOLLOW_ACTION_PROGRESS:
		return true
	default:
		return false
	}
}

// follow opens a control stream whose archived range this node adopts.
func (c *ArchivedRangeCarrier) follow(
	ctx context.Context, upstream storagev1.ReplicationServiceClient, req *storagev1.FollowRequest,
) (followClient, error) {
	if c == nil {
		return upstream.Follow(ctx, req)
	}
	req.LacksArchive = c.LacksArchive
	stream, err := upstream.Follow(ctx, req)
	return &archivedRangeReceiver{followClient: stream, tracker: c.Tracker}, err
}

// archivedRangeReceiver is the follower's end of a control stream.
type archivedRangeReceiver struct {
	followClient

	tracker ArchivedRangeTracker
	offered *storagev1.ArchivedPast
}

// Recv takes over the range of the answer before. A follower that refuses an answer asks for no further one, so it
// keeps its own range.
func (r *archivedRangeReceiver) Recv() (*storagev1.FollowResponse, error) {
	if r.offered != nil {
		r.tracker.Adopt(r.offered)
	}
	resp, err := r.followClient.Recv()
	r.offered = resp.GetArchivedPast()
	return resp, err
}

// GiveUpArchivedPast implements StorageAdminService.
func (s *Admin) GiveUpArchivedPast(
	ctx context.Context, req *storagev1.GiveUpArchivedPastRequest,
) (*storagev1.GiveUpArchivedPastResponse, error) {
	return s.GiveUpArchive(ctx, req.GetValidateOnly())
}
