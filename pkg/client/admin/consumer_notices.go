package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// A lag grows if a message of it has arrived within growingFor. A dead letter is new for newFor.
	growingFor, newFor = 10 * time.Minute, time.Hour
	// justUsedFor is longer than the pauses between the commits of a running consumer.
	justUsedFor = 10 * time.Second
	// maxDescribed bounds the consumer groups whose members are looked up. Those that were used last come first.
	maxDescribed = 100
	// maxIdleRead bounds the idle consumer groups whose lag is read, so that abandoned ones cost no time.
	maxIdleRead = 1000
	// describedAtOnce bounds the concurrent lookups in one broker group.
	describedAtOnce = 25
)

// ConsumerNotice marks a consumer group that an operator should look at. It is no fault of the cluster.
type ConsumerNotice struct {
	Group string `json:"group"`
	// Code is FindingNoMembers for a lag that grows without members, or FindingDeadLetters for new dead letters.
	Code string `json:"code"`
	// Mark says it in a few words, for a list, and Text in a sentence.
	Mark   string `json:"mark"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
}

// Problem returns the notice as an entry for Status.Problems.
func (n ConsumerNotice) Problem() Problem {
	return Problem{Code: n.Code, Group: n.Group, Summary: n.Text, Reason: n.Text, Remedy: n.Remedy, Notice: true}
}

// leftOver is what waits for a consumer group.
type leftOver struct {
	lag, dead int64
	// arrived and died are the store times of the newest message of the lag, and of the newest waiting dead letter.
	arrived, died time.Time
	// used is when the consumer group was last used, if that is known.
	used       time.Time
	hasMembers bool
}

type leftOvers map[string]*leftOver

func (all leftOvers) of(group string) *leftOver {
	if all[group] == nil {
		all[group] = &leftOver{}
	}
	return all[group]
}

func later(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// ConsumerNotices finds the consumer groups whose lag has grown in the last ten minutes while they have no members,
// and those with dead letters of the last hour that were not resent. Those that were used last come first. It reads
// the lag of all consumer groups in use and of 1,000 idle ones, so it should not be polled as often as Status.
// With a *PartialError the notices cover the broker groups that have answered.
func (c *Cluster) ConsumerNotices(ctx context.Context) ([]ConsumerNotice, error) {
	scan := c.newLagScan(LagFilter{MaxIdleGroups: maxIdleRead})
	parts, failed := eachWithLag(ctx, scan, c.readLeftOvers)
	all := leftOvers{}
	var answered []*Broker
	for _, part := range parts {
		for group, b := range part.Value {
			sum := all.of(group)
			sum.lag, sum.dead = sum.lag+b.lag, sum.dead+b.dead
			sum.arrived, sum.died = later(sum.arrived, b.arrived), later(sum.died, b.died)
			sum.used, sum.hasMembers = later(sum.used, b.used), sum.hasMembers || b.hasMembers
		}
		if b, err := c.Broker(part.Broker); err == nil {
			answered = append(answered, b)
		}
	}
	now := time.Now()
	unread := all.growing(now)
	if len(answered) > 0 { // Most consumer groups have members in the first broker group, which spares the others.
		unread = withoutMembers(ctx, answered[1:], withoutMembers(ctx, answered[:1], unread))
	}
	return all.notices(now, unread), c.withFailedOthers(scan, failed)
}

// growing returns the consumer groups whose lag has grown lately, and that may have no members. Those that were used
// last come first, and then those with the largest lag. A consumer group that is used right now must not crowd them out.
func (all leftOvers) growing(now time.Time) []string {
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(group string) bool {
		return all[group].lag == 0 || all[group].hasMembers || now.Sub(all[group].arrived) > growingFor
	})
	stoppedAt := func(group string) int64 {
		switch used := all[group].used; {
		case used.IsZero():
			return 0
		case now.Sub(used) < justUsedFor:
			return 1
		default:
			return used.Unix()
		}
	}
	slices.SortStableFunc(groups, func(a, b string) int {
		return cmp.Or(cmp.Compare(stoppedAt(b), stoppedAt(a)), cmp.Compare(all[b].lag, all[a].lag))
	})
	return groups[:min(len(groups), maxDescribed)]
}

// withoutMembers keeps the consumer groups of which each broker group knows that no consumer works for them.
func withoutMembers(ctx context.Context, brokers []*Broker, groups []string) []string {
	kept := make([]string, len(groups))
	var calls errgroup.Group
	calls.SetLimit(describedAtOnce)
	for i, group := range groups {
		calls.Go(func() error {
			found, err := each(ctx, brokers, func(ctx context.Context, b *Broker) (bool, error) {
				return b.hasConsumers(ctx, group)
			})
			if err == nil && !slices.ContainsFunc(found, func(has In[bool]) bool { return has.Value }) {
				kept[i] = group
			}
			return nil
		})
	}
	_ = calls.Wait() // A failure has left its consumer group out.
	return slices.DeleteFunc(kept, func(group string) bool { return group == "" })
}

// hasConsumers reports whether a consumer group has members, or has lately committed an offset.
func (b *Broker) hasConsumers(ctx context.Context, group string) (bool, error) {
	co, err := b.Coordinator()
	if err != nil {
		return false, err
	}
	d, err := co.Describe(ctx, group)
	commits := d.GetSinceCommit() != nil && d.GetSinceCommit().AsDuration() < silentAfter
	return d.GetMemberCount() > 0 || commits, err
}

// notices words the notices. They are sorted by the whole minutes for which their consumer groups have been idle, and
// then by name. unread are the groups whose lag grows without members.
func (all leftOvers) notices(now time.Time, unread []string) (found []ConsumerNotice) {
	idleMinutes := func(group string) time.Duration { return now.Sub(all[group].used) / time.Minute }
	for _, group := range slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(cmp.Compare(idleMinutes(a), idleMinutes(b)), cmp.Compare(a, b))
	}) {
		b := all[group]
		if slices.Contains(unread, group) {
			found = append(found, ConsumerNotice{
				Group: group, Code: FindingNoMembers, Mark: "has lag, no members",
				Text: fmt.Sprintf("The consumer group %s has no members and a lag of %s, and the newest arrived %s.",
					group, messages(b.lag), human.Ago(now, b.arrived)),
				Remedy: "Start its consumers. Only if the consumer group is no longer needed, remove it with " +
					"`tandemctl group delete " + group + "`.",
			})
		}
		if b.dead > 0 && now.Sub(b.died) <= newFor {
			found = append(found, ConsumerNotice{
				Group: group, Code: FindingDeadLetters, Mark: "new dead letters",
				Text: fmt.Sprintf("The consumer group %s has %s, and the newest arrived %s.",
					group, human.Plural(int(b.dead), "dead letter"), human.Ago(now, b.died)),
				Remedy: "List them with `tandemctl dlq list --group " + group + "`. When the consumer is fixed, " +
					"send them again with `tandemctl dlq resend --group " + group + " --all`.",
			})
		}
	}
	return found
}

// readLeftOvers returns what waits in one broker group, by consumer group, as far as the caller may see it.
func (c *Cluster) readLeftOvers(ctx context.Context, b *Broker, lags []*config.Lag) (leftOvers, error) {
	co, noCoordinator := b.Coordinator()
	storage, noStorage := b.Storage()
	if err := cmp.Or(noCoordinator, noStorage); err != nil {
		return nil, err
	}
	all, readers := leftOvers{}, map[queueKey][]*leftOver{}
	var h headReads
	now := time.Now()
	for _, l := range lags {
		if a := l.GetActivity(); a != nil && !a.GetNeverUsed() {
			sum := all.of(l.GetGroup())
			sum.used, sum.hasMembers = now.Add(-a.GetIdle().AsDuration()), a.GetHasMembers()
		}
		queued := l.GetLag() - l.GetRetries().GetMessages()
		if queued <= 0 || l.GetUnsubscribed() || l.GetMaxOffset() <= l.GetMinOffset() ||
			rocketmq.IsInternalTopic(l.GetTopic()) {
			continue
		}
		key, sum := queueKey{l.GetTopic(), l.GetQueueId()}, all.of(l.GetGroup())
		sum.lag += l.GetLag()
		if lite := l.GetLite(); lite != nil {
			sum.arrived = later(sum.arrived, timeOf(lite.GetNewestStored()))
			continue
		}
		if readers[key] == nil {
			h.want(key.topic, key.id, l.GetMaxOffset()-1, func(head *client.Head) {
				for _, r := range readers[key] {
					r.arrived = later(r.arrived, time.UnixMilli(head.GetStoreTimestamp()))
				}
			})
		}
		readers[key] = append(readers[key], sum)
	}
	dead, err := co.DeadLetterQueues(ctx, "")
	for _, q := range dead.GetQueues() {
		if q.GetWaiting() > 0 && c.caller.May(authz.See, rights.Group(q.GetGroup())) {
			sum := all.of(q.GetGroup())
			sum.dead += q.GetWaiting()
			h.want(rocketmq.DeadLetterPrefix+q.GetGroup(), q.GetQueueId(), q.GetEnd()-1, func(head *client.Head) {
				sum.died = later(sum.died, time.UnixMilli(head.GetStoreTimestamp()))
			})
		}
	}
	heads, unread := storage.Reader().Heads(ctx, h.positions)
	for i, head := range heads {
		h.uses[i](head)
	}
	return all, errors.Join(err, unread)
}
