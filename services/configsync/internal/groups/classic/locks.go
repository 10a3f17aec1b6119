package classic

import (
	"maps"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

// An orderly consumer works on a queue while it has its lock. The last snapshot of a coordinator has all locks. After a
// crash the proxies name the locks that they know. Any other queue goes only to the client that is working on it, until
// every lock that a client may hold has run out.

// These times are in milliseconds.
const (
	// lockTimeout is how long a lock lasts, as in RocketMQ. A client renews it every 20 s, and trusts it for 30 s.
	lockTimeout = snapshot.MaxLockAge
	// lockRecoveryTime covers the 30 s for which a client trusts its lock, and the time for an old coordinator to notice
	// that it no longer leads.
	lockRecoveryTime = snapshot.MaxLockRecovery
)

// maxLocks bounds the locks of all groups.
const maxLocks = 1_000_000

// ErrLocksUnknown refuses a lock while another client may hold it without this coordinator's knowledge.
var ErrLocksUnknown = errdefs.New(errdefs.FailedPrecondition, "LOCKS_UNKNOWN",
	"the coordinator has just started, and a client of the one before may hold the lock").WithRemedy("try again")

type lockKey struct {
	topic   string
	queueID int32
}

func lockKeyOf(q *configsyncv1.TopicQueue) lockKey { return lockKey{q.GetTopic(), q.GetQueueId()} }

type queueLock struct {
	owner        string // empty: the queue is known to be free
	ownerAddress string // the address of the owner's connection
	expiresAt    int64
	isContended  bool                    // another consumer has asked for the queue
	stallTimer   limits.OffsetStallTimer // watches the group's offset
}

// ownedBy reports whether the sender of a request has the lock. Two processes can have one client id, and one process
// can connect anew, or move to another proxy and keep its old connection.
func (l *queueLock) ownedBy(req *configsyncv1.LockQueuesRequest, g *group) bool {
	if l.owner != req.GetClientId() {
		return false
	}
	if l.ownerAddress == req.GetAddress() || req.GetRenewal() || req.GetMoved() && !g.isDuplicateClientID(l.owner) {
		return true
	}
	for _, report := range g.proxyReports {
		if slices.ContainsFunc(report.GetPullers(), func(p *configsyncv1.Puller) bool {
			return p.GetClientId() == l.owner && p.GetAddress() == l.ownerAddress &&
				!sameProcess(p.GetHeartbeats(), req.GetHeartbeats())
		}) {
			return false
		}
	}
	return true
}

// LockQueues locks, renews or unlocks the queues of a request. It returns the queues that the client now holds.
func (ps *Registry) LockQueues(
	req *configsyncv1.LockQueuesRequest, now int64,
) (held []*configsyncv1.TopicQueue, _ error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g, err := ps.ensureGroup(req.GetGroup())
	if err != nil {
		return nil, err
	}
	// An answer without a queue makes its owner stop. After an error it goes on for as long as it trusts its lock.
	unknown := false
	for _, q := range req.GetQueues() {
		key := lockKeyOf(q)
		l := g.locks[key]
		known := l != nil && now < l.expiresAt
		if l != nil && !known {
			g.reserveForAbsentOwner(key, l.owner)
		}
		switch {
		case known && l.owner != "" && !l.ownedBy(req, g):
			l.isContended = l.isContended || !req.GetUnlock()
		case req.GetUnlock():
			g.endReservation(key, req.GetClientId())
			ps.unlock(g, key)
			if now < ps.locksUnknownUntil && (known || req.GetRenewal()) {
				ps.setLock(g, key, "", "", ps.locksUnknownUntil)
			}
		case !known && now < ps.locksUnknownUntil && (now < StartupWait || !req.GetRenewal()):
			unknown, g.hasRefusedInRecovery = true, true
		case !known && g.isReserved(key) && g.reservedQueues[key] != req.GetClientId() && !req.GetRenewal():
		case ps.setLock(g, key, req.GetClientId(), req.GetAddress(), now+lockTimeout):
			held = append(held, q)
		}
	}
	if unknown {
		return nil, ErrLocksUnknown
	}
	return held, nil
}

// inheritLock takes over a lock that an earlier coordinator has given.
func (ps *Registry) inheritLock(g *group, l *configsyncv1.QueueLock, now int64) {
	key, until := lockKeyOf(l.GetQueue()), now+lockTimeout-max(0, limits.CeilMillis(l.GetAge()))
	if held := g.locks[key]; until > now && (held == nil || held.expiresAt < until) {
		ps.setLock(g, key, l.GetClientId(), l.GetAddress(), until)
	}
}

// setLock gives a queue to an owner, and reports whether there was room for the lock.
func (ps *Registry) setLock(g *group, key lockKey, owner, address string, until int64) bool {
	l, count := g.locks[key], ps.lockQuotaUsed+clientQuotaWeight(owner)
	if l != nil {
		count -= clientQuotaWeight(l.owner)
	}
	if count > maxLocks {
		return false
	}
	if ps.lockQuotaUsed = count; l == nil {
		l = &queueLock{}
		g.locks[key] = l
	}
	delete(g.reservedQueues, key)
	g.lockOwnersChanged = g.lockOwnersChanged || l.owner != owner
	l.owner, l.ownerAddress, l.expiresAt = owner, address, until
	return true
}

// unlock frees a queue. It notifies the group if a consumer was refused, because that consumer would otherwise ask
// again only after 20 s.
func (ps *Registry) unlock(g *group, key lockKey) {
	l := g.locks[key]
	if l != nil {
		ps.lockQuotaUsed -= clientQuotaWeight(l.owner)
		delete(g.locks, key)
		g.lockOwnersChanged = true
	}
	if l != nil && l.isContended || g.hasRefusedInRecovery {
		g.sendViewToProxies()
	}
}

func (ps *Registry) expireLocks(g *group, now int64) {
	for key, l := range g.locks {
		if now >= l.expiresAt {
			g.reserveForAbsentOwner(key, l.owner)
			ps.unlock(g, key)
		}
	}
	reserved := len(g.reservedQueues)
	maps.DeleteFunc(g.reservedQueues, func(key lockKey, _ string) bool { return !g.isReserved(key) })
	if len(g.reservedQueues) < reserved {
		g.lockOwnersChanged = true
		g.sendViewToProxies()
	}
	if g.hasRefusedInRecovery && now >= ps.locksUnknownUntil {
		g.hasRefusedInRecovery = false
		g.sendViewToProxies()
	}
}

// reserveForAbsentOwner keeps a queue from other consumers while its last owner waits for a new route. Unlike a lock, a
// reservation gives the owner no right, so it does no harm if it comes from an outdated roster.
func (g *group) reserveForAbsentOwner(key lockKey, owner string) {
	if _, lingers := g.lostProxyMembers[owner]; lingers {
		g.reservedQueues[key] = owner
	}
}

// endReservation frees a reserved queue that its owner gives up before its next heartbeat.
func (g *group) endReservation(key lockKey, owner string) {
	if g.reservedQueues[key] == owner {
		delete(g.reservedQueues, key)
		g.lockOwnersChanged = true
		g.sendViewToProxies()
	}
}

func (g *group) isReserved(key lockKey) bool {
	_, lingers := g.lostProxyMembers[g.reservedQueues[key]]
	return lingers
}

// lockOwners returns the locked and the reserved queues, as a roster has them.
func (g *group) lockOwners() (list []*configsyncv1.QueueLock) {
	owners := maps.Clone(g.reservedQueues)
	for key, l := range g.locks {
		owners[key] = l.owner
	}
	for key, owner := range owners {
		if owner != "" {
			queue := &configsyncv1.TopicQueue{Topic: key.topic, QueueId: key.queueID}
			list = append(list, &configsyncv1.QueueLock{ClientId: owner, Queue: queue})
		}
	}
	return list
}

// LocksForSnapshot returns all locks, for the last snapshot of a coordinator.
func (ps *Registry) LocksForSnapshot(now int64) *snapshot.Locks {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	saved := &snapshot.Locks{RecoveryLeftMs: min(max(0, ps.locksUnknownUntil-now), snapshot.MaxLockRecovery)}
	for name, g := range ps.groups {
		for key, l := range g.locks {
			if now < l.expiresAt { // A queue known to be free is saved too, or it would wait for the lock recovery.
				saved.Held = append(saved.Held, snapshot.Lock{
					Group: name, Topic: key.topic, QueueID: key.queueID,
					ClientID: l.owner, Address: l.ownerAddress, SinceRenewalMs: now + lockTimeout - l.expiresAt,
				})
			}
		}
	}
	return saved
}

// ExtendUnknownLockWait adds milliseconds to the time after a crash in which clients may hold unknown locks.
func (ps *Registry) ExtendUnknownLockWait(by int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.locksUnknownUntil += by
}

// RestoreLocks begins with the locks of a snapshot that was taken age ms ago. With exact, no other locks can exist.
func (ps *Registry) RestoreLocks(saved *snapshot.Locks, exact bool, age int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.isFirstCoordinator = exact && saved == nil
	switch {
	case !exact:
		ps.locksUnknownUntil = lockRecoveryTime
	case saved != nil && age < lockTimeout:
		ps.locksUnknownUntil = saved.RecoveryLeftMs
		for _, l := range saved.Held {
			if g, err := ps.ensureGroup(l.Group); err == nil {
				ps.inheritLock(g, &configsyncv1.QueueLock{
					ClientId: l.ClientID, Address: l.Address, Age: limits.MillisToProto(l.SinceRenewalMs + max(0, age)),
					Queue: &configsyncv1.TopicQueue{Topic: l.Topic, QueueId: l.QueueID},
				}, 1)
			}
		}
	}
}
