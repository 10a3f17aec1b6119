package coordinator

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// liteWatchWait is how long a call of WatchLite waits for a loss.
const liteWatchWait = 20 * time.Second

// lostTopicWatch wakes the calls of WatchLite for one member.
type lostTopicWatch struct {
	clientID string
	cursor   uint64
	ended    chan struct{}
}

// WatchLite implements CoordinatorService.
func (c *Coordinator) WatchLite(
	req *configsyncv1.WatchLiteRequest, stream grpc.ServerStreamingServer[configsyncv1.WatchLiteResponse],
) error {
	resp, err := c.pollLostLiteTopics(stream.Context(), req)
	if err != nil {
		return err
	}
	return stream.Send(resp)
}

func (c *Coordinator) pollLostLiteTopics(
	ctx context.Context, req *configsyncv1.WatchLiteRequest,
) (*configsyncv1.WatchLiteResponse, error) {
	s, err := c.servingSession(ctx)
	err = cmp.Or(entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(req.GetTopic()),
		checkClientID(req.GetClientId(), true), err)
	if err == nil && req.GetWait() {
		err = s.awaitLostLiteTopic(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	resp, changedAt := &configsyncv1.WatchLiteResponse{}, int64(0)
	err = s.withWatchedMember(req, func(lg *liteGroup, m *lite.Member) {
		resp.Lost, resp.Cursor, changedAt = m.TopicsLostSince(req.GetCursor()), m.LostTopicCursor(), lg.lastChangeStamp
	})
	if req.GetWait() && len(resp.GetLost()) > 0 {
		s.awaitReplicated(ctx, changedAt) // A crash should not give back a lite topic that the client has dropped.
	}
	return resp, err
}

// withWatchedMember calls f with the group locked. A watch is the proxy's call, so it keeps no silent member alive.
func (s *session) withWatchedMember(req *configsyncv1.WatchLiteRequest, f func(*liteGroup, *lite.Member)) error {
	return s.withLiteGroup(req.GetGroup(), req.GetTopic(), func(lg *liteGroup) error {
		m := lg.membership.FindMember(req.GetClientId())
		if m == nil {
			if lg.membership.MemberCount() >= maxCount {
				return limits.ErrFull.With("members", maxCount)
			}
			m = lg.membership.Join(req.GetClientId(), s.now())
		}
		f(lg, m)
		return nil
	})
}

// awaitLostLiteTopic waits while the request has the member's latest cursor.
func (s *session) awaitLostLiteTopic(ctx context.Context, req *configsyncv1.WatchLiteRequest) error {
	var ended chan struct{}
	err := s.withWatchedMember(req, func(lg *liteGroup, m *lite.Member) {
		if m.LostTopicCursor() != req.GetCursor() {
			return
		}
		if ended = lg.lostTopicWatches[m].ended; ended == nil {
			ended = make(chan struct{})
			lg.lostTopicWatches[m] = lostTopicWatch{req.GetClientId(), m.LostTopicCursor(), ended}
		}
	})
	if ended == nil {
		return err
	}
	if err := s.usage.waiters.take("waiting_calls"); err != nil {
		return err
	}
	defer s.usage.waiters.Add(-1)
	select {
	case <-ended:
	case <-time.After(liteWatchWait):
	case <-ctx.Done():
	case <-s.done:
		return errStartingOrStopping
	}
	return context.Cause(ctx)
}

// wakeLostTopicWatch ends the wait of a member's watch if there is a new notice.
func (lg *liteGroup) wakeLostTopicWatch(m *lite.Member) {
	if w, isWatched := lg.lostTopicWatches[m]; isWatched && w.cursor != m.LostTopicCursor() {
		close(w.ended)
		delete(lg.lostTopicWatches, m)
	}
}

func (lg *liteGroup) endWatches(which func(*lite.Member, lostTopicWatch) bool) {
	for m, w := range lg.lostTopicWatches {
		if which(m, w) {
			close(w.ended)
			delete(lg.lostTopicWatches, m)
		}
	}
}
