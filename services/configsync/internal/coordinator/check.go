package coordinator

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// Limits of requests.
const (
	maxBatch       = 1024
	maxSettlements = 4096
	maxKept        = 32  // subscriptions that are shown of a member, and topics that a group awaits
	maxID          = 255 // bytes
	maxShown       = 256 // bytes
	maxInvisible   = 7 * 24 * time.Hour
)

func within[N cmp.Ordered](field string, n, least, most N) error {
	if n < least || n > most {
		return errdefs.Invalid(field, "%v is not within %v and %v", n, least, most)
	}
	return nil
}

func checkClient(id string, required bool) error {
	if len(id) > maxID || required && id == "" {
		return errdefs.Invalid("client_id", "has %d bytes, not 1 to %d", len(id), maxID)
	}
	return nil
}

// checkPuller is checkClient for a classic client, whose id may be longer.
func checkPuller(id string, required bool) error {
	if len(id) > rocketmq.MaxClassicClientID || required && id == "" {
		return errdefs.Invalid("client_id", "has %d bytes, not 1 to %d", len(id), rocketmq.MaxClassicClientID)
	}
	return nil
}

// weight is how often a classic client counts against the bounds of members, locks and marks. A long id counts several
// times, so that these bounds also hold for memory.
func weight(id string) int { return 1 + len(id)/(maxID+1) }

func weightOf(report *configsyncv1.PullerReport) (n int) {
	for _, p := range report.GetPullers() {
		n += weight(p.GetClientId())
	}
	return n
}

func checkLease(req *configsyncv1.LeaseRequest) error {
	return cmp.Or(
		entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(req.GetTopic()),
		checkClient(req.GetClientId(), req.GetRenew() || req.GetLite()),
		within("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		within("max_messages", req.GetMaxMessages(), 0, maxBatch),
		within("invisible", req.GetInvisible().AsDuration(), 0, maxInvisible),
		within("min_consume_timeout", req.GetMinConsumeTimeout().AsDuration(), 0, maxInvisible),
		within("wait", min(req.GetWait().AsDuration(), maxWait), 0, maxWait),
		within("start", req.GetStart(), 0, latest),
	)
}

func checkSettle(req *configsyncv1.SettleRequest) error {
	least := 1
	if req.GetReplay() != 0 {
		least = 0
	}
	err := cmp.Or(within("settlements", len(req.GetSettlements()), least, maxSettlements),
		within("replay", req.GetReplay(), 0, configsyncv1.Replay_REPLAY_INCOMPLETE))
	for _, x := range req.GetSettlements() {
		err = cmp.Or(err, within("settlements.invisible", x.GetInvisible().AsDuration(), 0, maxInvisible),
			within("settlements.outcome", x.GetOutcome(),
				configsyncv1.Outcome_OUTCOME_SENT, configsyncv1.Outcome_OUTCOME_POSTPONED))
		if t := x.GetTerms(); t != nil {
			err = cmp.Or(err, checkClient(t.GetClientId(), t.GetRenew()),
				within("settlements.terms.invisible", t.GetInvisible().AsDuration(), 0, maxInvisible),
				within("settlements.terms.min_consume_timeout", t.GetMinConsumeTimeout().AsDuration(), 0, maxInvisible))
		}
	}
	return err
}

// millis rounds up.
func millis(d *durationpb.Duration) int64 {
	return (d.AsDuration() + time.Millisecond - 1).Milliseconds()
}

// shown bounds a text that is kept for operators.
func shown(s string) string {
	if len(s) <= maxShown {
		return s
	}
	return strings.Clone(strings.ToValidUTF8(s[:maxShown], ""))
}
