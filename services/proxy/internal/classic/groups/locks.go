package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	// lockLifetime is how long the coordinator keeps a queue lock that is not renewed.
	lockLifetime = time.Minute
	// lockRequestTimeout bounds the work on a lock or an unlock. The Java client waits 1 s, and then closes its
	// connection.
	lockRequestTimeout = 800 * time.Millisecond
	// For localRenewalWindow after a coordinator has said that it stops, the proxy itself renews a lock that is younger
	// than maxLocalRenewalAge. The client trusts that for 30 s. The next coordinator keeps the lock for lockLifetime,
	// or if it has not learned of it, gives the queue to no other member for 35 s.
	localRenewalWindow, maxLocalRenewalAge = 3 * time.Second, 25 * time.Second
	// lockReportPause is the pause before a renewal is repeated that has overtaken this proxy's report of its locks.
	lockReportPause = 50 * time.Millisecond

	reasonLocksUnknown = "LOCKS_UNKNOWN"
)

type lockedQueue struct {
	broker *brokers.Broker
	queue
}

// heldLock is a queue lock that the proxy remembers, to report it to the next coordinator.
type heldLock struct {
	ownerID, address string
	renewedAt        time.Time
	isBeingUnlocked  bool
}

// LockBatch locks queues, and answers with those that the client holds. AssignLockOrder must precede it.
func (c *Conn) LockBatch(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	held, err := c.lockOrUnlockQueues(ctx, r, false)
	if err != nil { // after an empty list, clients would stop the queues that they hold
		return wire.Answer{}, err
	}
	return wire.JSONAnswer(wire.Object{"lockOKMQSet": held})
}

// UnlockBatch unlocks queues. AssignLockOrder must precede it.
func (c *Conn) UnlockBatch(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	_, err := c.lockOrUnlockQueues(ctx, r, true)
	return wire.Answer{}, err
}

type lockRequest struct {
	ConsumerGroup, ClientID string
	MQSet                   []wire.MessageQueue
}

// LockRight is the right for LockBatch and UnlockBatch.
var LockRight = requests.Right{Doc: "Sub on the group and on each topic", Check: func(r *requests.Request) error {
	var body lockRequest
	return r.DecodeAndAuthorize(&body, func() error {
		err := r.AuthorizeGroup(rights.Sub, body.ConsumerGroup)
		for i := 0; i < len(body.MQSet) && err == nil; i++ {
			err = r.AuthorizeTopic(rights.Sub, body.MQSet[i].Topic)
		}
		return err
	})
}}

// lockOrUnlockQueues returns the queues that the client holds afterwards. A request's queues are in one broker group.
func (c *Conn) lockOrUnlockQueues(ctx context.Context, r *requests.Request, unlock bool) ([]wire.MessageQueue, error) {
	var body lockRequest
	r.DecodeBody(&body)
	r.RecordErr(cmp.Or(core.CheckGroup(body.ConsumerGroup), wire.CheckClientID(body.ClientID)))
	if r.Err != nil || len(body.MQSet) == 0 {
		return []wire.MessageQueue{}, r.Err
	}
	s, name := c.service, body.MQSet[0].BrokerName
	req := &configsyncv1.LockQueuesRequest{
		Group: body.ConsumerGroup, ClientId: body.ClientID, Unlock: unlock, Address: c.RemoteAddrText,
	}
	for _, q := range body.MQSet {
		if q.BrokerName != name || s.env.Brokers.ByName(name) == nil {
			return nil, errdefs.Invalid("mqSet", "its queues are not all in one broker group of this proxy")
		}
		req.Queues = append(req.Queues, &configsyncv1.TopicQueue{Topic: q.Topic, QueueId: q.QueueID})
	}
	if !r.OneWay() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lockRequestTimeout)
		defer cancel()
	}
	order := r.Ticket.(*lockOrder) //nolint:errcheck // AssignLockOrder has set it.
	if err := order.awaitEarlierUnlocks(ctx, body.ConsumerGroup, name); err != nil {
		return nil, err
	}
	b := s.env.Brokers.ByName(name)
	req.Renewal = c.pulls.ObserveLockRequest(b, req)
	if st, err := c.MemberState(r, body.ConsumerGroup, false); err == nil { // an unlock outlives its connection
		req.Heartbeats, req.Moved = st.heartbeatSummary, st.Member == nil
	}
	if unlock { // the next owner begins at the offsets of this one
		s.beginUnlock(b, req)
		if err := c.pulls.FlushCommits(ctx, b); err != nil {
			return nil, err
		}
	}
	stoppingSince := b.CoordinatorStoppingSince() // The next coordinator's stream clears it, before any report.
	queues, err := s.lockAtCoordinator(ctx, b, req)
	stoppingSince = cmp.Or(b.CoordinatorStoppingSince(), stoppingSince)
	if err != nil && requests.IsTransient(ctx, err) && s.mayRenewLocally(b, req, stoppingSince, time.Now()) {
		return body.MQSet, nil
	}
	if errdefs.ReasonOf(err) == reasonLocksUnknown {
		err = errors.Join(err, wire.ErrNotLogged)
	}
	if err != nil {
		return nil, err
	}
	s.recordLocks(b, req, queues)
	held := []wire.MessageQueue{}
	for _, q := range queues {
		held = append(held, b.MessageQueue(q.GetTopic(), q.GetQueueId()))
	}
	return held, nil
}

// lockAtCoordinator repeats a renewal until a new coordinator has this proxy's report of its locks, which takes more
// round trips than the renewal. The client would ask again only after its trust in the locks has ended.
// A repeat must not undo an unlock that the client has sent meanwhile.
func (s *Service) lockAtCoordinator(
	ctx context.Context, b *brokers.Broker, req *configsyncv1.LockQueuesRequest,
) ([]*configsyncv1.TopicQueue, error) {
	for {
		queues, err := b.Coordinator.LockQueues(ctx, req)
		isEarly := errdefs.ReasonOf(err) == reasonLocksUnknown && req.GetRenewal() && s.keepsLocks(b, req)
		if !isEarly || !backoff.Sleep(ctx, lockReportPause) || !s.keepsLocks(b, req) {
			return queues, err
		}
	}
}

// recordLocks records which of the queues that a member has asked about it holds now.
func (s *Service) recordLocks(b *brokers.Broker, req *configsyncv1.LockQueuesRequest, held []*configsyncv1.TopicQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g, now := s.byName[req.GetGroup()], time.Now()
	if g == nil {
		return
	}
	for _, q := range req.GetQueues() {
		if key := (lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}); g.queueLocks[key].ownerID ==
			req.GetClientId() {
			delete(g.queueLocks, key)
		}
	}
	if g.queueLocks == nil {
		g.queueLocks = map[lockedQueue]heldLock{}
	}
	for _, q := range held {
		key := lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}
		g.queueLocks[key] = heldLock{req.GetClientId(), req.GetAddress(), now, false}
	}
}

// beginUnlock marks the locks that a client gives up. They are still reported until its offsets are committed.
func (s *Service) beginUnlock(b *brokers.Broker, req *configsyncv1.LockQueuesRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[req.GetGroup()]
	if g == nil {
		return
	}
	for _, q := range req.GetQueues() {
		key := lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}
		if held := g.queueLocks[key]; held.ownerID == req.GetClientId() {
			held.isBeingUnlocked = true
			g.queueLocks[key] = held
		}
	}
}

// keepsLocks reports whether the client holds all queues of a request, and has not begun to unlock any of them.
func (s *Service) keepsLocks(b *brokers.Broker, req *configsyncv1.LockQueuesRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[req.GetGroup()]
	return g != nil && !slices.ContainsFunc(req.GetQueues(), func(q *configsyncv1.TopicQueue) bool {
		held := g.queueLocks[lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}]
		return held.ownerID != req.GetClientId() || held.isBeingUnlocked || time.Since(held.renewedAt) >= lockLifetime
	})
}

// HasQueueLocks reports whether a client of this proxy holds a queue lock of a group, and so consumes it in order.
func (s *Service) HasQueueLocks(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.byName[name]; g != nil {
		for _, held := range g.queueLocks {
			if time.Since(held.renewedAt) < lockLifetime {
				return true
			}
		}
	}
	return false
}

// mayRenewLocally reports whether the proxy may renew locks while one coordinator hands over to the next. After a
// failed renewal the Go client would stop its queue for 3 s, and the Java client later for up to 10 s.
// since is when the coordinator has said that it stops, or nil.
func (s *Service) mayRenewLocally(
	b *brokers.Broker, req *configsyncv1.LockQueuesRequest, since *time.Time, now time.Time,
) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[req.GetGroup()]
	if g == nil || since == nil || now.Sub(*since) >= localRenewalWindow || !req.GetRenewal() || req.GetUnlock() {
		return false
	}
	for _, q := range req.GetQueues() {
		held := g.queueLocks[lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}]
		if held.ownerID != req.GetClientId() || held.address != req.GetAddress() ||
			now.Sub(held.renewedAt) >= maxLocalRenewalAge {
			return false
		}
	}
	return true
}

// A client does not wait for the answer to an unlock, and may lock the same queue again at once. The unlock first waits
// for the client's commits. If the lock overtook it, the client would work on a queue that another member can take.

// pendingUnlock is an unlock that is under way.
type pendingUnlock struct {
	group, broker string // may be read when decoded has fired.
	bodyDecoded   *syncx.Event
	ended         chan struct{}
}

// lockOrder ties a lock or an unlock to the earlier unlocks of its connection.
type lockOrder struct {
	earlierUnlocks []*pendingUnlock
	ownUnlock      *pendingUnlock // is nil for a lock.
}

// AssignLockOrder gives a lock or unlock request its place among the others. Only the connection's reader calls it.
func (c *Conn) AssignLockOrder(r *requests.Request) {
	for len(c.pendingUnlocks) > 0 && syncx.IsClosed(c.pendingUnlocks[0].ended) {
		c.pendingUnlocks = c.pendingUnlocks[1:]
	}
	order := &lockOrder{earlierUnlocks: c.pendingUnlocks}
	if r.Code == wire.UnlockQueues {
		u := &pendingUnlock{bodyDecoded: syncx.NewEvent(), ended: make(chan struct{})}
		order.ownUnlock, c.pendingUnlocks = u, append(c.pendingUnlocks, u)
	}
	r.Ticket = order
}

// awaitEarlierUnlocks lets a lock wait for the unlocks of its consumer group and broker group. An unlock never waits.
func (o *lockOrder) awaitEarlierUnlocks(ctx context.Context, group, broker string) error {
	if o.ownUnlock != nil {
		o.ownUnlock.group, o.ownUnlock.broker = group, broker
		o.ownUnlock.bodyDecoded.Fire()
		return nil
	}
	for _, u := range o.earlierUnlocks {
		<-u.bodyDecoded.Done() // An unlock waits for nothing before that.
		if u.group != group || u.broker != broker {
			continue
		}
		select {
		case <-u.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// End lets the locks behind an answered unlock go on. It does nothing for a lock.
func (o *lockOrder) End() {
	if o.ownUnlock != nil {
		o.ownUnlock.bodyDecoded.Fire()
		close(o.ownUnlock.ended)
	}
}
