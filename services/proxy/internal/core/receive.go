package core

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const (
	// pollTimeout is how long a receive waits for a lease without a wait at one of several broker groups.
	pollTimeout = time.Second
	// answerTime is what a wait at several leaves of its deadline.
	answerTime = 300 * time.Millisecond
	// renewalTime is how long RocketMQ's proxy keeps a message for a push consumer, whatever its group's consume timeout.
	renewalTime = 3 * time.Hour
)

// Terms are what a consumer receives by. Most fields mean the same as in coordinator.Request.
type Terms struct {
	Subscription
	Filter              Filter
	ClientID, AttemptID string
	MaxMessages         int32
	MaxOrdered          int32 // takes the place of MaxMessages in an ordered group; 0: it does not
	Invisible           time.Duration
	// Renew marks a push consumer, which has a receive open at each broker group. Others have one for all groups.
	Renew bool
	// Lite is set for a client that is known to be a lite consumer. Any member of a lite group is treated as one.
	Lite *LiteMember
	// Copies is set for any other client, as its group may turn out to be a lite group.
	Copies LiteCopies
	// MayBeLite marks a client that has yet to say whether it is a lite consumer.
	MayBeLite bool
}

// request returns what the coordinator is asked, without the filter and the wait.
func (t Terms) request() coordinator.Request {
	return coordinator.Request{
		Group: t.Group, Topic: t.Topic, ClientID: t.ClientID, AttemptID: t.AttemptID,
		MaxMessages: t.MaxMessages, Invisible: t.Invisible, Renew: t.Renew, MinConsumeTimeout: renewalTime,
	}
}

// liteMember returns the copy for a member of a lite group.
func (t Terms) liteMember(ctx context.Context) *LiteMember {
	if t.Lite != nil {
		return t.Lite
	}
	return t.Copies.LiteMember(ctx, t.Subscription)
}

// Batch is at least one message, and the broker group that they came from.
type Batch struct {
	*coordinator.Batch
	From *route.Broker
	// Memory has the sizes of the messages. The holder of the batch must release it.
	Memory *overload.Reservation
}

// GiveBack ends a batch that is not delivered.
func (b Batch) GiveBack() {
	b.Done(0)
	b.Memory.Release()
}

// receive is one search for messages.
type receive struct {
	c       *Core
	terms   Terms
	memory  *receiveMemory
	request coordinator.Request
	topic   route.Topic
	began   time.Time
}

// search waits for messages: for a push consumer at the named broker group, and otherwise at all broker groups, which
// take turns. It returns ErrNoMessage when the wait is over, or when it lacks memory.
func (c *Core) search(
	ctx context.Context, terms Terms, memory *receiveMemory, named string, wait time.Duration,
) (_ Batch, err error) {
	r := &receive{c: c, terms: terms, memory: memory, request: terms.request(), began: time.Now()}
	if err = terms.Filter.applyTo(&r.request); err == nil {
		r.topic, err = c.Readable(ctx, terms.Topic)
	}
	if err != nil {
		return Batch{}, err
	}
	end := time.Now().Add(wait)
	brokers := r.sources(named)
	if len(r.topic.QueueDatas) == 1 || terms.Renew || !brokers[0].AnswersReceives() {
		return r.at(ctx, brokers[0], wait)
	}
	rotation := r.rotation()
	brokers = rotation.next(brokers)
	// A wait that an earlier receive has left at a broker group would have ended if there were messages.
	unknown := slices.DeleteFunc(brokers, func(b *route.Broker) bool { return c.waits.has(r, b) })
	if batch, found := r.pollAll(ctx, rotation, unknown); found {
		return batch, nil
	}
	brokers = r.sources(named) // without those that have just failed
	end = beforeDeadline(ctx, end)
	if r.mustEnd() {
		return Batch{}, ErrNoMessage
	} else if time.Until(end) <= 0 {
		return r.at(ctx, brokers[0], 0) // says why there is nothing
	}
	return c.waits.atAll(ctx, r, brokers, end)
}

// mustEnd reports whether the member has left its group since the search began, or the receive must wait for memory.
func (r *receive) mustEnd() bool {
	return r.memory.lack.Load() != nil || r.c.isDismissed(r.terms, r.began)
}

// beforeDeadline returns the end of a wait, or an earlier time that leaves answerTime of the caller's deadline.
func beforeDeadline(ctx context.Context, end time.Time) time.Time {
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-answerTime).Before(end) {
		return deadline.Add(-answerTime)
	}
	return end
}

// sources returns the broker groups to receive from, at least one. A broker group that has lately failed a receive is
// left out only in favour of another one. On a thin link all of them can fail, and a receive that then waited at one
// would not see the messages of the others.
func (r *receive) sources(named string) []*route.Broker {
	shares := r.topic.QueueDatas
	first := max(0, slices.IndexFunc(shares, func(s route.QueueData) bool { return s.Name == named }))
	if r.terms.Renew {
		return []*route.Broker{shares[first].Broker}
	}
	var healthy, failed []*route.Broker
	for i := range shares {
		switch b := shares[(first+i)%len(shares)].Broker; {
		case b.CanServeReceives():
			healthy = append(healthy, b)
		case b.AnswersReceives():
			failed = append(failed, b)
		}
	}
	switch {
	case healthy != nil:
		return healthy
	case failed != nil:
		return failed
	}
	return []*route.Broker{shares[first].Broker}
}

// Outage reports whether a broker group did not answer. One that waits for its archive has answered.
func Outage(err error) bool {
	class := errdefs.ClassOf(err)
	return class == errdefs.Unavailable && !errors.Is(err, client.ErrArchiveUnavailable) || class == errdefs.DeadlineExceeded
}

func (r *receive) at(ctx context.Context, b *route.Broker, wait time.Duration) (Batch, error) {
	group, err := r.groupAt(ctx, b)
	isLite := r.terms.Lite != nil || r.terms.IsLite(group)
	if group != nil && r.terms.Lite == nil && r.c.liteGroups.Get(r.terms.Subscription) != isLite {
		r.c.liteGroups.Put(r.terms.Subscription, isLite)
	}
	if err == nil && !isLite {
		err = r.c.AlignConsumeStart(ctx, b, r.topic, r.terms.Group)
	}
	if err != nil {
		return Batch{}, err
	}
	r.c.warnOfLostOrder(ctx, r.terms.Subscription, r.topic, group)
	request := r.request
	request.Ordered = group.GetConsumeMessageOrderly() // a slave that stands in may lack the group
	memory := &batchMemory{receive: r, source: &b.Reads}
	request.Wait, request.Memory = wait, memory
	if group.GetConsumeMessageOrderly() && r.terms.MaxOrdered > 0 {
		request.MaxMessages = r.terms.MaxOrdered
	}
	var batch *coordinator.Batch
	if isLite {
		request.Lite, request.Tags, request.Match = true, "", nil // lite topics have no filters
		batch, err = r.terms.liteMember(ctx).receive(ctx, r.topic, b, request)
	} else {
		batch, err = b.Consumer.Receive(ctx, request)
	}
	if err != nil {
		if memory.Release(); Outage(err) {
			b.RecordReceiveFailure()
		}
		return Batch{}, err
	}
	return r.deliverable(ctx, Batch{batch, b, &memory.Reservation}, memory, isLite)
}

// deliverable returns the part of a batch that the consumer gets. It gives a batch back that has no such part.
func (r *receive) deliverable(ctx context.Context, b Batch, memory *batchMemory, isLite bool) (Batch, error) {
	switch {
	case len(b.Messages) == 0:
		memory.Release()
		return Batch{}, ErrNoMessage
	case !isLite && r.mayBeForeign(b.Batch):
		b.GiveBack()
		return Batch{}, ErrKindUnknown
	}
	if memory.fit(b.Batch); len(b.Messages) == 0 {
		b.Return(ctx)
		memory.Release()
		return Batch{}, ErrNoMessage
	}
	return b, nil
}
