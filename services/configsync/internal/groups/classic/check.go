package classic

import (
	"cmp"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// maxCount bounds the groups, and the consumers of all groups.
const maxCount = 100_000

// shortIDBytes is the longest client id that counts only once, in bytes.
const shortIDBytes = 255

// clientQuotaWeight is how often a classic client counts against the bounds of members, locks and followers of resets.
// A long id counts several times, so that these bounds also hold for memory.
func clientQuotaWeight(id string) int { return 1 + len(id)/(shortIDBytes+1) }

func quotaWeightOfReport(report *configsyncv1.PullerReport) (n int) {
	for _, p := range report.GetPullers() {
		n += clientQuotaWeight(p.GetClientId())
	}
	return n
}

// CheckClientID checks the length of a classic client's id.
func CheckClientID(id string, required bool) error {
	if len(id) > rocketmq.MaxClassicClientID || required && id == "" {
		return errdefs.Invalid("client_id", "has %d bytes, not 1 to %d", len(id), rocketmq.MaxClassicClientID)
	}
	return nil
}

// CheckQueue checks the topic and the id of a queue.
func CheckQueue(q *configsyncv1.TopicQueue) error {
	return cmp.Or(entry.ValidateTopicName(q.GetTopic()), limits.CheckRange("queue_id", q.GetQueueId(), 0, entry.MaxQueues-1))
}

// checkReport checks a proxy's list of consumers, and shortens the texts that are only shown to operators.
func checkReport(report *configsyncv1.PullerReport) error {
	err := entry.ValidateGroupName(report.GetGroup())
	for _, p := range report.GetPullers() {
		err = cmp.Or(err, CheckClientID(p.GetClientId(), true),
			limits.CheckRange("pullers.subscriptions", len(p.GetSubscriptions()), 0, limits.MaxSubscriptions))
		p.Address, p.Language = limits.ShortenText(p.GetAddress()), limits.ShortenText(p.GetLanguage())
		p.ConsumeType, p.ConsumeFrom = limits.ShortenText(p.GetConsumeType()), limits.ShortenText(p.GetConsumeFrom())
		for _, sub := range p.GetSubscriptions() {
			sub.Topic, sub.Expression = limits.ShortenText(sub.GetTopic()), limits.ShortenText(sub.GetExpression())
		}
	}
	for _, l := range report.GetLocks() {
		err = cmp.Or(err, CheckClientID(l.GetClientId(), true), CheckQueue(l.GetQueue()))
		l.Address = limits.ShortenText(l.GetAddress())
	}
	return err
}

func checkRoster(roster *configsyncv1.PullerRoster) error {
	report := &configsyncv1.PullerReport{Group: roster.GetGroup(), Locks: roster.GetLocks()}
	for _, m := range roster.GetMembers() {
		report.Pullers = append(report.Pullers, cmp.Or(m.GetPuller(), &configsyncv1.Puller{}))
	}
	return checkReport(report)
}
