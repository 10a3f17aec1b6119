package coordinator

import (
	"cmp"
	"context"
	"errors"
	"math"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

var (
	errForeign    = receipt.ErrInvalid.WithMsg("the receipt handle was not made by this broker")
	errTruncated  = receipt.ErrInvalid.WithMsg("the message of the receipt handle was truncated in a change of master")
	errReset      = receipt.ErrInvalid.WithMsg("the group's offset was reset after this delivery")
	errSuperseded = receipt.ErrInvalid.WithMsg("the message was handed out again after this delivery")
	errNoSlaves   = errdefs.New(errdefs.Unavailable, "COPY_NOT_CONFIRMED",
		"too few slaves are in sync to confirm a copy").
		WithRemedy("start the slaves; until then failed messages stay in their queue")
)

// issuer is an epoch whose receipts may count.
type issuer struct {
	key    uint64
	shared int64 // below this offset its log is the present one
}

// verify parses a handle, and checks that it was made in an epoch of this broker.
func (s *session) verify(handle string) (receipt.Receipt, error) {
	r, err := receipt.Parse(handle)
	switch by, known := s.issuers[r.Epoch]; {
	case err != nil:
		return r, err
	case !known || !r.SealedBy(by.key):
		return r, errForeign
	}
	return r, nil
}

// cursor finds the queues of receipts. It keeps a group locked from one to the next.
type cursor struct {
	s   *session
	sub *subscription
}

func (c *cursor) close() {
	if sub := c.sub; sub != nil {
		c.sub = nil
		c.s.dirty.Store(true)
		sub.serve(c.s.now())
		sub.g.mu.Unlock()
	}
}

// seek returns the queue of a handle. One that the session does not know has nothing in flight.
func (c *cursor) seek(handle string) (receipt.Receipt, *inflight.Queue, error) {
	r, err := c.s.verify(handle)
	if err != nil {
		return r, nil, err
	}
	if r.Position >= c.s.issuers[r.Epoch].shared {
		return r, nil, errTruncated
	}
	if c.sub == nil || c.sub.g.name != r.Group || c.sub.topic() != r.Topic {
		c.close()
		if g := c.s.find(r.Group); g != nil {
			if c.sub = g.topics[r.Topic]; c.sub == nil {
				g.mu.Unlock()
			}
		}
	}
	if c.sub == nil {
		return r, &inflight.Queue{}, nil
	}
	c.sub.refresh()
	switch i, known := c.sub.search(r.Source, r.QueueID); {
	case !known:
		return r, &inflight.Queue{}, nil
	case c.sub.queues[i].ResetEpoch() != r.ResetEpoch:
		return r, nil, errReset
	default:
		return r, &c.sub.queues[i].Queue, nil
	}
}

// Settle implements CoordinatorService.
func (c *Coordinator) Settle(_ context.Context, req *configsyncv1.SettleRequest) (*configsyncv1.SettleResponse, error) {
	s, err := c.leading()
	err = cmp.Or(err, within("settlements", len(req.GetSettlements()), 1, maxSettlements))
	for _, x := range req.GetSettlements() {
		err = cmp.Or(err, within("settlements.invisible", x.GetInvisible().AsDuration(), 0, maxInvisible),
			within("settlements.outcome", x.GetOutcome(),
				configsyncv1.Outcome_OUTCOME_SENT, configsyncv1.Outcome_OUTCOME_POSTPONED))
	}
	if err != nil {
		return nil, err
	}
	resp, at := &configsyncv1.SettleResponse{Refused: map[int32]string{}}, cursor{s: s}
	defer at.close()
	for i, x := range req.GetSettlements() {
		if err := at.settle(x); err != nil {
			c.events[eventRefused].Add(1)
			resp.Refused[int32(i)] = errdefs.As(err).Msg
		}
	}
	return resp, nil
}

func (c *cursor) settle(x *configsyncv1.Settlement) error {
	r, q, err := c.seek(x.GetHandle())
	if err != nil {
		return err
	}
	var result inflight.Result
	var counted event
	switch x.GetOutcome() {
	case configsyncv1.Outcome_OUTCOME_SENT:
		result, counted = q.Sent(c.s.now(), r.QueueOffset, r.Delivery), eventSent
	case configsyncv1.Outcome_OUTCOME_RETURNED:
		result, counted = q.Return(r.QueueOffset, r.Delivery), eventReturned
	case configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED:
		result, counted = q.Acknowledge(r.QueueOffset, r.Delivery), eventAcknowledged
	default:
		result, counted = q.Postpone(r.QueueOffset, r.Delivery, c.s.now()+millis(x.GetInvisible())), eventPostponed
	}
	if result == inflight.Superseded {
		return errSuperseded
	}
	if result == inflight.Applied {
		c.s.events[counted].Add(1)
	}
	return nil
}

// Skip implements CoordinatorService.
func (c *Coordinator) Skip(_ context.Context, req *configsyncv1.SkipRequest) (*configsyncv1.SkipResponse, error) {
	s, err := c.leading()
	if err != nil {
		return nil, err
	}
	r, err := receipt.Parse(req.GetHandle())
	from := r.QueueOffset
	err = cmp.Or(err, within("matches", len(req.GetMatches()), 0, maxBatch),
		within("end", req.GetEnd(), from, math.MaxInt64))
	for _, offset := range req.GetMatches() {
		if err == nil {
			err, from = within("matches", offset, from, req.GetEnd()-1), offset+1
		}
	}
	if err != nil {
		return nil, err
	}
	resp, at := &configsyncv1.SkipResponse{}, cursor{s: s}
	defer at.close()
	// A delivery from before a reset holds nothing, and one of another epoch may have read other messages.
	if _, q, _ := at.seek(req.GetHandle()); q != nil && r.Epoch == s.epoch {
		finished := q.Next() - int64(q.Open())
		resp.Held = q.Skip(s.now(), r.Delivery, r.QueueOffset, req.GetEnd(), req.GetMatches())
		c.events[eventFiltered].Add(q.Next() - int64(q.Open()) - finished)
	}
	return resp, nil
}

// PrepareCopy implements CoordinatorService.
func (c *Coordinator) PrepareCopy(
	ctx context.Context, req *configsyncv1.PrepareCopyRequest,
) (*configsyncv1.PrepareCopyResponse, error) {
	s, err := c.leading()
	if err != nil {
		return nil, err
	}
	if _, err := s.verify(req.GetHandle()); err != nil {
		return nil, err
	}
	at := cursor{s: s}
	r, q, stale := at.seek(req.GetHandle())
	held := stale == nil && q.MayFinish(r.QueueOffset, r.Delivery) == inflight.Applied
	at.close()
	topic, _ := deadLetterTopic(r.Group)
	if req.GetRetry() {
		topic = receipt.Retry.Topic(r.Group, r.Topic)
	}
	switch {
	case !held: // no error, as RocketMQ's clients repeat the call until it succeeds
		return &configsyncv1.PrepareCopyResponse{Finished: true}, nil
	case len(topic) > rocketmq.MaxTopic:
		return nil, errdefs.Invalid("handle", "topic %s would have more than %d characters", topic, rocketmq.MaxTopic).
			WithRemedy("use a group with a shorter name")
	}
	acks, err := s.copyAcks(ctx)
	if err == nil {
		err = s.ensureTopic(ctx, topic)
	}
	if err != nil {
		return nil, err
	}
	return &configsyncv1.PrepareCopyResponse{Topic: topic, Acks: acks, Epoch: s.epoch}, nil
}

// copyAcks returns how many slaves must confirm a copy. That is at least one wherever another node may become master:
// its log could lack the copy while its snapshot has the message as finished.
func (s *session) copyAcks(ctx context.Context) (int32, error) {
	log, err := s.o.Storage.Log(ctx)
	if err != nil {
		return 0, unreachable(err)
	}
	acks := log.Required
	if len(s.o.Peers) > 0 || log.InSync > 0 {
		acks = max(acks, 1)
	}
	if log.InSync < acks {
		return 0, errNoSlaves.With("in_sync", log.InSync).With("required", acks)
	}
	return acks, nil
}

func (s *session) ensureTopic(ctx context.Context, name string) error {
	if s.o.Tables.Snapshot(entry.Topics).Topic(name) != nil {
		return nil
	}
	t := entry.NewTopic(name)
	t.ReadQueues, t.WriteQueues = 1, 1
	return s.change(func() error {
		_, err := s.o.Tables.PutTopic(ctx, t, registry.Condition{Create: true})
		if !errors.Is(err, registry.ErrExists) {
			return err
		}
		return nil
	})
}
