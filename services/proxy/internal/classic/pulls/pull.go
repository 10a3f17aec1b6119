package pulls

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Bits of a pull's sysFlag.
const (
	pullCommits         = 1
	pullMayWait         = 2
	pullHasSubscription = 4
	pullIsLite          = 16
)

const (
	// maxHold bounds a long poll. It is below the 30 s for which clients wait.
	maxHold = 25 * time.Second
	// briefHold replaces maxHold after ShortenLongPolls.
	briefHold = time.Second
	// minPullBytes is the expected size of a first read.
	minPullBytes = 256 << 10
	// queueDropDelay is how long the Java client 4 takes to drop a queue after PULL_OFFSET_MOVED.
	queueDropDelay = 11 * time.Second
	// outagePause is how long a held pull waits before it retries a broker group that has not answered.
	outagePause = 250 * time.Millisecond
	// A held pull whose messages wait for the archive asks again after pauses that grow between these two.
	shortestArchivePause, longestArchivePause = 10 * time.Millisecond, 500 * time.Millisecond
)

var errPullNotReady = fmt.Errorf(
	"the group is consumed by gRPC clients, its filter is not known yet, or its position cannot be judged yet: %w",
	wire.ErrNotLogged)

// pull is one request for messages. It runs on the goroutine that reads or wakes it. A step that would block there
// returns errMustWait, and a worker then repeats the step.
type pull struct {
	groupQueue
	request                 *requests.Request
	conn                    *Conn
	askedOffset, nextOffset int64 // the client's offset, and the first that has not been looked at
	maxMessages, maxBytes   int32
	longPollTime            time.Duration
	subscription            *wire.Subscription // nil: the heartbeat's subscription counts
	subVersion              int64
	queueBounds             offsetRange
	consumerKind            position.ConsumerKind // the kind of consumer, as far as the request shows it
	commitOffset            int64                 // the offset that it commits, or -1
	wantsSQL                bool                  // its type of expression is not TAG
	passedChecks            bool                  // admitPull has accepted it, and its cursor counts it
	lacksHeartbeat          bool                  // its cursor has not seen a heartbeat of the client yet
	mustNotBlock            bool                  // it runs on a goroutine that must not wait
	stepStartedAt           time.Time             // when it last began to run
	archiveRetryPause       time.Duration         // the wait before the next read, if the last one needed the archive
	answerBuffer            *[]byte               // the pooled memory for the body of its answer
	memory                  overload.Reservation  // for its answer
	neededBytes             int64                 // the memory for which it has had to wait, until it has read with that
	parkState
	readState
}

// Start carries a pull out on the connection's reader, as far as that needs no wait, and reports whether the reader
// must start the write. The pull is answered with messages, and waits for them if the client lets it. Clients ask again
// at once after any answer but an error.
func (c *Conn) Start(r *requests.Request) (mustWrite bool) {
	for i, f := range r.List {
		if f.Name == "AccessKey" { // A parked pull keeps this field, which must not keep the whole header alive.
			r.List[i].Value = strings.Clone(f.Value)
		}
	}
	r.StartedAt = time.Now()
	if err := r.Authorize(); err != nil {
		return r.Respond(wire.Answer{}, err)
	}
	p := c.parsePull(r)
	if r.Err != nil {
		return r.Respond(wire.Answer{}, r.Err)
	}
	// The names outlive the header, whose strings share their memory.
	if p.cursor = c.findCursor(p.groupQueue); p.cursor != nil {
		p.groupQueue = p.cursor.groupQueue
	} else {
		p.group, p.topic = strings.Clone(p.group), strings.Clone(p.topic)
	}
	r.Fields, r.List, r.Remark, r.Body = nil, nil, "", nil
	p.mustNotBlock, p.stepStartedAt = true, r.StartedAt
	return p.endStep(c.service.admitPull(p))
}

func (c *Conn) parsePull(r *requests.Request) *pull {
	p := &pull{request: r, conn: c, groupQueue: c.parseGroupQueue(r), memory: c.Answers.Reserve()}
	flags := r.Int32Field("sysFlag")
	p.askedOffset, p.subVersion = r.IntField("queueOffset", -1, math.MaxInt64), r.IntFieldOr("subVersion", 0)
	p.nextOffset = max(p.askedOffset, 0)
	// By default, the Go client's pull consumer asks for 0 messages. It gets one at a time.
	p.maxMessages = min(max(int32(r.IntField("maxMsgNums", 0, math.MaxInt32)), 1), c.service.opts.MaxPullMessages)
	p.maxBytes = c.service.opts.MaxPullBytes
	if asked := r.IntFieldOr("maxMsgBytes", 0); asked > 0 {
		p.maxBytes = int32(min(asked, int64(p.maxBytes)))
	}
	if flags&pullMayWait != 0 {
		askedMs := max(r.IntFieldOr("suspendTimeoutMillis", 0), 0)
		p.longPollTime = time.Duration(min(askedMs, maxHold.Milliseconds())) * time.Millisecond
	}
	expressionType := r.Field("expressionType")
	p.wantsSQL = expressionType != "" && expressionType != "TAG"
	if flags&pullHasSubscription != 0 {
		p.subscription = wire.SubscriptionOfPull(r.Field("subscription"), expressionType)
		if p.subscription.IsSQL {
			r.RecordErr(r.ReserveMemory(p.subscription.MemorySize()))
		}
	}
	p.commitOffset = -1
	if flags&pullCommits != 0 {
		p.commitOffset = r.IntFieldOr("commitOffset", -1)
	}
	switch {
	case r.Code == wire.LitePull || flags&pullIsLite != 0:
		p.consumerKind = position.MaySeek
	case flags&(pullHasSubscription|pullCommits) == pullHasSubscription:
		p.consumerKind = position.Plain
	default:
		p.consumerKind = position.Push
	}
	return p
}

// admitPull checks a new pull against the topic and group tables, records it in its cursor, and tries to read.
func (s *Service) admitPull(p *pull) (wire.Answer, error) {
	if !p.isPermittedByCache() {
		if p.mustNotBlock {
			return wire.Answer{}, errMustWait
		}
		if err := s.checkPullAllowed(s.pullContext(), p); err != nil {
			return wire.Answer{}, p.retryChecksAfterOutage(err)
		}
		p.stepStartedAt = time.Now()
	}
	st, err := p.memberState(p.longPollTime > 0)
	if err == nil && p.cursor == nil {
		p.cursor, err = p.conn.getOrCreateCursor(p.groupQueue)
	}
	if err != nil {
		return wire.Answer{}, err
	}
	p.cursor.attachQueueEnd()
	p.cursor.pendingPulls.Add(1)
	p.cursor.observePull(clientTraitsOf(p.request, st, p.consumerKind), p.nextOffset, p.commitOffset)
	p.passedChecks, p.lacksHeartbeat, p.pollDeadline = true, st.Member == nil, p.request.StartedAt.Add(p.longPollTime)
	if p.longPollTime > 0 {
		p.registerForWakeups()
	}
	return s.readOrPark(p)
}

// takeStep goes on with a pull that was parked, or has changed its goroutine. It reports as endStep does.
func (p *pull) takeStep() (mustWrite bool) { return p.endStep(p.conn.service.resumePull(p)) }

// endStep answers the pull or passes it on, and reports whether the caller must start the write. Nothing of the pull
// may be used afterwards.
func (p *pull) endStep(a wire.Answer, err error) (mustWrite bool) {
	p.handoffReason, _ = errors.AsType[pullHandoffError](err)
	if errors.Is(err, errParked) {
		p.releaseReadResources()
		p.conn.parkOrHandOff(p)
		return false
	}
	if p.passedChecks { // The end is recorded before the client can send its next pull.
		p.cursor.pendingPulls.Add(-1)
	}
	r := p.request
	if a = r.Conclude(a, err); err != nil || r.OneWay() {
		mustWrite = r.QueueAnswer(a)
	} else {
		mustWrite = p.queueAnswer(a)
	}
	p.releaseReadResources() // The queued answer counts in its place.
	transport.ReleaseBuffer(p.answerBuffer)
	p.stopWaiting()
	r.Finish()
	return mustWrite
}

// ShortenLongPolls makes a proxy that has left the routes hold pulls only briefly. A client sends its next pull by its
// newest route, so no pull waits here any more when the client has moved.
func (s *Service) ShortenLongPolls() {
	s.shortensLongPolls.Store(true)
	for _, c := range s.connections() {
		c.WakePulls()
	}
}

// readOrPark looks for messages. It returns errParked if there are none and the client has time left.
func (s *Service) readOrPark(p *pull) (wire.Answer, error) {
	if s.shortensLongPolls.Load() && p.longPollTime > briefHold {
		p.pollDeadline = p.request.StartedAt.Add(briefHold)
	}
	known, live := p.broker.queueEnds.bounds(p.cursor.queueEnd)
	if live {
		p.queueBounds = known
	}
	if err := p.stillAuthorized(); err != nil { // A change of rights wakes the pull.
		return wire.Answer{}, err
	}
	idle := live && p.longPollTime > 0 && known.max == p.nextOffset
	if !idle && !p.awaitQuota(p.pollDeadline) {
		if p.mustNotBlock {
			return wire.Answer{}, errMustWait
		}
		if time.Now().Before(p.pollDeadline) && !s.env.Transport.IsStopping() && !p.conn.IsClosed() {
			return wire.Answer{}, p.prepareParking(0)
		}
		return p.buildAnswer(p.cursor, wire.PullNotFound, nil), nil
	}
	c, body, err := s.readOnce(p, p.cursor, idle)
	if errors.Is(err, errLacksMemory) {
		return p.awaitMemory()
	}
	if c == wire.Success || errors.Is(err, errParked) {
		return p.buildAnswer(p.cursor, c, body), err
	}
	wait := time.Until(p.pollDeadline)
	// After an error clients pause for up to 3 s, although a slave may serve in a moment.
	if p.longPollTime > requests.Timeout && requests.IsOutage(err) {
		p.conn.LogFailure(p.request.Type.Name, err)
		wait = min(wait, outagePause)
	} else if waits := p.longPollTime > 0 && (c == wire.PullNotFound || errors.Is(err, errPullNotReady)); !waits {
		return p.buildAnswer(p.cursor, c, body), err
	}
	if err := p.interruptionError(); err != nil {
		return wire.Answer{}, err
	}
	if p.archiveRetryPause > 0 { // nothing wakes the pull when the archive has answered
		wait = min(wait, p.archiveRetryPause)
	}
	return wire.Answer{}, p.prepareParking(wait)
}

// resumePull goes on with a pull that was parked, or has changed its goroutine.
func (s *Service) resumePull(p *pull) (wire.Answer, error) {
	p.stepStartedAt = time.Now()
	if p.refusal != nil {
		return wire.Answer{}, p.refusal
	}
	if !p.passedChecks {
		return s.admitPull(p)
	}
	if p.wakeTimer == nil { // it has not waited for messages yet
		return s.readOrPark(p)
	}
	if err := p.interruptionError(); err != nil {
		return wire.Answer{}, err
	}
	if !p.stepStartedAt.Before(p.pollDeadline) && p.prefetched == nil && p.neededBytes == 0 {
		return p.buildAnswer(p.cursor, wire.PullNotFound, nil), nil
	}
	if err := s.recheckReadPermission(p); err != nil {
		return wire.Answer{}, err
	}
	return s.readOrPark(p)
}

// interruptionError returns why a pull must not wait any longer, or nil.
func (p *pull) interruptionError() error {
	switch {
	case p.conn.IsClosed():
		return requests.ErrConnClosed
	case p.conn.Env.Transport.IsStopping():
		// An error makes the client pause, so that its next pull is not lost with the connection.
		return transport.ErrStopping
	}
	return nil
}

// quotaPollInterval is how long a pull waits for its quota before it looks at its right and its connection again.
const quotaPollInterval = 250 * time.Millisecond

// awaitQuota waits a moment for the account's quota, and bounds the next read by what is left of it.
func (p *pull) awaitQuota(until time.Time) bool {
	var timeout time.Duration
	if !p.mustNotBlock {
		timeout = min(time.Until(until), quotaPollInterval)
	}
	room, _ := p.request.Caller.AwaitReceive(context.Background(), timeout) // Only the end of a context fails it.
	if room > 0 {
		p.maxBytes = int32(min(int(p.maxBytes), room))
	}
	return room > 0
}

func (s *Service) checkPullAllowed(ctx context.Context, p *pull) error {
	ctx = p.request.WithClient(ctx)
	b, name := p.broker, p.group
	if name != wire.ToolsGroup {
		group, err := s.env.Core.EnsureClassicGroupAt(ctx, b.Broker, name, p.topic)
		if err != nil {
			return err
		}
		if err := p.checkGroupSettings(group); err != nil {
			return err
		}
	}
	topic, id := p.topic, p.id
	t, data, err := b.QueueData(ctx, topic, func(_ route.Topic, q route.QueueData) bool { return id < q.ReadQueues })
	isMissing := errors.Is(err, route.ErrNoTopic) || t.IsMissingAt(b.Broker)
	switch {
	case isMissing && topic == rocketmq.RetryPrefix+name && id == 0: // the name server shows it
		if b.LacksConfigLeader() {
			return nil // the pull waits at an empty queue
		}
		_, _, err = b.EnsureRetryTopic(ctx, name)
	case err == nil && id >= data.ReadQueues && b.RefusesReads(ctx):
		err = route.ErrBrokerPermission.With("broker", b.Name)
	case err == nil && id >= data.ReadQueues:
		err = wire.Refuse(wire.NoPermission, "the topic %s may not be read, or has no read queue %d", topic, id)
	}
	return err
}

// checkGroupSettings checks a pull against the settings of its group, which may be nil.
func (p *pull) checkGroupSettings(group *config.Group) error {
	if group != nil && group.ConsumeEnable != nil && !group.GetConsumeEnable() {
		return wire.Refuse(wire.NoPermission,
			"the group may not consume; `tandemctl group update %s --consume-enable=true`", p.group)
	}
	return checkForbiddenTopic(group, p)
}

// readOnce reads once, unless the queue is known to have nothing new.
func (s *Service) readOnce(p *pull, cursor *cursor, idle bool) (wire.Code, []byte, error) {
	st, err := p.memberState(false)
	if err != nil {
		return wire.SystemError, nil, err
	}
	if p.lacksHeartbeat { // A heartbeat or a roster may have woken the pull.
		p.lacksHeartbeat = st.Member == nil
		cursor.withPosition(func(at *position.Position) {
			at.ObserveClient(clientTraitsOf(p.request, st, p.consumerKind).Client)
		})
	}
	by, state, err := p.checkPosition(cursor)
	sub := p.effectiveFilter(st)
	switch {
	case err != nil:
		return wire.SystemError, nil, err
	case state == position.Moving:
		return wire.PullOffsetMoved, nil, nil
	case state == position.Rewinding: // clients go on at the offset in any answer, and keep what they hold
		return wire.PullRetry, nil, nil
	case sub == nil || st.BlockedByGRPC || state == position.Waiting:
		return wire.SystemError, nil, errPullNotReady
	case idle:
		cursor.markCaughtUp()
		p.broker.Consumer.ExpectRead(p.topic, p.id, sub.StorageTagFilter, p.nextOffset)
		return wire.PullNotFound, nil, nil
	}
	c, body, count, err := p.readAndEncode(sub, by)
	if errors.Is(err, errParked) {
		return c, nil, err
	}
	cursor.withPosition(func(at *position.Position) {
		// A client library abandons its pull at a seek or a reset, so a late answer to that pull does not move the consumer.
		// Only the application of a plain consumer gets every answer.
		if p.consumerKind == position.Plain || !at.IsOffsetJump(max(p.askedOffset, 0)) {
			at.ObservePullAnswer(p.nextOffset)
		}
		if errors.Is(err, coordinator.ErrOtherLog) {
			at.Invalidate()
		}
	})
	if count == 0 {
		return c, nil, err
	}
	s.env.Core.Delivered.Add(int64(count))
	p.request.Caller.Received(len(body))
	p.request.Counter.Received(count, len(body))
	return c, body, err
}

// checkPosition has the coordinator check the pull's position if that is due. It returns that coordinator, and the
// position's state. If the client is to get an offset correction, it sets p.nextOffset to the corrected offset.
func (p *pull) checkPosition(cursor *cursor) (by *coordinator.Serving, state position.State, _ error) {
	if p.group == wire.ToolsGroup {
		return p.broker.LastCoordinator(), position.Accepted, nil
	}
	for {
		cursor.mu.Lock()
		by, state = cursor.checkedBy, cursor.position.State()
		due := cursor.position.NeedsCheck()
		switch state {
		case position.Moving, position.Rewinding:
			p.nextOffset = cursor.position.DeliverCorrection(time.Now())
		case position.Accepted: // It passes a deleted topic's messages as it does filtered ones.
			p.nextOffset = max(p.nextOffset, cursor.firstOffset)
		default:
		}
		cursor.mu.Unlock()
		if !due {
			return by, state, nil
		}
		if p.mustNotBlock {
			return nil, state, errMustWait
		}
		ctx, cancel := requests.NewContext()
		err := cursor.checkPosition(ctx)
		cancel()
		if err != nil {
			return nil, state, err
		}
	}
}

// pullContext returns a shared context for a step of a pull, which is too short to pay for a timer of its own.
func (s *Service) pullContext() context.Context {
	return s.sharedPullContexts.WithTimeout(time.Now(), requests.Timeout)
}
