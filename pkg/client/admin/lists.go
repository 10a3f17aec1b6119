package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// collect returns all that list hands out.
func collect[T any](list func(add func(T) error) error) (all []T, err error) {
	err = list(func(v T) error {
		all = append(all, v)
		return nil
	})
	return all, err
}

// listed returns the lists of all broker groups as one, sorted by order and then by broker group.
func listed[T any](
	ctx context.Context, brokers []*Broker, order func(a, b T) int, list func(context.Context, *Broker) ([]T, error),
) (rows []In[T], _ error) {
	lists, err := each(ctx, brokers, list)
	for _, l := range lists {
		for _, v := range l.Value {
			rows = append(rows, In[T]{l.Broker, v})
		}
	}
	if len(lists) > 1 {
		slices.SortStableFunc(rows, func(a, b In[T]) int { return order(a.Value, b.Value) })
	}
	return rows, err
}

// Offsets lists where a consumer group, or all for "", stands in the topics that begin with a prefix: a row for each
// queue with an offset, by topic, group, broker group and queue.
func (c *Cluster) Offsets(ctx context.Context, group, topicPrefix string) ([]In[*config.Lag], error) {
	return c.allLag(ctx, LagFilter{Group: group, TopicPrefix: topicPrefix, CommittedOnly: true})
}

// Lag is Offsets with all that consumers will get. It also has the queues of a topic in which a group has no offset
// yet, in every broker group.
func (c *Cluster) Lag(ctx context.Context, group, topicPrefix string) ([]In[*config.Lag], error) {
	return c.allLag(ctx, LagFilter{Group: group, TopicPrefix: topicPrefix})
}

// LagSum is where a consumer group stands in the queues that a topic has in one broker group.
type LagSum struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Queues  int    `json:"queues"`
	Unknown int    `json:"unknown"` // queues whose end is not known
	Lag     int64  `json:"lag,string"`
	Most    int64  `json:"most,string"` // of one queue
	// Removed counts the messages that retention has removed before the group finished them.
	Removed int64 `json:"removed,string,omitempty"`
	// Hidden counts the messages in Lag that lie in queues which consumers may not read.
	Hidden int64 `json:"hidden,string,omitempty"`
	// WaitingRetries counts the messages in Lag that classic consumers have failed on, and that wait for their delay.
	WaitingRetries int64 `json:"waitingRetries,string,omitempty"`
	// Lite says that the topic is the parent of a lite group. Queues then counts the lite topics that the group reads.
	Lite bool `json:"lite,omitempty"`
	// RetriesUnknown says that the storage cannot count them now, so that Lag lacks them.
	RetriesUnknown bool `json:"retriesUnknown,omitempty"`
}

// Plus returns the sum with one more row. The names stay as they are. What is left in a topic that the group's running
// members have dropped is no lag.
func (s LagSum) Plus(row *config.Lag) LagSum {
	if row.GetLag() < 0 {
		s.Queues, s.Unknown = s.Queues+1, s.Unknown+1
		return s
	}
	if row.GetUnsubscribed() {
		s.Queues++
		return s
	}
	queues, most := 1, row.GetLag()
	if lite := row.GetLite(); lite != nil {
		s.Lite, queues, most = true, int(lite.GetTopics()), 0
		for _, t := range lite.GetLargest() {
			most = max(most, t.GetLag())
		}
	}
	s.Queues, s.Lag, s.Most = s.Queues+queues, s.Lag+row.GetLag(), max(s.Most, most)
	s.WaitingRetries += row.GetRetries().GetMessages()
	s.RetriesUnknown = s.RetriesUnknown || row.GetRetries().GetUnknown()
	s.Removed += row.GetRemoved()
	if row.GetHidden() {
		s.Hidden += row.GetLag()
	}
	return s
}

// Queues lists the queues of a topic, or all for "", by topic, broker group and queue. The growth of their next
// offsets is the traffic.
func (c *Cluster) Queues(ctx context.Context, topic string) ([]In[*client.Queue], error) {
	order := func(a, b *client.Queue) int { return cmp.Compare(a.GetTopic(), b.GetTopic()) }
	return listed(ctx, c.Brokers(), order, func(ctx context.Context, b *Broker) ([]*client.Queue, error) {
		s, err := b.Storage()
		if err != nil {
			return nil, err
		}
		return s.Reader().Queues(ctx, topic)
	})
}
