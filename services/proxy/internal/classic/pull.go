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
	// maxHold is below the 30 s for which clients wait.
	maxHold = 25 * time.Second
	// briefHold replaces maxHold after ShortenPulls.
	briefHold = time.Second
	// leastPullRoom is what a pull that may have more bytes is cut down to while memory is short.
	leastPullRoom = 256 << 10
	// toolsGroup is the group of mqadmin's reads. It is in no table.
	toolsGroup = "TOOLS_CONSUMER"
	// movedTime is after what the Java client 4 has dropped a queue whose offset has moved, and can take it up again.
	movedTime = 11 * time.Second
	// outagePause is how long a held pull waits before it asks a broker group again that has not answered.
	outagePause = 250 * time.Millisecond
	// A held pull whose messages wait for the archive asks again after pauses that grow between these two.
	shortestArchivePause, longestArchivePause = 10 * time.Millisecond, 500 * time.Millisecond
	// archiveWait is how long the storage waits for the archive for a pull that is not held.
	archiveWait = 500 * time.Millisecond
)

var errNotYet = fmt.Errorf(
	"the group is consumed by gRPC clients, its filter is not known yet, or its position cannot be judged yet: %w",
	errQuiet)

// pull is one request for messages. Whoever reads or wakes it carries it out. A step that would hold that goroutine up
// returns errMustWait, and a worker then repeats the step.
type pull struct {
	groupQueue
	r            *Request
	conn         *conn
	asked, next  int64 // the client's offset, and the first that has not been looked at
	most, bytes  int32
	hold         time.Duration
	subscription *subscription // nil: the heartbeat's subscription counts
	version      int64
	bounds       bounds
	kind         position.Kind // as far as the request shows it
	commit       int64         // the offset that it commits, or -1
	wantsSQL     bool          // its type of expression is not TAG
	admitted     bool          // the tables have allowed it, and its cursor counts it
	unnamed      bool          // its cursor has not seen a heartbeat of the client yet
	borrowed     bool          // it runs on a goroutine that must not wait
	now          time.Time     // when it last began to run
	archivePause time.Duration // until the next look; 0 unless the last read has waited for the archive
	parking
	reading
}

func isPull(code int32) bool { return code == pullMessage || code == litePull }

// startPull carries a pull out on the connection's reader, as far as that needs no wait.
func (c *conn) startPull(k *RequestType, r *Request, cost int) {
	c.startSends() // the sends before it do not wait for its copies
	for i, f := range r.List {
		if f.Name == "AccessKey" { // the caller of a parked pull keeps it, and must not keep the whole header
			r.List[i].Value = strings.Clone(f.Value)
		}
	}
	if c.work(k, r, cost) {
		c.flush()
	}
}

func (r *Request) parsePull() *pull {
	p := &pull{r: r, conn: r.conn, groupQueue: groupQueue{r.Broker(), r.Group("consumerGroup"), r.queue()}}
	flags := r.Int32("sysFlag")
	p.asked, p.version = r.Number("queueOffset", -1, math.MaxInt64), r.NumberOr("subVersion", 0)
	p.next, p.most = max(p.asked, 0), min(int32(r.Number("maxMsgNums", 1, math.MaxInt32)), r.conn.s.o.MaxPulled)
	p.bytes = r.conn.s.o.MaxPulledBytes
	if asked := r.NumberOr("maxMsgBytes", 0); asked > 0 {
		p.bytes = int32(min(asked, int64(p.bytes)))
	}
	if flags&pullMayWait != 0 {
		p.hold = time.Duration(min(max(r.NumberOr("suspendTimeoutMillis", 0), 0), maxHold.Milliseconds())) * time.Millisecond
	}
	expressionType := r.Field("expressionType")
	p.wantsSQL = expressionType != "" && expressionType != "TAG"
	if flags&pullHasSubscription != 0 {
		p.subscription = subscriptionOfPull(r.Field("subscription"), expressionType)
		if p.subscription.sql {
			r.Fail(r.Reserve(p.subscription.size()))
		}
	}
	p.commit = -1
	if flags&pullCommits != 0 {
		p.commit = r.NumberOr("commitOffset", -1)
	}
	switch {
	case r.Code == litePull || flags&pullIsLite != 0:
		p.kind = position.MaySeek
	case flags&(pullHasSubscription|pullCommits) == pullHasSubscription:
		p.kind = position.Plain
	default:
		p.kind = position.Push
	}
	return p
}

// pull answers with messages, and waits for them if the client lets it. Clients ask again at once after any answer
// but an error.
func (s *Server) pull(_ context.Context, r *Request) (Answer, error) {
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
	p.borrowed, p.now = true, r.began
	return p.ended(s.admitPull(p))
}

// admitPull checks a new pull against the tables, notes it in its cursor, and takes the first look.
func (s *Server) admitPull(p *pull) (Answer, error) {
	if !p.isPermitted() {
		if p.borrowed {
			return Answer{}, errMustWait
		}
		if err := s.mayPull(s.boundedPull(), p); err != nil {
			return Answer{}, err
		}
		p.now = time.Now()
	}
	st, err := p.standing(p.hold > 0)
	if err == nil && p.cursor == nil {
		p.cursor, err = p.conn.cursor(p.groupQueue)
	}
	if err != nil {
		return Answer{}, err
	}
	p.cursor.findEnd()
	p.cursor.pulls.Add(1)
	p.cursor.notePull(p.r.sender(st, p.kind), p.next, p.commit)
	p.admitted, p.unnamed, p.until = true, st.member == nil, p.now.Add(p.hold)
	if p.hold > 0 {
		p.listen()
	}
	return s.hold(p)
}

// ended passes the result of a look on, and notes the end of the pull before its client can send the next one.
func (p *pull) ended(a Answer, err error) (Answer, error) {
	p.goesOn, _ = errors.AsType[continuationError](err)
	if p.goesOn != errJoins && p.goesOn != errMustUnpack {
		p.endRead()
	}
	if p.admitted && !errors.Is(err, errParked) {
		p.cursor.pulls.Add(-1)
	}
	return a, err
}

// ShortenPulls makes a proxy that has left the routes hold pulls only briefly. A client sends its next pull by its
// newest route, so no pull waits here any more when the client has moved.
func (s *Server) ShortenPulls() {
	s.holdsBriefly.Store(true)
	for _, c := range s.connections() {
		c.wake()
	}
}

// hold looks for messages. It returns errParked if there are none and the client has time left.
func (s *Server) hold(p *pull) (Answer, error) {
	if s.holdsBriefly.Load() && p.hold > briefHold {
		p.until = p.r.began.Add(briefHold)
	}
	known, live := p.broker.ends.bounds(p.cursor.end)
	if live {
		p.bounds = known
	}
	if err := p.r.stillAuthorized(); err != nil { // a change of rights wakes it
		return Answer{}, err
	}
	idle := live && p.hold > 0 && known.max == p.next
	if !idle && !p.withinQuota(p.until) {
		if p.borrowed {
			return Answer{}, errMustWait
		}
		if time.Now().Before(p.until) && !syncx.IsClosed(s.stopping) && !syncx.IsClosed(p.conn.closed) {
			return Answer{}, p.pause(0)
		}
		return p.answer(p.cursor, pullNotFound, nil), nil
	}
	c, body, err := s.look(p, p.cursor, idle)
	if c == success || errors.Is(err, errParked) {
		return p.answer(p.cursor, c, body), err
	}
	wait := time.Until(p.until)
	// After an error clients pause for up to 3 s, although a slave may serve in a moment.
	if p.hold > requestTime && outage(err) {
		s.logFailure(p.r.kind.Name, p.conn, err)
		wait = min(wait, outagePause)
	} else if waits := p.hold > 0 && (c == pullNotFound || errors.Is(err, errNotYet)); !waits {
		return p.answer(p.cursor, c, body), err
	}
	if err := p.interruption(); err != nil {
		return Answer{}, err
	}
	if p.archivePause > 0 { // nothing pokes the pull when the archive has answered
		wait = min(wait, p.archivePause)
	}
	return Answer{}, p.pause(wait)
}

// holdOn goes on with a pull that was parked, or has changed its goroutine.
func (s *Server) holdOn(p *pull) (Answer, error) {
	p.now = time.Now()
	if !p.admitted {
		return s.admitPull(p)
	}
	if p.timer == nil { // it has not waited for messages yet
		return s.hold(p)
	}
	if err := p.interruption(); err != nil {
		return Answer{}, err
	}
	if !p.now.Before(p.until) && p.fetched == nil {
		return p.answer(p.cursor, pullNotFound, nil), nil
	}
	if err := s.forbiddenSince(p); err != nil {
		return Answer{}, err
	}
	return s.hold(p)
}

// interruption returns why a pull must not wait any longer, or nil.
func (p *pull) interruption() error {
	switch {
	case syncx.IsClosed(p.conn.closed):
		return errGone
	case syncx.IsClosed(p.conn.s.stopping):
		return errStopping // an error makes the client pause, so that its next pull is not lost with the connection
	}
	return nil
}

// quotaStep is how long a pull waits for its quota before it looks at its right and its connection again.
const quotaStep = 250 * time.Millisecond

// withinQuota waits a moment for the account's quota, and bounds the next read by what is left of it.
func (p *pull) withinQuota(until time.Time) bool {
	var patience time.Duration
	if !p.borrowed {
		patience = min(time.Until(until), quotaStep)
	}
	room, _ := p.r.Caller.AwaitReceive(context.Background(), patience) // only a context fails it
	if room > 0 {
		p.bytes = int32(min(int(p.bytes), room))
	}
	return room > 0
}

// mayPull checks a pull against the tables.
func (s *Server) mayPull(ctx context.Context, p *pull) error {
	b, name := p.broker, p.group
	if name != toolsGroup {
		group, err := s.core.GroupAt(ctx, b.Broker, name)
		if err != nil {
			return err
		}
		if err := p.checkGroup(group); err != nil {
			return err
		}
	}
	topic, id := p.topic, p.id
	_, share, err := b.QueueData(ctx, topic, func(_ route.Topic, share route.Share) bool { return id < share.Readable })
	switch {
	case errors.Is(err, route.ErrNoTopic) && topic == rocketmq.RetryPrefix+name && id == 0: // see routed
		if b.Leaderless() {
			return nil // the pull waits at an empty queue
		}
		_, _, err = s.retryTopic(ctx, b, name)
	case err == nil && id >= share.Readable && b.RefusesReads(ctx):
		err = route.ErrClosed.With("broker", b.Name)
	case err == nil && id >= share.Readable:
		err = Refuse(NoPermission, "the topic %s may not be read, or has no read queue %d", topic, id)
	}
	return err
}

// checkGroup checks a pull against the settings of its group, which may be nil.
func (p *pull) checkGroup(group *config.Group) error {
	if group != nil && group.ConsumeEnable != nil && !group.GetConsumeEnable() {
		return Refuse(NoPermission,
			"the group may not consume; `tandemctl group update %s --consume-enable=true`", p.group)
	}
	return checkForbidden(group, p)
}

// look reads once, unless the queue is known to have nothing new.
func (s *Server) look(p *pull, cursor *cursor, idle bool) (Code, []byte, error) {
	st, err := p.standing(false)
	if err != nil {
		return SystemError, nil, err
	}
	if p.unnamed { // A heartbeat or a roster may have woken the pull.
		p.unnamed = st.member == nil
		cursor.with(func(at *position.Position) { at.ObserveClient(p.r.sender(st, p.kind).Client) })
	}
	by, state, err := p.place(cursor)
	sub := p.filter(st)
	switch {
	case err != nil:
		return SystemError, nil, err
	case state == position.Moving:
		return pullOffsetMoved, nil, nil
	case state == position.Rewinding: // clients go on at the offset in any answer, and keep what they hold
		return pullRetry, nil, nil
	case sub == nil || st.excluded || state == position.Waiting:
		return SystemError, nil, errNotYet
	case idle:
		return pullNotFound, nil, nil
	}
	c, body, count, err := p.read(sub, by)
	if errors.Is(err, errParked) {
		return c, nil, err
	}
	cursor.with(func(at *position.Position) {
		// A lite pull consumer abandons its held pull at a seek, so the answer to that pull does not move it.
		if p.kind != position.MaySeek || !at.Jumps(max(p.asked, 0)) {
			at.ObserveRead(p.next)
		}
		if errors.Is(err, coordinator.ErrOtherLog) {
			at.Invalidate()
		}
	})
	if count == 0 {
		return c, nil, err
	}
	s.core.Delivered.Add(int64(count))
	p.r.Caller.Received(len(body))
	return c, body, err
}

// place has the position of a pull checked if that is due. It returns the coordinator that has checked it, and its
// state. For a client that has an order, it sets p.next to the order's offset.
func (p *pull) place(cursor *cursor) (by *coordinator.Serving, state position.State, _ error) {
	if p.group == toolsGroup {
		return p.broker.serving.Load(), position.Accepted, nil
	}
	for {
		cursor.mu.Lock()
		by, state = cursor.checkedBy, cursor.position.State()
		due := cursor.position.NeedsCheck()
		if state == position.Moving || state == position.Rewinding {
			p.next = cursor.position.DeliverCorrection(time.Now())
		}
		cursor.mu.Unlock()
		if !due {
			return by, state, nil
		}
		if p.borrowed {
			return nil, state, errMustWait
		}
		ctx, cancel := bounded()
		err := cursor.check(ctx)
		cancel()
		if err != nil {
			return nil, state, err
		}
	}
}

// filter returns the subscription of a pull, or nil while it must wait for the client's heartbeat.
func (p *pull) filter(st standing) *subscription {
	if p.subscription != nil {
		return p.subscription
	}
	// The pulls of the Go client always say TAG, and have no version.
	isSQL, mayHaveChanged := p.wantsSQL, p.r.fromGo() && !st.introduced
	own := st.subscribed
	if own == nil && st.member != nil {
		own = st.member.topics[p.topic]
	}
	if own != nil && own.sql && mayHaveChanged && p.conn.s.groups.isOutdated(st) {
		own = nil
	}
	switch {
	case own != nil && own.version >= p.version && (own.sql || !mayHaveChanged):
		return own
	case !isSQL && (own != nil || !p.r.fromGo()):
		return everything
	case own != nil && st.introduced: // the heartbeat with a new expression is on its way
		return nil
	}
	shared := p.conn.s.groups.sharedFilter(p, isSQL)
	if shared == nil && !isSQL && st.introduced {
		return everything
	}
	return shared
}

func (p *pull) answer(cursor *cursor, c Code, body []byte) Answer {
	if c == pullOffsetMoved && cursor.notifying.CompareAndSwap(false, true) {
		time.AfterFunc(movedTime, func() {
			cursor.notifying.Store(false)
			cursor.conn.notify(cursor.group)
		})
	}
	return Answer{Code: c, Body: body, pulled: true}
}

// pullAnswers has the header for each code of an answer that is no failure.
var pullAnswers = map[Code]*frame.Template{
	success: pullAnswer(success), pullNotFound: pullAnswer(pullNotFound),
	pullRetry: pullAnswer(pullRetry), pullOffsetMoved: pullAnswer(pullOffsetMoved),
}

func pullAnswer(c Code) *frame.Template {
	return frame.NewTemplate(frame.Command{
		Code: int32(c), Flag: frame.FlagResponse, Language: frame.Java, Version: remoting.Version,
		List: []frame.Field{{Name: "suggestWhichBrokerId", Value: "0"}},
	}, "maxOffset", "minOffset", "nextBeginOffset")
}

// appendHeader appends all of the pull's answer but the body.
func (p *pull) appendHeader(to []byte, a Answer) []byte {
	return pullAnswers[a.Code].Append(to, p.r.Encoding, p.r.Opaque, len(a.Body),
		frame.Number(max(p.bounds.max, p.next)), frame.Number(p.bounds.min), frame.Number(p.next))
}
