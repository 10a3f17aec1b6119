package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// coordinatorWait outlasts a failover. A long resend has no deadline, and must not wait for a dead broker group.
const coordinatorWait = 30 * time.Second

// DeadLetter is a message of the topic %DLQ%group. Its store time is when it became one, and its ReconsumeTimes are
// the attempts that were made.
type DeadLetter struct {
	Message
	Resent bool
}

// Origin returns the topic that it is from; "" where it names none.
func (d DeadLetter) Origin() string {
	return cmp.Or(d.property(rocketmq.PropertyDeadTopic), d.property(rocketmq.PropertyRetryTopic))
}

// DeadLetterQuery chooses dead letters of a consumer group. With only Group it chooses all.
type DeadLetterQuery struct {
	Group string
	IDs   []string
	// Since and Until bound the time at which a message became a dead letter, both included; zero: no bound.
	Since, Until time.Time
	// Waiting leaves out those that were resent.
	Waiting bool
}

func (q DeadLetterQuery) check() error {
	if slices.Contains(q.IDs, "") {
		return errdefs.Invalid("id", "is empty")
	}
	return cmp.Or(checkGroup(q.Group), checkTimes(q.Since, q.Until))
}

func checkGroup(name string) error {
	if name == "" || len(name) > rocketmq.MaxGroup {
		return errdefs.Invalid("group", "has %d characters, not 1 to %d", len(name), rocketmq.MaxGroup)
	}
	if at, char := rocketmq.Illegal(name); at >= 0 {
		return errdefs.Invalid("group", "has the character %q at position %d", char, at).
			WithRemedy("use letters, digits, %%, |, - and _")
	}
	return nil
}

// DeadLetterCount counts the dead letters that a broker group has of a consumer group.
type DeadLetterCount struct {
	Group   string `json:"group"`
	Waiting int64  `json:"waiting"`
	Resent  int64  `json:"resent"`
	// Archived are older dead letters that only the archive has. They are read as messages of their topic.
	Archived int64 `json:"archived,omitempty"`
}

// CountDeadLetters has a row for each broker group with dead letters of a consumer group, or of any for "".
func (c *Cluster) CountDeadLetters(ctx context.Context, group string) ([]In[DeadLetterCount], error) {
	if err := checkGroup(cmp.Or(group, "any")); err != nil {
		return nil, err
	}
	if c.caller.Checks(); group != "" {
		if err := c.caller.Check(authz.See, rights.Group(group)); err != nil {
			return nil, err
		}
	}
	order := func(a, b DeadLetterCount) int { return cmp.Compare(a.Group, b.Group) }
	return listed(ctx, c.Brokers(), order, func(ctx context.Context, b *Broker) (all []DeadLetterCount, _ error) {
		co, err := b.Coordinator()
		if err != nil {
			return nil, err
		}
		resp, err := co.DeadLetterQueues(ctx, group)
		for _, q := range resp.GetQueues() {
			if q.GetBegin() == q.GetEnd() && q.GetArchived() == 0 || !c.caller.May(authz.See, rights.Group(q.GetGroup())) {
				continue
			}
			if len(all) == 0 || all[len(all)-1].Group != q.GetGroup() {
				all = append(all, DeadLetterCount{Group: q.GetGroup()})
			}
			n := &all[len(all)-1]
			n.Waiting, n.Resent = n.Waiting+q.GetWaiting(), n.Resent+q.GetEnd()-q.GetBegin()-q.GetWaiting()
			n.Archived += q.GetArchived()
		}
		return all, err
	})
}

// DeadLetters returns the newest of the chosen dead letters, newest first: up to most, or 32 for 0. more says that
// there are older ones.
func (c *Cluster) DeadLetters(ctx context.Context, q DeadLetterQuery, most int) (all []DeadLetter, more bool, _ error) {
	return c.DeadLetterPage(ctx, q, MessagePage{Max: most})
}

// DeadLetterPage is DeadLetters for one page of the chosen dead letters.
func (c *Cluster) DeadLetterPage(
	ctx context.Context, q DeadLetterQuery, p MessagePage,
) (all []DeadLetter, more bool, _ error) {
	if err := q.check(); err != nil {
		return nil, false, err
	}
	return collectPage(ctx, c, p, false, func(ctx context.Context, b *Broker, page *collector[DeadLetter]) error {
		rest := q
		rest.Since, rest.Until = page.narrow(q.Since, q.Until)
		queues, err := c.chooseDeadLetters(ctx, b, rest)
		for _, dq := range queues {
			for i, full := len(dq.chosen)-1, false; i >= 0 && !full && err == nil; i-- {
				full, err = scan(dq.chosen[i], dq.getter(ctx), page, dq.letter)
			}
		}
		return err
	})
}

// EachDeadLetter calls f with all chosen dead letters: broker group after broker group, and oldest first in each. An
// error of f ends it, and is returned as it is.
func (c *Cluster) EachDeadLetter(ctx context.Context, q DeadLetterQuery, f func(DeadLetter) error) error {
	if err := q.check(); err != nil {
		return err
	}
	var stopped error
	partial := &PartialError{}
	for _, b := range c.Brokers() {
		queues, err := c.chooseDeadLetters(ctx, b, q)
		for _, dq := range queues {
			for i := 0; err == nil && i < len(dq.chosen); i++ {
				err = dq.chosen[i].read(dq.getter(ctx), maxRead, func(m *client.StoredMessage) error {
					stopped = f(dq.letter(m))
					return stopped
				})
			}
		}
		switch {
		case stopped != nil:
			return stopped
		case err != nil:
			partial.Failed = append(partial.Failed, &BrokerError{b.Name, err})
		default:
			partial.Done = append(partial.Done, b.Name)
		}
	}
	if len(partial.Failed) > 0 {
		return partial
	}
	return nil
}

// DeadLetterOf returns a message of a topic %DLQ%group as a dead letter. It returns nil for any other message, and for
// one that only the archive has.
func (c *Cluster) DeadLetterOf(ctx context.Context, m Message) (*DeadLetter, error) {
	group, isDead := strings.CutPrefix(m.GetMessage().GetTopic(), rocketmq.DeadLetterPrefix)
	if !isDead {
		return nil, nil
	}
	b, err := c.Broker(m.Broker)
	if err != nil {
		return nil, err
	}
	queues, err := c.chooseDeadLetters(ctx, b, DeadLetterQuery{Group: group})
	for _, dq := range queues {
		at := m.GetQueueOffset()
		if dq.GetQueueId() == m.GetMessage().GetQueueId() && at >= dq.GetBegin() && at < dq.GetEnd() {
			return new(dq.letter(m.StoredMessage)), nil
		}
	}
	return nil, err
}

// deadQueue is a queue of dead letters. It is read at the master whose log the coordinator has described.
type deadQueue struct {
	*configsyncv1.DeadLetterQueue
	b      *Broker
	co     *coordinator.Client
	reader callerReader
	epoch  int64
	chosen []span // ascending
	// ids maps queue offsets to the query's ids that the queue has within the query's times, resent or not.
	ids map[int64]string
}

// chooseDeadLetters finds the offsets for a query. They end where the queues end now.
func (c *Cluster) chooseDeadLetters(ctx context.Context, b *Broker, q DeadLetterQuery) (all []*deadQueue, _ error) {
	if err := c.caller.Check(authz.See, rights.Group(q.Group)); err != nil {
		return nil, err
	}
	co, err := b.Coordinator()
	if err != nil {
		return nil, err
	}
	reader, err := c.readerOf(b)
	if err != nil {
		return nil, err
	}
	first, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()
	resp, err := co.DeadLetterQueues(first, q.Group)
	if err != nil {
		return nil, err
	}
	for _, described := range resp.GetQueues() {
		dq := &deadQueue{DeadLetterQueue: described, b: b, co: co, reader: reader, epoch: resp.GetEpoch()}
		s, err := span{dq.GetBegin(), dq.GetEnd()}.stored(q.Since, q.Until, func(at int64) (int64, error) {
			resp, err := ask(ctx, dq, storagev1.MessageServiceClient.SearchOffset,
				&storagev1.SearchOffsetRequest{Topic: dq.topic(), QueueId: dq.GetQueueId(), StoreTimestamp: at})
			return resp.GetQueueOffset(), err
		})
		dq.chosen = []span{s}
		if err == nil && len(q.IDs) > 0 {
			err = dq.chooseIDs(ctx, s, q.IDs)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, dq)
		if q.Waiting {
			dq.chosen = without(dq.chosen, dq.GetResent())
		}
	}
	return all, nil
}

func (dq *deadQueue) topic() string { return rocketmq.DeadLetterPrefix + dq.GetGroup() }

func (dq *deadQueue) getter(ctx context.Context) getter {
	return func(req *client.GetRequest) (*client.GetResponse, error) {
		req.Topic, req.QueueId = dq.topic(), dq.GetQueueId()
		return dq.reader.get(ctx, req, func(ctx context.Context, req *client.GetRequest) (*client.GetResponse, error) {
			return ask(ctx, dq, storagev1.MessageServiceClient.Get, req)
		})
	}
}

func (dq *deadQueue) letter(m *client.StoredMessage) DeadLetter {
	return DeadLetter{Message{Broker: dq.b.Name, StoredMessage: m}, wasResent(dq.DeadLetterQueue, m.GetQueueOffset())}
}

func wasResent(q *configsyncv1.DeadLetterQueue, offset int64) bool {
	_, resent := slices.BinarySearchFunc(q.GetResent(), offset, func(r *configsyncv1.OffsetRange, at int64) int {
		if at >= r.GetBegin() && at < r.GetEnd() {
			return 0
		}
		return cmp.Compare(r.GetBegin(), at)
	})
	return resent
}

// chooseIDs narrows the choice to the messages of a span that have one of the ids. It reads their heads: a search by
// key would start the key index of the node, which then costs each message some time.
func (dq *deadQueue) chooseIDs(ctx context.Context, s span, ids []string) error {
	dq.ids, dq.chosen = map[int64]string{}, nil
	asked := map[string]string{} // Each id also stands for its upper case, as in a search for messages.
	for _, id := range ids {
		asked[id], asked[strings.ToUpper(id)] = id, id
	}
	for ; s.begin < s.end; s.begin += maxRead {
		req := &storagev1.GetHeadsRequest{}
		for at := s.begin; at < min(s.end, s.begin+maxRead); at++ {
			req.Positions = append(req.Positions, &client.Position{Topic: dq.topic(), QueueId: dq.GetQueueId(), QueueOffset: at})
		}
		resp, err := ask(ctx, dq, storagev1.MessageServiceClient.GetHeads, req)
		if err != nil {
			return err
		}
		for i, head := range resp.GetHeads() {
			id, wanted := asked[head.GetMessageId()]
			if !wanted {
				continue
			}
			at := s.begin + int64(i)
			if shown, err := dq.showsID(ctx, at); err != nil {
				return err
			} else if shown {
				dq.ids[at], dq.chosen = id, append(dq.chosen, span{at, at + 1})
			}
		}
	}
	return nil
}

// ask makes a call at the master storage of a queue.
func ask[Q, R, O any](
	ctx context.Context, dq *deadQueue, method func(storagev1.MessageServiceClient, context.Context, Q, ...O) (R, error),
	req Q,
) (resp R, _ error) {
	ctx, cancel := context.WithTimeout(ctx, dq.b.o.Timeout)
	defer cancel()
	by := &coordinator.Serving{Epoch: dq.epoch}
	err := dq.co.AtStorage(ctx, by, func(s storagev1.MessageServiceClient) (err error) {
		resp, err = method(s, ctx, req)
		return err
	})
	return resp, err
}

// without returns what spans have outside of ranges. Both are ascending.
func without(spans []span, ranges []*configsyncv1.OffsetRange) (rest []span) {
	for _, s := range spans {
		for len(ranges) > 0 && ranges[0].GetEnd() <= s.begin {
			ranges = ranges[1:]
		}
		for _, r := range ranges {
			if r.GetBegin() >= s.end {
				break
			}
			if s.begin < r.GetBegin() {
				rest = append(rest, span{s.begin, r.GetBegin()})
			}
			s.begin = max(s.begin, r.GetEnd())
		}
		if s.begin < s.end {
			rest = append(rest, s)
		}
	}
	return rest
}
