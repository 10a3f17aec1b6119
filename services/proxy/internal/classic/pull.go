package classic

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
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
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
	// minPullBytes is the size to which a pull's answer is reduced while memory is short.
	minPullBytes = 256 << 10
	// toolsGroup is the consumer group with which mqadmin reads. The table of groups does not have it.
	toolsGroup = "TOOLS_CONSUMER"
	// queueDropDelay is how long the Java client 4 takes to drop a queue after PULL_OFFSET_MOVED.
	queueDropDelay = 11 * time.Second
	// outagePause is how long a held pull waits before it retries a broker group that has not answered.
	outagePause = 250 * time.Millisecond
	// A held pull whose messages wait for the archive asks again after pauses that grow between these two.
	shortestArchivePause, longestArchivePause = 10 * time.Millisecond, 500 * time.Millisecond
	// archiveWait is how long the storage waits for the archive for a pull that is not held.
	archiveWait = 500 * time.Millisecond
)

var errPullNotReady = fmt.Errorf(
	"the group is consumed by gRPC clients, its filter is not known yet, or its position cannot be judged yet: %w",
	errNotLogged)

// pull is one request for messages. It runs on the goroutine that reads or wakes it. A step that would block there
// returns errMustWait, and a worker then repeats the step.
type pull struct {
	groupQueue
	request                 *Request
	conn                    *conn
	askedOffset, nextOffset int64 // the client's offset, and the first that has not been looked at
	maxMessages, maxBytes   int32
	longPollTime            time.Duration
	subscription            *subscription // nil: the heartbeat's subscription counts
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
	parkState
	readState
}

func isPull(code int32) bool { return code == pullMessage || code == litePull }

// startPull carries a pull out on the connection's reader, as far as that needs no wait.
func (c *conn) startPull(k *RequestType, r *Request, cost int) {
	if len(c.stagedSends.firstPutTries) > 0 { // Earlier sends must not wait while the pull copies records.
		c.startStagedSends()
	}
	for i, f := range r.List {
		if f.Name == "AccessKey" { // A parked pull keeps this field, which must not keep the whole header alive.
			r.List[i].Value = strings.Clone(f.Value)
		}
	}
	// The answers to pulls that have arrived together share a write, which also saves the client its reads.
	c.stagedSends.hasQueuedAnswers = c.serveRequest(k, r, cost) || c.stagedSends.hasQueuedAnswers
	if c.stagedSends.hasQueuedAnswers && c.hasFullWrite() {
		c.startStagedSends()
	}
}

func (r *Request) parsePull() *pull {
	p := &pull{request: r, conn: r.conn, groupQueue: r.parseGroupQueue()}
	flags := r.Int32Field("sysFlag")
	p.askedOffset, p.subVersion = r.IntField("queueOffset", -1, math.MaxInt64), r.IntFieldOr("subVersion", 0)
	p.nextOffset = max(p.askedOffset, 0)
	p.maxMessages = min(int32(r.IntField("maxMsgNums", 1, math.MaxInt32)), r.conn.server.opts.MaxPullMessages)
	p.maxBytes = r.conn.server.opts.MaxPullBytes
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
		p.subscription = subscriptionOfPull(r.Field("subscription"), expressionType)
		if p.subscription.isSQL {
			r.RecordErr(r.ReserveMemory(p.subscription.memorySize()))
		}
	}
	p.commitOffset = -1
	if flags&pullCommits != 0 {
		p.commitOffset = r.IntFieldOr("commitOffset", -1)
	}
	switch {
	case r.Code == litePull || flags&pullIsLite != 0:
		p.consumerKind = position.MaySeek
	case flags&(pullHasSubscription|pullCommits) == pullHasSubscription:
		p.consumerKind = position.Plain
	default:
		p.consumerKind = position.Push
	}
	return p
}

// handlePull answers with messages, and waits for them if the client lets it. Clients ask again at once after any
// answer but an error.
func (s *Server) handlePull(_ context.Context, r *Request) (Answer, error) {
	p := r.parsePull()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	// The names outlive the header, whose strings share their memory.
	if p.cursor = r.conn.findCursor(p.groupQueue); p.cursor != nil {
		p.groupQueue = p.cursor.groupQueue
	} else {
		p.group, p.topic = strings.Clone(p.group), strings.Clone(p.topic)
	}
	r.pull, r.Fields, r.List, r.Remark, r.Body = p, nil, nil, "", nil
	p.mustNotBlock, p.stepStartedAt = true, r.startedAt
	return p.cleanUpAfterStep(s.admitPull(p))
}

// admitPull checks a new pull against the topic and group tables, records it in its cursor, and tries to read.
func (s *Server) admitPull(p *pull) (Answer, error) {
	if !p.isPermittedByCache() {
		if p.mustNotBlock {
			return Answer{}, errMustWait
		}
		if err := s.checkPullAllowed(s.pullContext(), p); err != nil {
			return Answer{}, p.retryChecksAfterOutage(err)
		}
		p.stepStartedAt = time.Now()
	}
	st, err := p.memberState(p.longPollTime > 0)
	if err == nil && p.cursor == nil {
		p.cursor, err = p.conn.getOrCreateCursor(p.groupQueue)
	}
	if err != nil {
		return Answer{}, err
	}
	p.cursor.attachQueueEnd()
	p.cursor.pendingPulls.Add(1)
	p.cursor.observePull(p.request.clientTraits(st, p.consumerKind), p.nextOffset, p.commitOffset)
	p.passedChecks, p.lacksHeartbeat, p.pollDeadline = true, st.member == nil, p.request.startedAt.Add(p.longPollTime)
	if p.longPollTime > 0 {
		p.registerForWakeups()
	}
	return s.readOrPark(p)
}

// cleanUpAfterStep records the pull's end before the client can send the next one.
func (p *pull) cleanUpAfterStep(a Answer, err error) (Answer, error) {
	p.handoffReason, _ = errors.AsType[pullHandoffError](err)
	if p.handoffReason != errSharesRead && p.handoffReason != errMustUnpack {
		p.releaseReadResources()
	}
	if p.passedChecks && !errors.Is(err, errParked) {
		p.cursor.pendingPulls.Add(-1)
	}
	return a, err
}

// ShortenLongPolls makes a proxy that has left the routes hold pulls only briefly. A client sends its next pull by its
// newest route, so no pull waits here any more when the client has moved.
func (s *Server) ShortenLongPolls() {
	s.shortensLongPolls.Store(true)
	for _, c := range s.connections() {
		c.wakePulls()
	}
}

// readOrPark looks for messages. It returns errParked if there are none and the client has time left.
func (s *Server) readOrPark(p *pull) (Answer, error) {
	if s.shortensLongPolls.Load() && p.longPollTime > briefHold {
		p.pollDeadline = p.request.startedAt.Add(briefHold)
	}
	known, live := p.broker.queueEnds.bounds(p.cursor.queueEnd)
	if live {
		p.queueBounds = known
	}
	if err := p.request.stillAuthorized(); err != nil { // A change of rights wakes the pull.
		return Answer{}, err
	}
	idle := live && p.longPollTime > 0 && known.max == p.nextOffset
	if !idle && !p.awaitQuota(p.pollDeadline) {
		if p.mustNotBlock {
			return Answer{}, errMustWait
		}
		if time.Now().Before(p.pollDeadline) && !syncx.IsClosed(s.stopping) && !syncx.IsClosed(p.conn.closed) {
			return Answer{}, p.prepareParking(0)
		}
		return p.buildAnswer(p.cursor, pullNotFound, nil), nil
	}
	c, body, err := s.readOnce(p, p.cursor, idle)
	if c == success || errors.Is(err, errParked) {
		return p.buildAnswer(p.cursor, c, body), err
	}
	wait := time.Until(p.pollDeadline)
	// After an error clients pause for up to 3 s, although a slave may serve in a moment.
	if p.longPollTime > requestTimeout && isOutage(err) {
		s.logFailure(p.request.requestType.Name, p.conn, err)
		wait = min(wait, outagePause)
	} else if waits := p.longPollTime > 0 && (c == pullNotFound || errors.Is(err, errPullNotReady)); !waits {
		return p.buildAnswer(p.cursor, c, body), err
	}
	if err := p.interruptionError(); err != nil {
		return Answer{}, err
	}
	if p.archiveRetryPause > 0 { // nothing wakes the pull when the archive has answered
		wait = min(wait, p.archiveRetryPause)
	}
	return Answer{}, p.prepareParking(wait)
}

// resumePull goes on with a pull that was parked, or has changed its goroutine.
func (s *Server) resumePull(p *pull) (Answer, error) {
	p.stepStartedAt = time.Now()
	if p.refusal != nil {
		return Answer{}, p.refusal
	}
	if !p.passedChecks {
		return s.admitPull(p)
	}
	if p.wakeTimer == nil { // it has not waited for messages yet
		return s.readOrPark(p)
	}
	if err := p.interruptionError(); err != nil {
		return Answer{}, err
	}
	if !p.stepStartedAt.Before(p.pollDeadline) && p.prefetched == nil {
		return p.buildAnswer(p.cursor, pullNotFound, nil), nil
	}
	if err := s.recheckReadPermission(p); err != nil {
		return Answer{}, err
	}
	return s.readOrPark(p)
}

// interruptionError returns why a pull must not wait any longer, or nil.
func (p *pull) interruptionError() error {
	switch {
	case syncx.IsClosed(p.conn.closed):
		return errConnClosed
	case syncx.IsClosed(p.conn.server.stopping):
		return errStopping // an error makes the client pause, so that its next pull is not lost with the connection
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

func (s *Server) checkPullAllowed(ctx context.Context, p *pull) error {
	b, name := p.broker, p.group
	if name != toolsGroup {
		group, err := s.core.EnsureClassicGroupAt(ctx, b.Broker, name)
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
	case isMissing && topic == rocketmq.RetryPrefix+name && id == 0: // see topicForRoute
		if b.LacksConfigLeader() {
			return nil // the pull waits at an empty queue
		}
		_, _, err = s.ensureRetryTopic(ctx, b, name)
	case err == nil && id >= data.ReadQueues && b.RefusesReads(ctx):
		err = route.ErrBrokerPermission.With("broker", b.Name)
	case err == nil && id >= data.ReadQueues:
		err = Refuse(NoPermission, "the topic %s may not be read, or has no read queue %d", topic, id)
	}
	return err
}

// checkGroupSettings checks a pull against the settings of its group, which may be nil.
func (p *pull) checkGroupSettings(group *config.Group) error {
	if group != nil && group.ConsumeEnable != nil && !group.GetConsumeEnable() {
		return Refuse(NoPermission,
			"the group may not consume; `tandemctl group update %s --consume-enable=true`", p.group)
	}
	return checkForbiddenTopic(group, p)
}

// readOnce reads once, unless the queue is known to have nothing new.
func (s *Server) readOnce(p *pull, cursor *cursor, idle bool) (Code, []byte, error) {
	st, err := p.memberState(false)
	if err != nil {
		return SystemError, nil, err
	}
	if p.lacksHeartbeat { // A heartbeat or a roster may have woken the pull.
		p.lacksHeartbeat = st.member == nil
		cursor.withPosition(func(at *position.Position) {
			at.ObserveClient(p.request.clientTraits(st, p.consumerKind).Client)
		})
	}
	by, state, err := p.checkPosition(cursor)
	sub := p.effectiveFilter(st)
	switch {
	case err != nil:
		return SystemError, nil, err
	case state == position.Moving:
		return pullOffsetMoved, nil, nil
	case state == position.Rewinding: // clients go on at the offset in any answer, and keep what they hold
		return pullRetry, nil, nil
	case sub == nil || st.blockedByGRPC || state == position.Waiting:
		return SystemError, nil, errPullNotReady
	case idle:
		cursor.markCaughtUp()
		p.broker.DataPath.ExpectRead(p.topic, p.id, sub.storageTagFilter, p.nextOffset)
		return pullNotFound, nil, nil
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
	s.core.Delivered.Add(int64(count))
	p.request.Caller.Received(len(body))
	return c, body, err
}

// checkPosition has the coordinator check the pull's position if that is due. It returns that coordinator, and the
// position's state. If the client is to get an offset correction, it sets p.nextOffset to the corrected offset.
func (p *pull) checkPosition(cursor *cursor) (by *coordinator.Serving, state position.State, _ error) {
	if p.group == toolsGroup {
		return p.broker.lastCoordinator.Load(), position.Accepted, nil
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
		ctx, cancel := requestContext()
		err := cursor.checkPosition(ctx)
		cancel()
		if err != nil {
			return nil, state, err
		}
	}
}

// effectiveFilter returns the subscription of a pull, or nil while it must wait for the client's heartbeat.
func (p *pull) effectiveFilter(st memberState) *subscription {
	if p.subscription != nil {
		return p.subscription
	}
	// The pulls of the Go client always say TAG, and have no version.
	isSQL, mayHaveChanged := p.wantsSQL, p.request.fromGoClient() && !st.hasRecentHeartbeat
	own := st.subscription
	if own == nil && st.member != nil {
		own = st.member.subscriptions[p.topic]
	}
	if own != nil && own.isSQL && mayHaveChanged && p.conn.server.groups.mayHaveStaleFilters(st) {
		own = nil
	}
	switch {
	case own != nil && own.version >= p.subVersion && (own.isSQL || !mayHaveChanged):
		return own
	case !isSQL && (own != nil || !p.request.fromGoClient()):
		return matchAll
	case own != nil && st.hasRecentHeartbeat: // the heartbeat with a new expression is on its way
		return nil
	}
	shared := p.conn.server.groups.commonFilter(p, isSQL)
	if shared == nil && !isSQL && st.hasRecentHeartbeat {
		return matchAll
	}
	return shared
}

func (p *pull) buildAnswer(cursor *cursor, c Code, body []byte) Answer {
	if c == pullOffsetMoved && cursor.rebalanceDue.CompareAndSwap(false, true) {
		time.AfterFunc(queueDropDelay, func() {
			cursor.rebalanceDue.Store(false)
			cursor.conn.notifyRebalance(cursor.group)
		})
	}
	return Answer{Code: c, Body: body, isPull: true}
}

// pullAnswers has the header for each result code of a pull that has not failed.
var pullAnswers = map[Code]*frame.Template{
	// The Rust client rocketmq-client-v4 ignores the messages of an answer that lacks RocketMQ's remark.
	success: pullAnswerTemplate(success, "FOUND"), pullNotFound: pullAnswerTemplate(pullNotFound, ""),
	pullRetry: pullAnswerTemplate(pullRetry, ""), pullOffsetMoved: pullAnswerTemplate(pullOffsetMoved, ""),
}

func pullAnswerTemplate(c Code, remark string) *frame.Template {
	return frame.NewTemplate(frame.Command{
		Code: int32(c), Remark: remark, Flag: frame.FlagResponse, Language: frame.Java, Version: remoting.Version,
		List: []frame.Field{{Name: "suggestWhichBrokerId", Value: "0"}},
	}, "maxOffset", "minOffset", "nextBeginOffset")
}

func (p *pull) appendAnswerHeader(to []byte, a Answer) []byte {
	return pullAnswers[a.Code].Append(to, p.request.Encoding, p.request.Opaque, len(a.Body),
		frame.Number(max(p.queueBounds.max, p.nextOffset)), frame.Number(p.queueBounds.min), frame.Number(p.nextOffset))
}
