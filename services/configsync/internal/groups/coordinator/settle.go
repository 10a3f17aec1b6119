package coordinator

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

var (
	errForeign    = receipt.ErrInvalid.WithMsg("the receipt handle was not made by this broker")
	errLostEpoch  = receipt.ErrInvalid.WithMsg("the receipt handle is of an epoch that this broker's log does not have")
	errTruncated  = receipt.ErrInvalid.WithMsg("the message of the receipt handle was truncated in a change of master")
	errReset      = receipt.ErrInvalid.WithMsg("the group's offset was reset after this delivery")
	errSuperseded = receipt.ErrInvalid.WithMsg("the message was handed out again after this delivery")
	errNoSlaves   = errdefs.New(errdefs.Unavailable, "COPY_NOT_CONFIRMED",
		"too few slaves are in sync to confirm a copy").
		WithRemedy("start the slaves; until then failed messages stay in their queue")
	errCopyAtFormerMaster = errNoSlaves.WithMsg("the master has changed, and the new one may lack the copy").
				WithRemedy("store the copy again")
)

// isDeliveryCancelled reports whether a handle was refused because a reset, or the loss of a part of the log, has ended
// its delivery. These errors share their reason with the others, so errors.Is cannot tell them apart.
func isDeliveryCancelled(err error) bool {
	e := errdefs.As(err)
	return e == errReset || e == errTruncated || e == errLostEpoch
}

// receiptSettler settles the receipts of one subscription. It is valid only within withReceiptSettler.
type receiptSettler struct {
	session *session
	sub     *subscription // nil: the session does not have the subscription
}

// withReceiptSettler calls f while the group of a receipt is locked, and then serves the calls that wait.
func (s *session) withReceiptSettler(r receipt.Receipt, create bool, f func(receiptSettler)) {
	found := s.withSubscription(r.Group, r.Topic, create, func(sub *subscription) {
		f(receiptSettler{s, sub})
		s.saver.markDirty()
		if sub.isLite() {
			sub.usedAt = s.now()
		}
		sub.serveWaiters(s.now())
		if lg := sub.group.liteGroupOf(r.Topic); lg != nil {
			lg.serveWaiters(s.now())
		}
	})
	if !found {
		f(receiptSettler{session: s})
	}
}

func (c *receiptSettler) coversReceipt(r receipt.Receipt) bool {
	return c.sub != nil && c.sub.group.name == r.Group && c.sub.topic() == r.Topic
}

// liteGroupOfResent returns the lite group if a receipt is for one of its resent dead letters, and otherwise nil.
func (c *receiptSettler) liteGroupOfResent(r receipt.Receipt) *liteGroup {
	if c.sub == nil || r.Source != receipt.Retry {
		return nil
	}
	return c.sub.group.liteGroupOf(r.Topic)
}

// findQueue returns the queue of a receipt. An unknown queue has nothing in flight, and is added only with create.
func (c *receiptSettler) findQueue(r receipt.Receipt, create bool) (*inflight.Queue, error) {
	if c.sub == nil {
		return &inflight.Queue{}, nil
	}
	if _, known := c.sub.queueIndex(r.Source, r.QueueID); !known && !create {
		return &inflight.Queue{}, nil
	}
	q := c.sub.ensureQueue(r.Source, r.QueueID)
	c.sub.applyTables()
	if q.ResetEpoch() != r.ResetEpoch {
		return &q.Queue, errReset
	}
	return &q.Queue, nil
}

// withReceiptQueue calls f with the queue of a handle, unless a reset or a truncation has ended the delivery.
func (s *session) withReceiptQueue(handle string, f func(receiptSettler, *inflight.Queue)) {
	if r, err := s.receipts.verifyInLog(handle); err == nil {
		s.withReceiptSettler(r, false, func(at receiptSettler) {
			if q, err := at.findQueue(r, false); err == nil {
				f(at, q)
			}
		})
	}
}

// Settle implements CoordinatorService.
func (c *Coordinator) Settle(
	ctx context.Context, req *configsyncv1.SettleRequest,
) (*configsyncv1.SettleResponse, error) {
	s, err := c.servingSession(ctx)
	if err = cmp.Or(err, checkSettle(req)); err == nil && req.GetReplay() == 0 {
		err = s.checkCallerReplayed(req.GetCaller())
	}
	if err != nil {
		return nil, err
	}
	resp, err := authorizeSettlements(ctx, req)
	if err != nil {
		return nil, err
	}
	if s.inCrashRecovery() && slices.ContainsFunc(req.GetSettlements(), isLiteSettlement) {
		err = c.WithExpiriesPaused(ctx, func() error {
			s.settleAll(req, resp, s.settlementsBeforeExpiry(ctx, req.GetSettlements()))
			return nil
		})
	} else {
		s.settleAll(req, resp, nil)
	}
	if err != nil {
		return nil, err
	}
	if req.GetReplay() > configsyncv1.Replay_REPLAY_MORE {
		s.endReplay(req.GetCaller(), req.GetReplay() == configsyncv1.Replay_REPLAY_COMPLETE)
	}
	resp.Version = s.saver.latestStamp.Load()
	return resp, s.saver.checkNotFinal()
}

// settleAll applies the settlements that resp does not refuse yet. Those from before an expiry restore no lost
// delivery.
func (s *session) settleAll(req *configsyncv1.SettleRequest, resp *configsyncv1.SettleResponse, stale map[int]bool) {
	all := settleIterator{session: s, req: req, resp: resp, predatesLiteExpiry: stale, index: -1}
	for more := all.next(); more; {
		if all.receiptErr != nil {
			s.blockForTruncatedMessage(all.receipt)
			all.refuse(all.receiptErr)
			more = all.next()
			continue
		}
		// Neighbouring settlements of one subscription are applied together, before any waiting call is served.
		s.withReceiptSettler(all.receipt, all.inRecovery && provesDelivery(all.settlement), func(at receiptSettler) {
			all.settle(at)
			for more = all.next(); more && all.receiptErr == nil && at.coversReceipt(all.receipt); more = all.next() {
				all.settle(at)
			}
		})
	}
}

// settleIterator walks through the settlements of a call of Settle.
type settleIterator struct {
	session            *session
	req                *configsyncv1.SettleRequest
	resp               *configsyncv1.SettleResponse
	predatesLiteExpiry map[int]bool

	// The following fields describe the current settlement.
	index      int32
	settlement *configsyncv1.Settlement
	receipt    receipt.Receipt
	receiptErr error // why its handle does not count
	inRecovery bool  // it may be about a delivery that a crash has lost
}

// next moves to the next settlement that is not refused yet, if there is one.
func (rs *settleIterator) next() bool {
	for rs.index++; int(rs.index) < len(rs.req.GetSettlements()); rs.index++ {
		if _, denied := rs.resp.GetRefused()[rs.index]; !denied {
			rs.settlement = rs.req.GetSettlements()[rs.index]
			rs.receipt, rs.receiptErr = rs.session.receipts.verifyInLog(rs.settlement.GetHandle())
			rs.inRecovery = rs.session.inCrashRecovery() && !rs.predatesLiteExpiry[int(rs.index)]
			return true
		}
	}
	return false
}

func (rs *settleIterator) settle(at receiptSettler) {
	switch ordered, err := at.settle(rs.receipt, rs.settlement, rs.req.GetReplay() != 0, rs.inRecovery); {
	case err != nil:
		rs.refuse(err)
	case ordered:
		at.sub.recordCaller(rs.session.now(), rs.req.GetCaller())
		rs.resp.Ordered = append(rs.resp.Ordered, rs.index)
	}
}

func (rs *settleIterator) refuse(err error) {
	rs.session.eventCounts[eventRefused].Add(1)
	rs.resp.Refused[rs.index] = errdefs.As(err).Msg
	if isDeliveryCancelled(err) {
		rs.resp.Cancelled = append(rs.resp.Cancelled, rs.index)
	}
}

// provesDelivery reports whether a settlement says enough to restore a queue that the snapshot lacks.
func provesDelivery(x *configsyncv1.Settlement) bool {
	return x.GetTerms() != nil || acknowledgesLite(x)
}

// settle applies a settlement, such as an acknowledgement, and says whether its queue is ordered. With recovering, it
// may be about a delivery that a crash has lost.
func (c *receiptSettler) settle(
	r receipt.Receipt, x *configsyncv1.Settlement, replay, recovering bool,
) (ordered bool, err error) {
	q, err := c.findQueue(r, recovering && provesDelivery(x))
	if errors.Is(err, errReset) {
		c.settleBeforeReset(q, r, x, recovering)
	}
	if err != nil {
		return false, err
	}
	if c.session.logLacksRetry(x) {
		x = &configsyncv1.Settlement{Outcome: configsyncv1.Outcome_OUTCOME_POSTPONED}
	}
	if c.sub != nil {
		c.sub.lastRetryLogEnd = max(c.sub.lastRetryLogEnd, x.GetCopyEnd())
	}
	resentTo := c.liteGroupOfResent(r)
	if resentTo != nil {
		resentTo.offerNextResent(r.QueueOffset)
	} else if recovering && c.sub != nil {
		c.sub.recoverDelivery(q, r, x, replay)
	}
	result, counted := applyOutcome(q, c.session.now(), r, x, resentTo != nil || table.IsLiteTopicQueue(r.Topic))
	if result == inflight.Superseded {
		return false, errSuperseded
	}
	if result == inflight.Applied {
		c.session.eventCounts[counted].Add(1)
		if !c.sub.filterMatched && counted != eventReturned {
			c.sub.recordFilterMatch()
		}
	}
	return q.Ordered(), nil
}

// settleBeforeReset applies a settlement for a delivery from before a reset.
func (c *receiptSettler) settleBeforeReset(
	q *inflight.Queue, r receipt.Receipt, x *configsyncv1.Settlement, recovering bool,
) {
	if x.GetOutcome() >= configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED {
		q.AcknowledgeBeforeReset(c.session.now(), r.QueueOffset, r.Delivery)
	}
	if recovering {
		q.BlockIfLostBeforeReset(c.session.now(), r.Delivery)
		q.BlockOrderedUntil(c.sub.replayCallers.blockedUntil) // The crash may have lost a later batch too.
	}
}

// logLacksRetry reports whether a settlement finishes a message whose retry or dead letter this node's log lacks. Holds
// do not cover that: a caller repeats its settlements at a slave that has never got the holds.
func (s *session) logLacksRetry(x *configsyncv1.Settlement) bool {
	end := x.GetCopyEnd()
	return end > 0 && (end > s.receipts.issuers[x.GetCopyEpoch()].SharedLogEnd || s.owner.lacksLogUpTo(end))
}

// blockForTruncatedMessage applies a settlement for a message that a truncation or a restore has removed. A restored
// node cannot verify the receipt, but the caller has the right to hold the group's queue anyway.
func (s *session) blockForTruncatedMessage(r receipt.Receipt) {
	if r.Group == "" || s.now() >= recoveryTime { // A malformed handle has no group.
		return
	}
	t := s.opts.Tables.Snapshot(entry.Topics).Topic(rocketmq.ParentOrSelf(r.Topic))
	if t == nil || r.QueueID >= t.ReadQueues || !isValidLiteReceipt(&r) {
		return
	}
	if _, started := s.groupOffset(groupQueue{r.Group, r.Topic, r.QueueID}); !started {
		return
	}
	s.withReceiptSettler(r, true, func(at receiptSettler) {
		if at.sub != nil {
			at.sub.ensureQueue(r.Source, r.QueueID).BlockForLostBatch(s.now())
		}
	})
}

func applyOutcome(
	q *inflight.Queue, now int64, r receipt.Receipt, x *configsyncv1.Settlement, maySuspend bool,
) (inflight.SettleResult, messageEvent) {
	switch outcome, transit := x.GetOutcome(), x.GetTransit(); {
	case outcome == configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED:
		return q.Acknowledge(now, r.QueueOffset, r.Delivery), eventAcknowledged
	case outcome == configsyncv1.Outcome_OUTCOME_POSTPONED && x.GetSuspend() && maySuspend:
		return q.PostponeWithoutFailure(now, r.QueueOffset, r.Delivery,
			now+limits.CeilMillis(x.GetInvisible())), eventPostponed
	case outcome == configsyncv1.Outcome_OUTCOME_POSTPONED:
		return q.Postpone(now, r.QueueOffset, r.Delivery, now+limits.CeilMillis(x.GetInvisible())), eventPostponed
	case outcome == configsyncv1.Outcome_OUTCOME_RETURNED:
		if x.GetArchivePending() {
			q.PauseForArchive(now)
		}
		return q.ReturnUnsent(r.QueueOffset, r.Delivery,
			transit == configsyncv1.Transit_TRANSIT_LEFT_OUT), eventReturned
	case transit == configsyncv1.Transit_TRANSIT_UNDER_WAY:
		q.ProlongWhileSending(now, r.QueueOffset, r.Delivery)
	case transit == configsyncv1.Transit_TRANSIT_ARRIVED:
		q.MarkArrived(r.QueueOffset, r.Delivery)
	default:
		return q.MarkSent(now, r.QueueOffset, r.Delivery, transit != configsyncv1.Transit_TRANSIT_WRITTEN), eventSent
	}
	return inflight.Unchanged, eventSent
}

// Skip implements CoordinatorService.
func (c *Coordinator) Skip(ctx context.Context, req *configsyncv1.SkipRequest) (*configsyncv1.SkipResponse, error) {
	s, err := c.servingSession(ctx)
	if err = cmp.Or(authorizeHandle(authz.From(ctx), req.GetHandle()), err); err != nil {
		return nil, err
	}
	r, err := receipt.Parse(req.GetHandle())
	from := r.QueueOffset
	err = cmp.Or(err, limits.CheckRange("matches", len(req.GetMatches()), 0, maxBatch),
		limits.CheckRange("end", req.GetEnd(), from, math.MaxInt64))
	for _, offset := range req.GetMatches() {
		if err == nil {
			err, from = limits.CheckRange("matches", offset, from, req.GetEnd()-1), offset+1
		}
	}
	if err != nil {
		return nil, err
	}
	resp := &configsyncv1.SkipResponse{}
	s.withReceiptQueue(req.GetHandle(), func(at receiptSettler, q *inflight.Queue) { at.skipFiltered(q, r, req, resp) })
	return resp, s.saver.checkNotFinal()
}

func (c *receiptSettler) skipFiltered(
	q *inflight.Queue, r receipt.Receipt, req *configsyncv1.SkipRequest, resp *configsyncv1.SkipResponse,
) {
	switch s := c.session; {
	case c.sub == nil: // The delivery holds nothing.
	case r.Epoch != s.epoch, // The caller may have read other messages at these offsets.
		!s.owner.countsRetentionLosses() && req.GetMinQueueOffset() > 0: // this slave may have what the master had removed
		for offset := r.QueueOffset; offset < min(req.GetEnd(), r.QueueOffset+maxBatch); offset++ {
			q.ReturnUnsent(offset, r.Delivery, false)
		}
	default:
		if first := min(req.GetMinQueueOffset(), q.ReadableEnd()); first > q.FirstUnfinished() { // The bounds are old.
			c.sub.setBounds(c.sub.topicsBySource[r.Source],
				map[int32]storageclient.Bounds{r.QueueID: {Min: first, Max: q.ReadableEnd()}})
		}
		finished := q.NextNew() - int64(q.OpenCount())
		begin, end := max(req.GetGapBegin(), r.QueueOffset), min(req.GetGapEnd(), req.GetEnd(), q.ReadableEnd())
		inGap := q.CountUnfinished(begin, end)
		resp.Held = q.SkipFiltered(s.now(), r.Delivery, r.QueueOffset, req.GetEnd(), req.GetMatches(), c.sub.filters.ring)
		finished += c.countArchiveGap(r, inGap-q.CountUnfinished(begin, end), end)
		if n := q.NextNew() - int64(q.OpenCount()) - finished; n > 0 {
			c.sub.countFiltered(n, r.Source)
		}
	}
}

// countArchiveGap counts as removed the n offsets that a Skip has finished in a gap of the archive, and returns n. The
// count stays open from the queue's floor on, as earlier messages may be unfinished, and may be removed later.
func (c *receiptSettler) countArchiveGap(r receipt.Receipt, n, end int64) int64 {
	if n == 0 {
		return 0
	}
	i, known := c.sub.queueIndex(r.Source, r.QueueID)
	if !known {
		return 0
	}
	q := c.sub.queues[i]
	c.session.countRetentionLoss(groupQueue{r.Group, c.sub.topicsBySource[r.Source], q.id}, q.ResetEpoch(),
		min(end, q.FirstUnfinished()), func(counted, _ int64) int64 { return min(n, max(end-counted, 0)) })
	return n
}

// PrepareCopy implements CoordinatorService.
func (c *Coordinator) PrepareCopy(
	ctx context.Context, req *configsyncv1.PrepareCopyRequest,
) (*configsyncv1.PrepareCopyResponse, error) {
	s, err := c.servingSession(ctx)
	if err = cmp.Or(authorizeHandle(authz.From(ctx), req.GetHandle()), err); err != nil {
		return nil, err
	}
	r, err := s.receipts.verify(req.GetHandle())
	if err != nil {
		return nil, err
	}
	held := false
	s.withReceiptQueue(req.GetHandle(), func(at receiptSettler, q *inflight.Queue) {
		held = q.PredictAcknowledge(r.QueueOffset, r.Delivery) == inflight.Applied
		if held && q.IsBelowMin(r.QueueOffset) { // It cannot be copied, and is counted as removed.
			q.Acknowledge(s.now(), r.QueueOffset, r.Delivery)
			held = false
		}
		held = held || s.inCrashRecovery() && at.awaitCopyOfLostDelivery(q, r)
	})
	topic, fits := deadLetterTopic(r.Group)
	if req.GetRetry() {
		topic = receipt.Retry.Topic(r.Group, r.Topic)
		fits = len(topic) <= rocketmq.MaxRetryTopic
	}
	switch {
	case !held: // no error, as RocketMQ's clients repeat the call until it succeeds
		return &configsyncv1.PrepareCopyResponse{Finished: true}, nil
	case !fits:
		return nil, errdefs.Invalid("handle", "the name of the topic %s would be too long for a record", topic).
			WithRemedy("use a group with a shorter name")
	case req.GetRetry():
		return s.prepareRetry(ctx, r)
	}
	return s.owner.prepareRetryOrDLQ(ctx, topic)
}
