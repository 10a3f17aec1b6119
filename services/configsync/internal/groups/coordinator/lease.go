package coordinator

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
)

const (
	defaultBatch = 32
	maxWait      = 5 * time.Minute // less than idleTimeout
)

// leaseCall is a call of Lease. The lock of its group guards it.
type leaseCall struct {
	waitQueue       *waitQueue
	sub             *subscription // nil in a request for lite topics
	req             *configsyncv1.LeaseRequest
	member          *member       // nil if the request has no client id
	filter          *sharedFilter // the member's filter in this call; may be nil
	lease           *inflight.Lease
	lite            liteLeaseCall // set in a request for lite topics, for which lease is only a template
	leasedRuns      []*configsyncv1.LeasedRun
	isRepeatCall    bool          // the runs repeat the answer to an earlier request
	leasedAt        time.Time     // when the call got its messages
	waitListElement *list.Element // its place in the wait queue; nil: the call does not wait
	woken           chan struct{}
}

// Lease implements CoordinatorService.
func (c *Coordinator) Lease(
	req *configsyncv1.LeaseRequest, stream grpc.ServerStreamingServer[configsyncv1.LeaseResponse],
) error {
	return c.lease(stream.Context(), req, stream.Send)
}

// lease serves a call of Lease. It releases the leased messages if send fails.
func (c *Coordinator) lease(
	ctx context.Context, req *configsyncv1.LeaseRequest, send func(*configsyncv1.LeaseResponse) error,
) error {
	began := time.Now()
	if err := checkLease(req); err != nil {
		return err
	}
	s, err := c.servingSession(ctx)
	if err == nil {
		err = cmp.Or(s.checkCallerReplayed(req.GetCaller()), s.opts.Deletions.ClearGroupMarker(ctx, req.GetGroup()))
	}
	if err == nil {
		err = s.awaitQueueEnds(ctx)
	}
	if err != nil {
		return err
	}
	w, err := s.leaseOrWait(ctx, req)
	if err != nil {
		return err
	}
	if w.woken != nil {
		err = w.wait(ctx, min(req.GetWait().AsDuration(), maxWait)-time.Since(began))
	}
	if err = cmp.Or(err, context.Cause(ctx)); err == nil {
		err = send(&configsyncv1.LeaseResponse{
			Runs: w.leasedRuns, BrokerName: c.opts.BrokerName, Epoch: s.epoch,
			Key:         s.receipts.issuers[s.epoch].SigningKey,
			MaxAttempts: w.lease.MaxAttempts, Ordered: w.lease.Ordered, Waited: durationpb.New(max(0, w.leasedAt.Sub(began))),
			Repeated: w.isRepeatCall, StandIn: s.identity.StandIn, EpochId: s.identity.GetEpochId(),
			LostLiteTopics: w.lite.lostTopics,
			KnowsTransit:   true, Lite: req.GetLite(), // Version 0.9.0 reads these two.
		})
	}
	if err != nil {
		w.releaseLeases()
	}
	return err
}

// EndLease implements CoordinatorService. A call that does not wait here is no error.
func (c *Coordinator) EndLease(
	_ context.Context, req *configsyncv1.EndLeaseRequest,
) (*configsyncv1.EndLeaseResponse, error) {
	if s := c.session.Load(); s != nil {
		s.withGroup(req.GetGroup(), func(g *group) {
			if w := g.waitersByCallID[req.GetCallId()]; w != nil {
				w.wake()
			}
		})
	}
	return &configsyncv1.EndLeaseResponse{}, nil
}

// leaseOrWait leases the available messages, or puts the call into the wait queue.
func (s *session) leaseOrWait(ctx context.Context, req *configsyncv1.LeaseRequest) (w *leaseCall, err error) {
	if req.GetLite() {
		return s.leaseLiteOrWait(req)
	}
	start := startPositionOf(req.GetStart(), req.GetStartLocal())
	err = s.withStartedSub(ctx, req.GetGroup(), req.GetTopic(), start, func(sub *subscription) (err error) {
		w, err = sub.leaseOrWait(s.now(), req)
		return err
	})
	return w, err
}

func (sub *subscription) leaseOrWait(now int64, req *configsyncv1.LeaseRequest) (*leaseCall, error) {
	w, err := sub.newLeaseCall(now, req)
	if err != nil {
		return nil, err
	}
	w.sub = sub
	defer sub.serveWaiters(now)
	filter := filterKeyOf(req.GetFilter(), req.GetFilterDigest())
	sub.filter, sub.filterMatched = filter.text, sub.filterMatched && filter.text == sub.filter
	if w.member != nil {
		w.filter = sub.setMemberFilter(w.member, filter)
	}
	if w.lease.Ordered {
		sub.recordCaller(now, req.GetCaller())
	}
	w.wakeEarlierTries()
	if w.failedTries() > 0 {
		w.returnLostLeases(now, sub)
	}
	if w.mayRepeatReceive() {
		for _, q := range sub.queues {
			if w.readsQueue(q) {
				w.addLeasedRuns(q, q.RepeatReceive(now, w.lease))
			}
		}
	}
	if w.isRepeatCall = len(w.leasedRuns) > 0; w.isRepeatCall || w.tryLease(now) || req.GetWait().AsDuration() == 0 {
		return w, nil
	}
	return w, w.enqueue()
}

// enqueue puts a call into the wait queue. wake takes it out again.
func (w *leaseCall) enqueue() error {
	in := w.waitQueue
	if err := in.group.session.usage.waiters.take("waiting_calls"); err != nil {
		return err
	}
	w.woken, w.waitListElement = make(chan struct{}), in.waiters.PushBack(w)
	if w.member != nil {
		w.member.waitingCalls++
	}
	if w.filter != nil { // The member may name another filter while this call waits.
		w.filter.users++
	}
	if w.lease.AttemptID != 0 {
		if in.byAttemptID == nil {
			in.byAttemptID = map[uint64]*leaseCall{}
		}
		in.byAttemptID[w.lease.AttemptID] = w
	}
	if id := w.req.GetCallId(); id != 0 {
		if in.group.waitersByCallID == nil {
			in.group.waitersByCallID = map[uint64]*leaseCall{}
		}
		in.group.waitersByCallID[id] = w
	}
	if lg := w.lite.group; lg != nil {
		lg.memberWaiters[w.lite.member] = append(lg.memberWaiters[w.lite.member], w)
	}
	return nil
}

func (in *waitQueue) newLeaseCall(now int64, req *configsyncv1.LeaseRequest) (*leaseCall, error) {
	if in.consumeDeniedErr != nil {
		return nil, in.consumeDeniedErr
	}
	if req.GetQueueId() >= in.numReadQueues {
		return nil, errdefs.Invalid("queue_id", "%d is not among the %d read queues",
			req.GetQueueId(), in.numReadQueues)
	}
	l, m, err := in.newLease(now, req.GetTopic(), req)
	return &leaseCall{waitQueue: in, req: req, lease: l, member: m}, err
}

// newLease returns the terms of a request, and its member if it names one.
func (in *waitQueue) newLease(
	now int64, topic string, req *configsyncv1.LeaseRequest,
) (*inflight.Lease, *member, error) {
	l := &inflight.Lease{
		CallID:      req.GetCallId(),
		InvisibleMs: cmp.Or(limits.CeilMillis(req.GetInvisible()), minute),
		MaxAttempts: max(0, cmp.Or(req.GetMaxAttempts(), in.groupConfig.RetryMax+1)),
		Ordered:     req.GetOrdered() || in.groupConfig.ConsumeMessageOrderly,
	}
	dead, fits := deadLetterTopic(in.group.name)
	if !fits || dead == topic { // Failed messages have no dead-letter topic to go to.
		l.MaxAttempts = 0
	}
	if id := req.GetAttemptId(); id != "" {
		l.AttemptID = xxhash.Sum64String(req.GetClientId()+" "+id) | 1
	}
	if req.GetClientId() == "" {
		return l, nil, nil
	}
	m, err := in.group.touchMember(req.GetClientId(), now)
	if err != nil {
		return nil, nil, err
	}
	l.Member = m.Member
	if req.GetRenew() {
		l.MaxRenewMs = max(int64(max(in.groupConfig.ConsumeTimeoutMinutes, 1))*minute,
			limits.CeilMillis(req.GetMinConsumeTimeout()))
	}
	return l, m, nil
}

func deadLetterTopic(group string) (topic string, fits bool) {
	topic = rocketmq.DeadLetterPrefix + group
	return topic, len(topic) <= rocketmq.MaxTopic
}

func (w *leaseCall) readsQueue(q *queue) bool {
	return q.isReadable && (w.req.QueueId == nil || q.id == w.req.GetQueueId() || q.source != receipt.Original)
}

// tryLease leases a suspect message or a batch of others, and reports whether it got anything.
func (w *leaseCall) tryLease(now int64) bool {
	sub, s := w.sub, w.sub.group.session
	if s.saver.finalBegun.Load() || w.lease.IsBlockedBySuspect(now) || s.classic.IsClassicGroup(sub.group.name) {
		return false
	}
	if w.lease.Ordered && !s.owner.isSoleCoordinator() {
		return false
	}
	w.lease.DeliveryID, w.lease.MaxOpenPerQueue = s.receipts.nextDeliveryID(), s.usage.maxOpenPerQueue()
	w.lease.Ring, w.lease.FilterNumber = sub.filters.ring, sub.filters.numberOf(w.filter)
	for _, alone := range [...]bool{sub.isSuspectsTurn, !sub.isSuspectsTurn} {
		w.takeRoundRobin(now, alone)
		if len(w.leasedRuns) > 0 {
			sub.isSuspectsTurn = !alone
			return true
		}
	}
	return false
}

func (w *leaseCall) takeRoundRobin(now int64, alone bool) {
	sub, room := w.sub, int(cmp.Or(w.req.GetMaxMessages(), defaultBatch))
	if alone {
		room = 1
	}
	queues, turn := sub.queues, &sub.nextQueueIndex
	if urgentFirst := w.queuesByPriority(); urgentFirst != nil {
		queues, turn = urgentFirst, new(int)
	}
	for i, first := 0, *turn; i < len(queues) && room > 0; i++ {
		at := (first + i) % len(queues)
		var runs []inflight.LeasedRange
		switch q := queues[at]; {
		case !w.readsQueue(q):
		case alone:
			runs = q.TakeSuspect(now, w.lease)
		default:
			runs = q.Take(now, w.lease, room, sub.maySpillToRetry && q.source == receipt.Original)
		}
		if n := w.addLeasedRuns(queues[at], runs); n > 0 {
			room, *turn = room-n, at+1
		}
	}
}

func (w *leaseCall) addLeasedRuns(q *queue, runs []inflight.LeasedRange) (count int) {
	for _, r := range runs {
		count, w.leasedAt = count+int(r.Count), time.Now()
		w.waitQueue.group.session.saver.markDirty()
		w.waitQueue.group.countLeaseEvents(r)
		w.leasedRuns = append(w.leasedRuns, &configsyncv1.LeasedRun{
			Source: uint32(q.source), QueueId: q.id, QueueOffset: r.Offset, Count: r.Count, Attempts: r.PriorAttempts,
			Action: configsyncv1.LeaseAction(r.Action), ResetEpoch: q.ResetEpoch(),
			Delivery: r.DeliveryID, ScanEnd: r.FilterScanLimit, Excused: r.ExcusedAttempts,
		})
	}
	return count
}

func (w *leaseCall) wait(ctx context.Context, d time.Duration) (err error) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-w.woken:
	case <-timer.C:
	case <-ctx.Done():
	case <-w.waitQueue.group.session.done:
		err = errStartingOrStopping
	}
	w.waitQueue.group.mu.Lock()
	defer w.waitQueue.group.mu.Unlock()
	w.wake()
	if len(w.leasedRuns) > 0 {
		err = nil // The final snapshot has these leases, so they are valid.
	}
	return cmp.Or(err, w.waitQueue.consumeDeniedErr)
}

func (w *leaseCall) wake() {
	if w.waitListElement == nil {
		return
	}
	in := w.waitQueue
	in.waiters.Remove(w.waitListElement)
	if in.waiters.Len() == 0 && in.dueTimer != nil {
		in.dueTimer.Stop()
	}
	w.waitListElement = nil
	if w.member != nil {
		w.member.waitingCalls--
		w.member.SeenAt = max(w.member.SeenAt, in.group.session.now()-memberTimeout/2) // Keep it until its next call.
	}
	if w.filter != nil {
		w.filter.users--
	}
	if lg := w.lite.group; lg != nil {
		lg.removeWaiter(w)
	}
	delete(in.byAttemptID, w.lease.AttemptID)
	delete(in.group.waitersByCallID, w.req.GetCallId())
	in.group.session.usage.waiters.Add(-1)
	close(w.woken)
}

// releaseLeases ends the leases of a response that was not sent.
func (w *leaseCall) releaseLeases() {
	sub := w.sub
	w.waitQueue.group.mu.Lock()
	defer w.waitQueue.group.mu.Unlock()
	if sub == nil {
		w.releaseLiteLeases()
		return
	}
	for _, r := range w.leasedRuns {
		at, _ := sub.queueIndex(receipt.Source(r.GetSource()), r.GetQueueId())
		for i := range int64(r.GetCount()) {
			sub.queues[at].ReturnUnsent(r.GetQueueOffset()+i, r.GetDelivery(), false)
		}
	}
	sub.serveWaiters(sub.group.session.now())
}

// serveWaiters leases for waiting calls while there is anything to lease, and sets the timer for what is due later. It
// follows each change of the queues. Only calls that get messages are woken.
func (sub *subscription) serveWaiters(now int64) {
	if sub.isLite() {
		sub.serveLite(now)
		return
	}
	if sub.waiters.Len() == 0 {
		return
	}
	sub.applyTables()
	if sub.consumeDeniedErr != nil {
		sub.wakeMatching(func(*leaseCall) bool { return true })
	}
	ready, later := sub.dueQueues(now, make([]*queue, 0, defaultBatch))
	for e := sub.waiters.Front(); e != nil && len(ready) > 0; {
		w, _ := e.Value.(*leaseCall)
		e = e.Next()
		if !slices.ContainsFunc(ready, w.readsQueue) {
			continue
		}
		if w.tryLease(now) {
			w.wake()
		}
		ready, later = sub.dueQueues(now, ready[:0])
	}
	if later != inflight.Never && sub.waiters.Len() > 0 {
		sub.setDueTimer(time.Duration(later-now) * time.Millisecond)
	}
}

func (sub *subscription) setDueTimer(d time.Duration) {
	if sub.dueTimer != nil {
		sub.dueTimer.Reset(d)
		return
	}
	sub.dueTimer = time.AfterFunc(d, func() {
		sub.group.mu.Lock()
		defer sub.group.mu.Unlock()
		sub.serveWaiters(sub.group.session.now())
	})
}

// dueQueues appends the queues that may have a message to lease now, and returns when the next one becomes due.
func (sub *subscription) dueQueues(now int64, ready []*queue) (_ []*queue, later int64) {
	later = inflight.Never
	limit := sub.group.session.usage.maxOpenPerQueue()
	for _, q := range sub.queues {
		if at := q.NextDueTime(limit); at > now {
			later = min(later, at)
		} else if q.isReadable {
			ready = append(ready, q)
		}
	}
	return ready, later
}
