package coordinator

import (
	"cmp"
	"context"
	"math"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

var errUnsafeUnsubscription = errdefs.New(errdefs.Unavailable, "CHANGE_NOT_CONFIRMED",
	"too few nodes have saved the end of the subscription, so the next master could go on delivering").
	WithRemedy("unsubscribe again when the slaves are back")

func checkSyncLite(req *configsyncv1.SyncLiteRequest) error {
	start := req.GetStart()
	err := cmp.Or(entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(req.GetTopic()),
		checkClientID(req.GetClientId(), true),
		limits.CheckRange("start.offset", start.GetOffset(), 0, math.MaxInt64),
		limits.CheckRange("start.tail", start.GetTail(), 0, math.MaxInt64),
		limits.CheckRange("start.timestamp", start.GetTimestamp(), 0, math.MaxInt64))
	for _, age := range req.GetAges() {
		err = cmp.Or(err, limits.CheckRange("ages", age, 0, math.MaxInt64/4))
	}
	for _, names := range [...][]string{req.GetAdd(), req.GetRemove()} {
		for _, name := range names {
			err = cmp.Or(err, rocketmq.CheckLiteTopic(name))
		}
	}
	return err
}

// SyncLite implements CoordinatorService. Offsets move while neither the old nor the new holder gets the lite topic.
func (c *Coordinator) SyncLite(
	ctx context.Context, req *configsyncv1.SyncLiteRequest,
) (*configsyncv1.SyncLiteResponse, error) {
	s, err := c.servingSession(ctx)
	if err = cmp.Or(checkSyncLite(req), err); err == nil {
		err = s.opts.Deletions.ClearGroupMarker(ctx, req.GetGroup())
	}
	if err != nil {
		return nil, err
	}
	var moves map[string]*configsyncv1.LiteStart
	err = s.withLiteMember(req, func(lg *liteGroup, m *lite.Member) error {
		if isUnsubscription(req) && !s.owner.isSoleCoordinator() {
			return errNoUnsubscription
		}
		rewound, err := lg.membership.BeginChange(m, liteChangeOf(req), s.now())
		moves = liteOffsetMovesOf(req, rewound)
		return err
	})
	if err == nil && len(moves) > 0 {
		err = c.moveLiteOffsets(ctx, req.GetGroup(), req.GetTopic(), moves)
	}
	if err != nil {
		return nil, err
	}
	return s.finishLiteChange(ctx, req, moves)
}

// finishLiteChange adds the lite topics of a request, and answers when enough nodes have saved the change.
func (s *session) finishLiteChange(
	ctx context.Context, req *configsyncv1.SyncLiteRequest, moves map[string]*configsyncv1.LiteStart,
) (*configsyncv1.SyncLiteResponse, error) {
	resp, changedAt := &configsyncv1.SyncLiteResponse{}, int64(0)
	err := s.withLiteMember(req, func(lg *liteGroup, m *lite.Member) error {
		lg.membership.FinishChange(m, liteChangeOf(req), s.now())
		for name := range moves {
			lg.membership.OfferTopic(name)
		}
		if s.owner.isSoleCoordinator() { // The master does not learn of a change at an acting master.
			resp.Token, resp.Intact = m.SyncToken(), m.InheritedReplicatedChanges()
		}
		if req.GetListHeld() {
			resp.Held, resp.Ages = lg.membership.TopicsHeldBy(m, s.now())
		}
		resp.Lost, changedAt = m.TakeLostTopics(), lg.saveIfChanged()
		return nil
	})
	if err = cmp.Or(err, s.saver.checkNotFinal()); err != nil {
		return nil, err
	}
	resp.Safe = new(s.awaitReplicated(ctx, changedAt))
	if !resp.GetSafe() && isUnsubscription(req) && s.opts.StorageRole().HasFailover {
		return nil, cmp.Or[error](s.saver.checkNotFinal(), errUnsafeUnsubscription)
	}
	return resp, nil
}

// withLiteMember calls f with the group locked, and then serves the calls that wait.
func (s *session) withLiteMember(req *configsyncv1.SyncLiteRequest, f func(*liteGroup, *lite.Member) error) error {
	return s.withLiteGroup(req.GetGroup(), req.GetTopic(), func(lg *liteGroup) error {
		now := s.now()
		if _, err := lg.group.touchMember(req.GetClientId(), now); err != nil {
			return err
		}
		defer lg.serveWaiters(now)
		defer lg.saveIfChanged()
		return f(lg, lg.membership.Join(req.GetClientId(), now))
	})
}

func isUnsubscription(req *configsyncv1.SyncLiteRequest) bool {
	return req.GetAsked() && len(req.GetRemove()) > 0
}

func liteChangeOf(req *configsyncv1.SyncLiteRequest) lite.SubscriptionChange {
	c := lite.SubscriptionChange{
		Source: lite.ClientList, Add: req.GetAdd(), Remove: req.GetRemove(), ReplacesAll: req.GetReplace(),
		ProxyCopyID: req.GetCopyId(),
	}
	if req.GetAsked() {
		c.Source = lite.Application
	} else if req.GetFromCopy() {
		c.Source, c.LateChangeAges = lite.ProxyCopy, req.GetAges()
	}
	return c
}

// liteOffsetMovesOf returns where the group goes on in the lite topics whose offsets a request moves.
func liteOffsetMovesOf(req *configsyncv1.SyncLiteRequest, rewound []string) map[string]*configsyncv1.LiteStart {
	moves := map[string]*configsyncv1.LiteStart{}
	for _, name := range rewound {
		moves[name] = &configsyncv1.LiteStart{}
	}
	if req.GetAsked() && req.GetStart().GetPlace() != nil {
		for _, name := range req.GetAdd() {
			moves[name] = req.GetStart()
		}
	}
	return moves
}
