package classic

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Package position has the rules for where a consumer may be. This file gives it the events of a connection, and makes
// the calls that it asks for.

const (
	cursorCost = 768 // bytes of memory
	lookupCost = 256
	// resetNoticeDelay gives a pull time to deliver an offset correction first. After a reset notice (request 220),
	// clients stop all their queues for 10 s.
	resetNoticeDelay = time.Second
)

type groupQueue struct {
	broker *Broker
	group  string
	queue
}

// cursor is the position of a connection in a queue.
type cursor struct {
	groupQueue
	conn            *conn
	queueEnd        *queueEnd // is nil until attachQueueEnd is called
	queueEndOnce    sync.Once
	rebalanceDue    atomic.Bool
	lastReadHadGzip atomic.Bool  // its last read had bodies to unpack
	pendingPulls    atomic.Int32 // counts the unanswered pulls
	checkLock       syncx.Lock   // held during a check, and while a commit lowers the offset
	// expectedReadBytes is what its next read takes of the backlogWindow; 0 means that it is unknown.
	expectedReadBytes atomic.Int32

	mu          sync.Mutex // guards the following fields; no other lock is taken under it
	position    position.Position
	checkedBy   *coordinator.Serving // the coordinator of the last check; nil: there was none
	firstOffset int64                // The last check has found the messages below it to be of a deleted topic.
	readPermit  route.ReadPermit
	memberCache cachedMemberState
	pulledAt    time.Time // when the last pull came
	isCPPClient bool      // the client is the C++ library, which reads notices in a format of its own
}

// consumeState is what a connection knows of its client's queues. The connection's lock guards it.
type consumeState struct {
	cursors       map[groupQueue]*cursor
	offsetLookups map[groupQueue]position.OffsetLookup // the keys have no group
	// unackedRetryLogEnds has the log offset after each group's last retry that no slave had. Its keys have no queue.
	unackedRetryLogEnds  map[groupQueue]int64
	resetNoticeScheduled bool
}

func (c *conn) getOrCreateCursor(q groupQueue) (*cursor, error) {
	if found := c.findCursor(q); found != nil {
		return found, nil
	}
	// If parked pulls have used up their budget, the cursor uses the budget of requests while half of that is free.
	waiting := c.chargeParkedMemory(cursorCost)
	if !waiting && (c.server.usedMemory.Load() > c.server.opts.MaxMemory/2 || !c.tryChargeMemory(cursorCost)) {
		c.server.core.Limits.Reach(core.LimitWaiting)
		return nil, errBusy
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cursors == nil {
		c.cursors = map[groupQueue]*cursor{}
	}
	switch {
	case c.cursors[q] == nil:
		c.cursors[q] = &cursor{groupQueue: q, conn: c, checkLock: syncx.NewLock(), position: position.New()}
	case waiting:
		c.parkedPullBytes -= cursorCost
		c.server.core.Waiting.Give(cursorCost)
	default:
		c.forceChargeMemory(-cursorCost)
	}
	return c.cursors[q], nil
}

func (c *conn) findCursor(q groupQueue) *cursor {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cursors[q]
}

// cursorsOf returns the cursors of a consumer group at a broker group. An empty name stands for all consumer groups,
// and nil for all broker groups.
func (c *conn) cursorsOf(b *Broker, group string) (all []*cursor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for q, cursor := range c.cursors {
		if (b == nil || q.broker == b) && (group == "" || q.group == group) {
			all = append(all, cursor)
		}
	}
	return all
}

// attachQueueEnd links the cursor to its queueEnd. Only a permitted pull calls it, because a commit may name any queue.
func (c *cursor) attachQueueEnd() {
	c.queueEndOnce.Do(func() { c.queueEnd = c.broker.queueEnds.getOrCreate(c.queue) })
}

// detachQueueEnd undoes attachQueueEnd, if that was called, when the connection and all its requests have ended.
func (c *cursor) detachQueueEnd() {
	if c.queueEnd != nil {
		c.broker.queueEnds.release(c.queue)
	}
}

// withPosition calls f under the cursor's lock.
func (c *cursor) withPosition(f func(*position.Position)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.position)
}

// recordOffsetLookup records an offset that the client has looked up in a queue. Without memory for that, the client is
// checked as if it had looked nothing up.
func (c *conn) recordOffsetLookup(b *Broker, q queue, change func(*position.OffsetLookup)) {
	if !c.tryChargeMemory(lookupCost) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key := groupQueue{broker: b, queue: q}
	lookup, known := c.offsetLookups[key]
	if known {
		c.forceChargeMemory(-lookupCost)
	}
	if c.offsetLookups == nil {
		c.offsetLookups = map[groupQueue]position.OffsetLookup{}
	}
	change(&lookup)
	c.offsetLookups[key] = lookup
}

// takeOffsetLookup returns what a connection has looked up in a queue. Each lookup counts for one pull at its offset.
func (c *conn) takeOffsetLookup(b *Broker, q queue, offset int64) position.OffsetLookup {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := groupQueue{broker: b, queue: q}
	lookup, known := c.offsetLookups[key]
	if rest := lookup.RemainderAfterJump(offset); rest != (position.OffsetLookup{}) {
		c.offsetLookups[key] = rest
	} else if known {
		delete(c.offsetLookups, key)
		c.forceChargeMemory(-lookupCost)
	}
	return lookup
}

// clientTraits is what a request and the heartbeat show of a client.
type clientTraits struct {
	position.Client
	isCPP bool
}

// clientTraits describes the client of a request. hint is its kind as far as the request alone shows it.
func (r *Request) clientTraits(st memberState, hint position.ConsumerKind) clientTraits {
	from := clientTraits{Client: position.Client{Kind: hint, IsNewcomer: st.isNewcomer}, isCPP: r.Language == frame.CPP}
	switch m := st.member; {
	case m == nil:
		return from
	case m.GetConsumeType() != activeConsumer:
		from.Kind = position.Push
	case hint == position.Push:
		from.Kind = position.Plain
	}
	if st.member.GetBroadcasting() {
		from.BroadcasterID = st.member.GetClientId()
	}
	from.IsOnlyMember = st.isSoleMember
	return from
}

// observePull gives a pull to the position, with the offset that the pull commits unless that is negative.
func (c *cursor) observePull(from clientTraits, offset, commit int64) {
	var lookup position.OffsetLookup
	now := time.Now()
	c.mu.Lock()
	if c.position.IsOffsetJump(offset) {
		c.mu.Unlock()
		lookup = c.conn.takeOffsetLookup(c.broker, c.queue, offset)
		if from.BroadcasterID != "" && lookup == (position.OffsetLookup{}) {
			lookup = c.conn.takeVIPOffsetLookup(c.broker, c.queue, offset)
		}
		c.mu.Lock()
	}
	c.isCPPClient, c.pulledAt = from.isCPP, now
	c.position.ObservePull(from.Client, offset, lookup, now)
	counts := commit >= 0 && c.position.ObserveCommitInPull(commit)
	c.mu.Unlock()
	if counts {
		c.broker.committer.add(c)
	}
}

// observeCommit gives a consumer's UPDATE_CONSUMER_OFFSET request to the position.
func (c *cursor) observeCommit(from clientTraits, offset int64) {
	now := time.Now()
	c.mu.Lock()
	c.isCPPClient = from.isCPP
	counts := c.position.ObserveCommit(from.Client, offset, now)
	needsNotice := c.position.NeedsResetNotice(now)
	c.mu.Unlock()
	if counts {
		c.broker.committer.add(c)
	}
	if needsNotice {
		c.conn.scheduleResetNotices()
	}
}

// checkPosition has the coordinator validate the position, and repeats that if the position changes meanwhile.
func (c *cursor) checkPosition(ctx context.Context) error {
	return c.checkLock.Do(ctx, func() error {
		for {
			c.mu.Lock()
			due := c.position.NeedsCheck()
			report, checkID := c.position.Report()
			c.mu.Unlock()
			if !due {
				return nil
			}
			if err := c.submitPositionReport(ctx, report, checkID); err != nil {
				return err
			}
		}
	})
}

// submitPositionReport has the coordinator judge a position report, and gives its answer to the position.
func (c *cursor) submitPositionReport(ctx context.Context, report position.Report, checkID position.CheckID) error {
	if s := c.conn.server; len(s.brokers) > 1 && !isRetryTopic(c.topic) && report.BroadcasterID == "" {
		s.logFailure("MarkHistory", c.conn, s.core.MarkOldMessagesForNewGroup(ctx, c.broker.Broker, c.topic, c.group))
	}
	report.UnackedRetryLogEnd, report.Conn = c.conn.unackedRetryLogEnd(c.broker, c.group), c.connStateForReport(report)
	at, err := c.broker.Coordinator.CheckPosition(ctx, c.group, c.topic, c.id, report.Proto())
	if err != nil {
		return err
	}
	answer := position.AnswerFromProto(at)
	if c.adoptFromOldConn(ctx, answer, checkID) {
		return nil
	}
	c.withPosition(func(p *position.Position) {
		if p.ApplyAnswer(answer, checkID) {
			c.checkedBy, c.firstOffset = c.broker.coordinatorOfAnswer(at), at.GetFirstOffset()
		}
	})
	if answer.Verdict == position.Move || answer.FromRelease3 { // A coordinator of release 3 gives no verdict.
		c.conn.scheduleResetNotices()
		c.conn.wakePulls()
	}
	return nil
}

// coordinatorOfAnswer returns the coordinator that has answered. In release 3 it names itself only in its stream.
func (b *Broker) coordinatorOfAnswer(at *configsyncv1.QueryPositionResponse) *coordinator.Serving {
	return cmp.Or(at.GetServing(), &coordinator.Serving{Epoch: b.lastCoordinator.Load().GetEpoch()})
}

// invalidatePositions has the positions of a connection checked again: at once where the client is working on the
// queue, else when it comes back to it. The arguments are as for cursorsOf.
func (c *conn) invalidatePositions(b *Broker, group string) {
	now := time.Now()
	for _, cursor := range c.cursorsOf(b, group) {
		urgent := false
		cursor.withPosition(func(p *position.Position) {
			p.Invalidate()
			urgent = p.MayBeUsingQueue(now)
		})
		if urgent {
			b.committer.add(cursor)
		}
	}
	c.wakePulls()
}

func (c *conn) unackedRetryLogEnd(b *Broker, group string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unackedRetryLogEnds[groupQueue{broker: b, group: group}]
}

// recordUnackedRetry records the log offset after a retry message that no slave is known to have.
func (c *conn) recordUnackedRetry(b *Broker, group string, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unackedRetryLogEnds == nil {
		c.unackedRetryLogEnds = map[groupQueue]int64{}
	}
	key := groupQueue{broker: b, group: group}
	if c.unackedRetryLogEnds[key] == 0 {
		c.forceChargeMemory(lookupCost)
	}
	c.unackedRetryLogEnds[key] = max(c.unackedRetryLogEnds[key], end)
}

// scheduleResetNotices soon sends the client the offset corrections that no pull has delivered.
func (c *conn) scheduleResetNotices() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.resetNoticeScheduled {
		c.resetNoticeScheduled = true
		time.AfterFunc(resetNoticeDelay, c.sendResetNotices)
	}
}

// queueResetOffset is a queue with its new offset, as the C++ client reads it.
type queueResetOffset struct {
	MessageQueue
	Offset int64 `json:"offset"`
}

func (c *conn) sendResetNotices() {
	c.mu.Lock()
	c.resetNoticeScheduled = false
	c.mu.Unlock()
	type subject struct {
		group, topic string
		cpp          bool
	}
	due := c.cursorsNeedingNotice()
	now, all := time.Now(), map[subject][]queueResetOffset{}
	for _, cursor := range due {
		cursor.withPosition(func(p *position.Position) {
			if p.NeedsResetNotice(now) {
				of := subject{cursor.group, cursor.topic, cursor.isCPPClient}
				all[of] = append(all[of], queueResetOffset{cursor.messageQueue(), p.DeliverCorrection(now)})
			}
		})
	}
	for of, queues := range all {
		var table OffsetTable
		for _, q := range queues {
			table.Add(q.MessageQueue, q.Offset)
		}
		body := table.Answer("").Body
		if of.cpp {
			body, _ = json.Marshal(object{"offsetTable": queues}) // Strings and numbers cannot fail.
		}
		fields := map[string]string{"group": of.group, "topic": of.topic, "timestamp": "0", "isForce": "true"}
		c.pushRequest(resetClient, fields, body, nil)
	}
}
