package classic

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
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
	broker *Broker
	queue
}

// heldLock is a queue lock that the proxy remembers, to report it to the next coordinator.
type heldLock struct {
	ownerID, address string
	renewedAt        time.Time
	isBeingUnlocked  bool
}

func (s *Server) lockBatch(ctx context.Context, r *Request) (Answer, error) {
	held, err := s.lockOrUnlockQueues(ctx, r, false)
	if err != nil { // after an empty list, clients would stop the queues that they hold
		return Answer{}, err
	}
	return JSONAnswer(object{"lockOKMQSet": held})
}

func (s *Server) unlockBatch(ctx context.Context, r *Request) (Answer, error) {
	_, err := s.lockOrUnlockQueues(ctx, r, true)
	return Answer{}, err
}

type lockRequest struct {
	ConsumerGroup, ClientID string
	MQSet                   []MessageQueue
}

// lockOrUnlockQueues returns the queues that the client holds afterwards. A request's queues are in one broker group.
func (s *Server) lockOrUnlockQueues(ctx context.Context, r *Request, unlock bool) ([]MessageQueue, error) {
	var body lockRequest
	r.DecodeBody(&body)
	r.RecordErr(cmp.Or(core.CheckGroup(body.ConsumerGroup), CheckClientID(body.ClientID)))
	if r.Err != nil || len(body.MQSet) == 0 {
		return []MessageQueue{}, r.Err
	}
	name := body.MQSet[0].BrokerName
	req := &configsyncv1.LockQueuesRequest{
		Group: body.ConsumerGroup, ClientId: body.ClientID, Unlock: unlock, Address: r.conn.remoteAddrText,
	}
	for _, q := range body.MQSet {
		if q.BrokerName != name || s.brokerByName(name) == nil {
			return nil, errdefs.Invalid("mqSet", "its queues are not all in one broker group of this proxy")
		}
		req.Queues = append(req.Queues, &configsyncv1.TopicQueue{Topic: q.Topic, QueueId: q.QueueID})
	}
	if !r.OneWay() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lockRequestTimeout)
		defer cancel()
	}
	if err := r.lockOrder.awaitEarlierUnlocks(ctx, body.ConsumerGroup, name); err != nil {
		return nil, err
	}
	b := s.brokerByName(name)
	req.Renewal = r.conn.observeLockRequest(b, req)
	if st, err := s.groups.memberState(r, body.ConsumerGroup, false); err == nil { // an unlock outlives its connection
		req.Heartbeats, req.Moved = st.heartbeatSummary, st.member == nil
	}
	if unlock { // the next owner begins at the offsets of this one
		s.groups.beginUnlock(b, req)
		if err := b.committer.flush(ctx); err != nil {
			return nil, err
		}
	}
	stoppingSince := b.coordinatorStoppingSince.Load() // The next coordinator's stream clears it, before any report.
	queues, err := s.lockAtCoordinator(ctx, b, req)
	stoppingSince = cmp.Or(b.coordinatorStoppingSince.Load(), stoppingSince)
	if err != nil && isTransient(ctx, err) && s.groups.mayRenewLocally(b, req, stoppingSince, time.Now()) {
		return body.MQSet, nil
	}
	if errdefs.ReasonOf(err) == reasonLocksUnknown {
		err = errors.Join(err, errNotLogged)
	}
	if err != nil {
		return nil, err
	}
	s.groups.recordLocks(b, req, queues)
	held := []MessageQueue{}
	for _, q := range queues {
		held = append(held, MessageQueue{name, q.GetQueueId(), q.GetTopic()})
	}
	return held, nil
}

// lockAtCoordinator repeats a renewal until a new coordinator has this proxy's report of its locks, which takes more
// round trips than the renewal. The client would ask again only after its trust in the locks has ended.
// A repeat must not undo an unlock that the client has sent meanwhile.
func (s *Server) lockAtCoordinator(
	ctx context.Context, b *Broker, req *configsyncv1.LockQueuesRequest,
) ([]*configsyncv1.TopicQueue, error) {
	for {
		queues, err := b.Coordinator.LockQueues(ctx, req)
		isEarly := errdefs.ReasonOf(err) == reasonLocksUnknown && req.GetRenewal() && s.groups.keepsLocks(b, req)
		if !isEarly || !backoff.Sleep(ctx, lockReportPause) || !s.groups.keepsLocks(b, req) {
			return queues, err
		}
	}
}

// observeLockRequest reports whether the client has had the locks of a request before, and records an unlock.
// Clients take queues one by one, and before they pull; they renew all at once.
func (c *conn) observeLockRequest(b *Broker, req *configsyncv1.LockQueuesRequest) bool {
	works, now := len(req.GetQueues()) > 1, time.Now()
	for _, q := range req.GetQueues() {
		if cursor := c.findCursor(groupQueue{b, req.GetGroup(), queue{q.GetTopic(), q.GetQueueId()}}); cursor != nil {
			cursor.withPosition(func(p *position.Position) {
				works = works || p.IsActive(now)
				if req.GetUnlock() {
					p.ObserveUnlock()
				}
			})
		}
	}
	return works
}

// recordLocks records which of the queues that a member has asked about it holds now.
func (gs *groupRegistry) recordLocks(b *Broker, req *configsyncv1.LockQueuesRequest, held []*configsyncv1.TopicQueue) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g, now := gs.byName[req.GetGroup()], time.Now()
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
func (gs *groupRegistry) beginUnlock(b *Broker, req *configsyncv1.LockQueuesRequest) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[req.GetGroup()]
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
func (gs *groupRegistry) keepsLocks(b *Broker, req *configsyncv1.LockQueuesRequest) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[req.GetGroup()]
	return g != nil && !slices.ContainsFunc(req.GetQueues(), func(q *configsyncv1.TopicQueue) bool {
		held := g.queueLocks[lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}]
		return held.ownerID != req.GetClientId() || held.isBeingUnlocked || time.Since(held.renewedAt) >= lockLifetime
	})
}

func (gs *groupRegistry) hasQueueLocks(name string) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g := gs.byName[name]; g != nil {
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
func (gs *groupRegistry) mayRenewLocally(
	b *Broker, req *configsyncv1.LockQueuesRequest, since *time.Time, now time.Time,
) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[req.GetGroup()]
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

// assignLockOrder gives a lock or unlock request its lockOrder. The connection's reader calls it.
func (c *conn) assignLockOrder(r *Request) {
	for len(c.pendingUnlocks) > 0 && syncx.IsClosed(c.pendingUnlocks[0].ended) {
		c.pendingUnlocks = c.pendingUnlocks[1:]
	}
	r.lockOrder = &lockOrder{earlierUnlocks: c.pendingUnlocks}
	if r.Code == unlockQueues {
		u := &pendingUnlock{bodyDecoded: syncx.NewEvent(), ended: make(chan struct{})}
		r.lockOrder.ownUnlock, c.pendingUnlocks = u, append(c.pendingUnlocks, u)
	}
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

// finishUnlock lets the locks behind an answered unlock go on. It does nothing for other requests.
func (o *lockOrder) finishUnlock() {
	if o != nil && o.ownUnlock != nil {
		o.ownUnlock.bodyDecoded.Fire()
		close(o.ownUnlock.ended)
	}
}
