package coordinator

import (
	"cmp"
	"context"
	"errors"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Limits of requests.
const (
	maxBatch       = 1024
	maxSettlements = 4096
	maxID          = 255 // in bytes
	maxInvisible   = 7 * 24 * time.Hour
)

func checkClientID(id string, required bool) error {
	if len(id) > maxID || required && id == "" {
		return errdefs.Invalid("client_id", "has %d bytes, not 1 to %d", len(id), maxID)
	}
	return nil
}

func checkLease(req *configsyncv1.LeaseRequest) error {
	return cmp.Or(
		entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(req.GetTopic()),
		checkClientID(req.GetClientId(), req.GetRenew() || req.GetLite()),
		limits.CheckRange("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		limits.CheckRange("max_messages", req.GetMaxMessages(), 0, maxBatch),
		limits.CheckRange("invisible", req.GetInvisible().AsDuration(), 0, maxInvisible),
		limits.CheckRange("min_consume_timeout", req.GetMinConsumeTimeout().AsDuration(), 0, maxInvisible),
		limits.CheckRange("wait", min(req.GetWait().AsDuration(), maxWait), 0, maxWait),
		limits.CheckRange("start", req.GetStart(), 0, latest),
	)
}

func checkSettle(req *configsyncv1.SettleRequest) error {
	least := 1
	if req.GetReplay() != 0 || req.GetCaller() != 0 { // An idle caller asks in this way whether a replay is due.
		least = 0
	}
	err := cmp.Or(limits.CheckRange("settlements", len(req.GetSettlements()), least, maxSettlements),
		limits.CheckRange("replay", req.GetReplay(), 0, configsyncv1.Replay_REPLAY_INCOMPLETE))
	for _, x := range req.GetSettlements() {
		err = cmp.Or(err, limits.CheckRange("settlements.invisible", x.GetInvisible().AsDuration(), 0, maxInvisible),
			limits.CheckRange("settlements.outcome", x.GetOutcome(),
				configsyncv1.Outcome_OUTCOME_SENT, configsyncv1.Outcome_OUTCOME_POSTPONED))
		if t := x.GetTerms(); t != nil {
			err = cmp.Or(err, checkClientID(t.GetClientId(), t.GetRenew()),
				limits.CheckRange("settlements.terms.invisible", t.GetInvisible().AsDuration(), 0, maxInvisible),
				limits.CheckRange("settlements.terms.min_consume_timeout", t.GetMinConsumeTimeout().AsDuration(), 0, maxInvisible))
		}
	}
	return err
}

// authorizeHandle checks Sub on the group and the topic that a handle names. The handle itself proves no right: every
// consumer gets the key that seals it.
func authorizeHandle(who *authz.Caller, handle string) error {
	if who.Unrestricted() {
		return nil
	}
	who.Checks()
	r, err := receipt.Parse(handle)
	if err != nil {
		return nil //nolint:nilerr // it names nothing, and each use of it parses it again
	}
	topic := rocketmq.ParentOrSelf(r.Topic)
	return cmp.Or(who.Check(rights.Sub, rights.Group(r.Group)), who.Check(rights.Sub, rights.Topic(topic)))
}

// authorizeSettlements returns an answer that refuses the settlements for which the caller lacks a right. It comes
// before any group is locked, as a denial may write to the audit log.
func authorizeSettlements(ctx context.Context, req *configsyncv1.SettleRequest) (*configsyncv1.SettleResponse, error) {
	who, resp := authz.From(ctx), &configsyncv1.SettleResponse{Refused: map[int32]string{}}
	if who.Unrestricted() {
		return resp, nil
	}
	who.Checks()
	for i, x := range req.GetSettlements() {
		if err := authorizeHandle(who, x.GetHandle()); errors.Is(err, rights.ErrDenied) {
			resp.Refused[int32(i)], resp.Denied = err.Error(), append(resp.Denied, int32(i))
		} else if err != nil {
			return nil, err
		}
	}
	return resp, nil
}
