package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// mostDelayed is how many lite topics a LiteLag lists.
const mostDelayed = 20

// LiteLag is where a lite group stands in the lite topics of its parent topic, in all broker groups.
type LiteLag struct {
	Parent string `json:"parent"`
	Lag    int64  `json:"lag"`
	// Topics counts the lite topics in which the group has an offset or a subscriber, and Behind the ones with lag.
	Topics int64 `json:"topics"`
	Behind int64 `json:"behind"`
	// Unsubscribed counts the parent's other lite topics. Their messages wait for a subscriber, and are no lag.
	Unsubscribed         int64 `json:"unsubscribed"`
	UnsubscribedMessages int64 `json:"unsubscribedMessages"`
	// MostDelayed has the 20 lite topics whose oldest unfinished messages have waited longest, the oldest first.
	MostDelayed []GroupQueue `json:"mostDelayed"`

	hidden int64 // the part of Lag that consumers may not read
}

// add counts the row of a broker group, with its most delayed lite topics.
func (l *LiteLag) add(row *config.Lag, delayed []GroupQueue) {
	lite := row.GetLite()
	l.Parent, l.Lag = row.GetTopic(), l.Lag+max(row.GetLag(), 0)
	l.Topics, l.Behind = l.Topics+lite.GetTopics(), l.Behind+lite.GetBehind()
	l.Unsubscribed += lite.GetUnsubscribed()
	l.UnsubscribedMessages += lite.GetUnsubscribedMessages()
	if row.GetHidden() {
		l.hidden += max(row.GetLag(), 0)
	}
	all := slices.Concat(l.MostDelayed, delayed)
	slices.SortStableFunc(all, func(a, b GroupQueue) int {
		x, y := a.Oldest.Stored, b.Oldest.Stored
		if x.IsZero() || y.IsZero() { // an unknown time comes last
			x, y = y, x
		}
		return x.Compare(y)
	})
	l.MostDelayed = append([]GroupQueue{}, all[:min(len(all), mostDelayed)]...)
}

// delayedOf returns the most delayed lite topics of a row that a broker group has answered at a time.
func delayedOf(broker string, row *config.Lag, at time.Time) (all []GroupQueue) {
	for _, t := range row.GetLite().GetMostDelayed() {
		q := GroupQueue{
			Broker: broker, Topic: row.GetTopic(), LiteTopic: t.GetName(), Subscribers: t.GetSubscribers(), Lag: t.GetLag(),
			InFlight: t.GetInFlight(), Ordered: true, Hidden: row.GetHidden(),
			Oldest: &Unfinished{
				QueueOffset: t.GetOffset(), Stored: timeOf(t.GetOldestStored()), Progress: progressOf(t.GetOldest(), 0, at),
			},
		}
		if stalled := t.GetStalled().AsDuration(); stalled > 0 {
			q.Stalled = at.Add(-stalled)
		}
		all = append(all, q)
	}
	return all
}

// SumLiteLag joins the rows of lite groups among the rows of Cluster.Lag, by consumer group. The rows were answered at
// the given time. The lite topics lack the ids of their messages.
func SumLiteLag(rows []In[*config.Lag], at time.Time) map[string]*LiteLag {
	all := map[string]*LiteLag{}
	for _, row := range rows {
		if l := row.Value; l.GetLite() != nil {
			all[l.GetGroup()] = cmp.Or(all[l.GetGroup()], &LiteLag{})
			all[l.GetGroup()].add(l, delayedOf(row.Broker, l, at))
		}
	}
	return all
}

// CountLiteTopics returns how many lite topics a parent topic has in the broker groups that answer.
func (c *Cluster) CountLiteTopics(ctx context.Context, parent string) (sum int64, _ error) {
	counts, err := Each(ctx, c, func(ctx context.Context, b *Broker) (int64, error) {
		s, err := b.Storage()
		if err != nil {
			return 0, err
		}
		return s.Reader().CountLiteTopics(ctx, parent)
	})
	for _, n := range counts {
		sum += n.Value
	}
	return sum, err
}

// takeLiteRow moves the row of a lite group's parent topic out of the rows of ordinary queues.
func (p *groupPart) takeLiteRow() {
	if i := slices.IndexFunc(p.lags, func(l *config.Lag) bool { return l.GetLite() != nil }); i >= 0 {
		p.lite, p.liteTopics = p.lags[i], delayedOf(p.broker, p.lags[i], p.at)
		p.lags, p.removed = slices.Delete(p.lags, i, i+1), p.removed+p.lite.GetRemoved()
	}
}

// wantLiteHeads asks for the ids of the oldest messages in the most delayed lite topics.
func (p *groupPart) wantLiteHeads(h *headReads) {
	for i := range p.liteTopics {
		q := &p.liteTopics[i]
		h.want(rocketmq.LiteQueue(q.Topic, q.LiteTopic), 0, q.Oldest.QueueOffset,
			func(head *client.Head) { q.identify(q.Oldest, head) })
	}
}

func (d *GroupDescription) addLite(p *groupPart) {
	if p.lite == nil {
		return
	}
	d.Lite, d.Lag = cmp.Or(d.Lite, &LiteLag{}), d.Lag+max(p.lite.GetLag(), 0)
	d.Lite.add(p.lite, p.liteTopics)
	for _, q := range p.liteTopics {
		d.Oldest = earlier(d.Oldest, q.Oldest.Stored)
	}
}

// served returns the queues, and the most delayed lite topics that have a subscriber.
func (e *examination) served() []GroupQueue {
	if e.Lite == nil {
		return e.Queues
	}
	lite := slices.DeleteFunc(slices.Clone(e.Lite.MostDelayed), func(q GroupQueue) bool { return q.Subscribers == 0 })
	return slices.Concat(e.Queues, lite)
}

// liteTopics names a parent topic that is missing, and messages in lite topics that wait for a subscriber.
func (e *examination) liteTopics() {
	if e.Lite == nil {
		for _, p := range e.parts {
			if parent := rocketmq.LiteGroupOf(p.Value.settings.GetAttributes()).Parent; parent != "" {
				e.addAbout(FindingSubject{Topic: parent}, FindingNoParent,
					"the group is bound to the topic "+parent+", which does not exist, or which "+
						"this account may not see", "create it: `tandemctl topic create "+parent+" --type LITE`")
				return
			}
		}
		return
	}
	l := e.Lite
	if i := slices.IndexFunc(l.MostDelayed, func(q GroupQueue) bool { return q.Subscribers == 0 }); i >= 0 &&
		e.MemberCount > 0 {
		q := l.MostDelayed[i]
		e.noteAbout(q.subject(q.Oldest), FindingNoSubscriber,
			fmt.Sprintf("no member subscribes to the %s, which has a lag of %s",
				e.place(q), messages(q.Lag)), "unread messages keep a lite topic from expiring. Subscribe to it, or drop "+
				"its lag: `tandemctl "+e.resetCommand(q, "next")+"`")
	}
	if l.UnsubscribedMessages > 0 {
		e.noteAbout(FindingSubject{Topic: l.Parent}, FindingNoSubscriber,
			fmt.Sprintf("the lag does not count %s in %s of %s in which the group has "+
				"neither an offset nor a subscriber", messages(l.UnsubscribedMessages),
				human.Plural(int(l.Unsubscribed), "lite topic"), l.Parent), "")
	}
	e.resentToLiteTopics()
}

// resentToLiteTopics explains the lag in a lite group's retry topic, if no member has taken its oldest message.
func (e *examination) resentToLiteTopics() {
	for _, q := range e.Queues {
		isUntaken := q.Oldest != nil && (q.Oldest.State == StateWaiting || q.Oldest.State == StateDue)
		if isUntaken && e.MemberCount > 0 && q.Topic == receipt.Retry.Topic(e.Group, e.Lite.Parent) {
			e.noteAbout(q.subject(q.Oldest), FindingNoSubscriber,
				"resent dead letters wait in "+q.Topic+" until a subscriber of their lite topics receives them",
				"subscribe to these lite topics, or drop the messages: `tandemctl "+e.resetCommand(q, "next")+"`")
		}
	}
}

// resetCommand returns the arguments of tandemctl that move the group in a queue or a lite topic.
func (e *examination) resetCommand(q GroupQueue, to string) string {
	where := fmt.Sprintf("--queue %d", q.QueueID)
	if q.LiteTopic != "" {
		where = "--lite-topic " + shownID(q.LiteTopic)
	}
	command := fmt.Sprintf("offset reset --group %s --topic %s %s --to %s", e.Group, q.Topic, where, to)
	if q.Broker != "" {
		command += " --broker " + q.Broker
	}
	return command
}
