package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/api"
	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// liteSlack is how far beyond its quota a member may repeat lite topics, as in RocketMQ.
const liteSlack = 300

var (
	errWildcard = errdefs.New(errdefs.FailedPrecondition, "WILDCARD_GROUP",
		"the members of a wildcard group get all lite topics").WithRemedy("subscribe to none, or use another group")
	errLiteQuota = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_LITE_SUBSCRIPTIONS", "too many lite subscriptions")
)

func checkSyncLite(req *configsyncv1.SyncLiteRequest) error {
	start := req.GetStart()
	err := cmp.Or(entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(req.GetTopic()),
		checkClient(req.GetClientId(), true),
		api.Within("start.offset", start.GetOffset(), 0, math.MaxInt64), api.Within("start.tail", start.GetTail(), 0, math.MaxInt64),
		api.Within("start.timestamp", start.GetTimestamp(), 0, math.MaxInt64))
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
	s, err := c.serving(ctx)
	if err = cmp.Or(checkSyncLite(req), err); err == nil {
		err = s.o.Deletions.Use(ctx, req.GetGroup())
	}
	if err != nil {
		return nil, err
	}
	added := make(map[string]bool, len(req.GetAdd()))
	for _, name := range req.GetAdd() {
		added[name] = true
	}
	var moves map[string]*configsyncv1.LiteStart
	err = s.withLiteMember(req, func(lg *liteGroup, m *liteMember) error {
		if err := lg.admit(m, req, added); err != nil {
			return err
		}
		moves = lg.giveUp(m, req, added)
		lg.trust(m, req)
		return nil
	})
	if err == nil && len(moves) > 0 {
		err = c.moveLite(ctx, req.GetGroup(), req.GetTopic(), moves)
	}
	if err != nil {
		return nil, err
	}
	resp, markedAt := &configsyncv1.SyncLiteResponse{}, int64(0)
	err = s.withLiteMember(req, func(lg *liteGroup, m *liteMember) error {
		lg.takeUp(m, req)
		if req.GetAsked() {
			m.token = m.token>>32<<32 | uint64(uint32(m.token)+1)
		}
		for name := range moves {
			lg.offer(name)
		}
		if s.server.keepsOrder() { // the master does not learn of a change at a stand-in
			resp.Token = m.token
		}
		resp.Lost, m.untold = m.untold, nil
		markedAt = lg.markedAt
		return nil
	})
	if markedAt > 0 && req.GetAsked() {
		c.awaitSnapshot(ctx, markedAt)
	}
	return resp, cmp.Or(err, s.saver.kept())
}

// withLiteMember calls change with the group locked, and then serves the calls that wait.
func (s *session) withLiteMember(req *configsyncv1.SyncLiteRequest, change func(*liteGroup, *liteMember) error) error {
	return s.useLite(req.GetGroup(), req.GetTopic(), func(lg *liteGroup) error {
		now := s.now()
		if _, err := lg.g.touch(req.GetClientId(), now); err != nil {
			return err
		}
		defer lg.serve(now)
		return change(lg, lg.member(req.GetClientId(), now))
	})
}

// admit returns why a member may not make a change, or nil.
func (lg *liteGroup) admit(m *liteMember, req *configsyncv1.SyncLiteRequest, added map[string]bool) error {
	if lg.terms.Wildcard && req.GetAsked() {
		return errWildcard.With("group", lg.g.name)
	}
	if req.GetAsked() && len(req.GetRemove()) > 0 && !lg.g.s.server.keepsOrder() {
		return errNoUnsubscription
	}
	before, after := len(m.names.all), len(added)
	if !req.GetReplace() {
		after = before
		for name := range added {
			if _, has := m.names.all[name]; !has {
				after++
			}
		}
	}
	quota := int64(lg.terms.Quota)
	if !req.GetAsked() {
		quota += liteSlack
	}
	switch {
	case after <= before:
	case int64(after) > quota:
		return errLiteQuota.WithMsg("the member would have %d lite topics, and its group allows %d", after, lg.terms.Quota).
			WithRemedy("unsubscribe from others, or raise the quota: `tandemctl group update %s --lite-quota %d`",
				lg.g.name, after)
	case lg.g.s.liteSubscriptions.Load()+int64(after-before) > maxLiteSubscriptions:
		return errLiteQuota.WithMsg("the broker group has reached its limit of %d lite subscriptions", maxLiteSubscriptions).
			WithRemedy("unsubscribe from lite topics that are finished, or use a wildcard group")
	}
	return nil
}

// giveUp ends the subscriptions that a request ends, also for other members. It returns the offsets that have to move.
func (lg *liteGroup) giveUp(
	m *liteMember, req *configsyncv1.SyncLiteRequest, added map[string]bool,
) map[string]*configsyncv1.LiteStart {
	moves, first := map[string]*configsyncv1.LiteStart{}, &configsyncv1.LiteStart{}
	for _, name := range req.GetRemove() {
		_, has := m.names.all[name]
		_, isLost := m.lost.all[name]
		lg.remove(m, name)
		// A member that has lost a lite topic must not rewind it for the new holder. A repeated call finds no holder.
		if req.GetAsked() && lg.terms.ResetOnUnsubscribe && (has || !isLost && len(lg.holders.all[name]) == 0) {
			moves[name] = first
		}
	}
	if req.GetReplace() {
		for name := range m.names.all {
			if !added[name] {
				lg.remove(m, name)
			}
		}
	}
	if !req.GetAsked() {
		return nil
	}
	for name := range added {
		if lg.evictOthers(m, name) && lg.terms.ResetOnTakeover {
			moves[name] = first
		}
		if req.GetStart().GetPlace() != nil {
			moves[name] = req.GetStart()
		}
	}
	return moves
}

// trust notes which copy of a member's lite topics knows all its removals, after a request has made its own.
func (lg *liteGroup) trust(m *liteMember, req *configsyncv1.SyncLiteRequest) {
	through := cmp.Or(req.GetCopyId(), noCopy)
	switch {
	case req.GetFromCopy():
	case req.GetReplace() && m.gaveUp > 0:
		lg.markChanging(m, through)
	case req.GetReplace():
		m.trusted = through
	case req.GetAsked() && len(req.GetRemove()) > 0:
		if !m.trusts(through) {
			through = noCopy
		}
		lg.markChanging(m, through)
		m.gaveUp = lg.g.s.now()
	}
}

func (m *liteMember) trusts(copyID uint64) bool { return m.trusted == anyCopy || m.trusted == copyID }

// takeUp adds the lite topics of a request. A repetition that was made before a takeover must not undo it, so a lite
// topic that the member has lost is only named again.
func (lg *liteGroup) takeUp(m *liteMember, req *configsyncv1.SyncLiteRequest) {
	if lg.terms.Wildcard || req.GetFromCopy() && !m.trusts(req.GetCopyId()) {
		return
	}
	for _, name := range req.GetAdd() {
		_, isLost := m.lost.all[name]
		switch {
		case req.GetAsked():
			lg.evictOthers(m, name)
			m.forgetLoss(name)
		case isLost:
			m.noteLoss(name, m.seen)
			continue
		}
		lg.add(m, name)
	}
}

// evictOthers takes a lite topic of an exclusive group from all members but one, and reports whether any had it.
func (lg *liteGroup) evictOthers(m *liteMember, name string) (evicted bool) {
	if !lg.terms.Exclusive {
		return false
	}
	for _, other := range slices.Clone(lg.holders.all[name]) {
		if other != m {
			lg.remove(other, name)
			other.noteLoss(name, lg.g.s.now())
			lg.note(other, snapshot.LiteLost, name)
			lg.offered, evicted = append(lg.offered, other), true
		}
	}
	return evicted
}

func (m *liteMember) noteLoss(name string, now int64) {
	if _, known := m.lost.all[name]; !known || !slices.Contains(m.untold, name) {
		m.untold = append(m.untold, name)
	}
	m.lost.put(name, now)
}

func (m *liteMember) forgetLoss(name string) {
	if _, known := m.lost.all[name]; known {
		m.lost.remove(name)
		m.untold = slices.DeleteFunc(m.untold, func(other string) bool { return other == name })
	}
}

// moveLite saves where a group goes on in lite topics, and waits a moment for the peers.
func (c *Coordinator) moveLite(
	ctx context.Context, group, parent string, moves map[string]*configsyncv1.LiteStart,
) error {
	ld, err := c.leading()
	if err != nil {
		return err
	}
	var last table.Commit
	err = c.BetweenExpiries(ctx, func() (err error) {
		last, err = ld.saveMoves(ctx, group, parent, moves)
		return err
	})
	if err == nil && last.Topic != "" {
		c.awaitPeers(ctx, startWait, last)
	}
	return err
}

// saveMoves returns an offset of the last change that it has saved, if any. A move forward is a commit. Any other move
// is a reset, which also ends the deliveries that are under way.
func (ld *leader) saveMoves(
	ctx context.Context, group, parent string, moves map[string]*configsyncv1.LiteStart,
) (last table.Commit, err error) {
	var commits []table.Commit
	var resets []table.Reset
	for name, start := range moves {
		topic := rocketmq.LiteQueue(parent, name)
		offset, err := ld.liteOffset(ctx, topic, start)
		if err != nil {
			return last, unreachable(err)
		}
		switch reached := ld.liteReached(group, topic); {
		case offset < reached:
			resets = append(resets, table.Reset{Topic: topic, Group: group, Offset: offset})
		case offset > reached:
			commits = append(commits, table.Commit{Topic: topic, Group: group, Offset: offset})
		}
	}
	if len(commits) > 0 {
		last, err = commits[0], ld.commit(ctx, commits, true)
	}
	if err != nil || len(resets) == 0 {
		return last, err
	}
	err = ld.write(ctx, resets)
	at, _ := ld.o.Tables.Snapshot(entry.ConsumerOffsets).Offset(resets[0].Topic, group, 0)
	return table.Commit{Topic: resets[0].Topic, Group: group, Resets: at.Resets}, err
}

// liteOffset returns the offset of a place in a lite topic. It asks the storage, as the watch may not show the message
// that an application has sent just before it subscribed.
func (ld *leader) liteOffset(ctx context.Context, topic string, start *configsyncv1.LiteStart) (int64, error) {
	ends, err := ld.o.Storage.List(ctx, topic, 0)
	b := ends[topic][0]
	if err != nil || b.Max == 0 {
		return 0, err
	}
	offset := start.GetOffset()
	switch start.GetPlace().(type) {
	case *configsyncv1.LiteStart_Tail:
		offset = b.Max - start.GetTail()
	case *configsyncv1.LiteStart_Timestamp:
		offset, err = ld.o.Storage.Search(ctx, topic, 0, start.GetTimestamp())
	}
	return min(max(offset, b.Min), b.Max), err
}

// liteReached returns the first offset of a lite topic that a group has never handed out. While messages are in flight
// it is beyond all offsets.
func (ld *leader) liteReached(group, topic string) int64 {
	reached := int64(math.MaxInt64)
	isOpen := ld.withSubscription(group, topic, false, func(sub *subscription) {
		if sub.refresh(); sub.queues[0].Open() == 0 {
			reached = sub.queues[0].Next()
		}
	})
	if !isOpen {
		return ld.savedLiteOffset(group, topic)
	}
	return reached
}
