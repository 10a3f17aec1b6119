package classic

import (
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file decides who carries out the steps of a send. The connection's reader checks all sends of one read, and
// starts them together. Whoever learns that they are confirmed answers them together. Only a send that has to wait for
// something else, or that has failed, gets a goroutine. Even such a send is appended together with others.

// maxInlineBody bounds the body of a send that the reader itself checks. A larger one would hold up other requests.
const maxInlineBody = 128 << 10

// sendGroup holds the sends that a reader has checked and not started yet. Only that reader uses it.
type sendGroup struct {
	broker *Broker
	tries  []*node.Try
	topic  route.Topic // is the topic of the last send, so that a group looks it up once.
	// mustWrite says that the reader has queued refusals, and must start write.
	mustWrite bool
}

// beginSend begins the work on a send, and does not wait.
func (c *conn) beginSend(k *RequestType, r *Request, cost int) {
	if r.send == nil { // Its header is unusually large.
		r.send = newPendingSend()
	}
	x := r.send
	x.Request, x.cost, r.kind, r.began = r, cost, k, time.Now()
	if errors.Is(r.refused, grpcx.ErrOverloaded) {
		c.sendGroup.mustWrite = x.refuseOverloaded() || c.sendGroup.mustWrite
		return
	}
	r.takeOrderingTicket()
	if len(r.Body) > maxInlineBody {
		c.s.workers.run(func() { x.runSteps(x.check, x.findDestination, x.prepare, x.store) })
		return
	}
	err := x.check()
	if err == nil && !c.tryFindDestination(x) {
		c.s.workers.run(func() { x.runSteps(x.findDestination, x.prepare, x.store) })
		return
	}
	if err == nil {
		err = x.prepare()
	}
	switch {
	case err != nil:
		if x.finish(err) {
			go c.writeSoon(true)
		}
	case x.broker.PreparePut(x.ctx, x.queueID, &x.batch, &x.try):
		x.try.CallerData = x
		x.broker.sends.count.Add(1)
		c.sendGroup.tries = append(c.sendGroup.tries, &x.try)
	default:
		c.s.workers.run(func() { x.runSteps(x.store) })
	}
}

// tryFindDestination is the non-blocking findDestination. It returns false if that or prepare would wait or refuse.
func (c *conn) tryFindDestination(x *pendingSend) bool {
	g, name := &c.sendGroup, x.messages[0].Topic
	if rights.IsCopy(name) || isRetry(name) || x.Caller.HasQuota() || x.broker.Down() {
		return false
	}
	c.switchSendGroup(x.broker)
	if g.topic.Name != name {
		var cached bool
		if g.topic, cached = c.s.core.CachedTopicAt(x.broker.Broker, name); !cached {
			return false
		}
	}
	data, there := g.topic.QueuesAt(x.broker.Broker)
	if !there || x.queueID < 0 || x.queueID >= g.topic.AcceptingQueues(data) || needsTypeLookup(g.topic, x.messages) {
		return false
	}
	x.topic = g.topic
	if c.s.core.NeedsLiteLookup(x.topic) && !x.tryRouteToHome() {
		return false
	}
	c.switchSendGroup(x.broker)
	return true
}

// switchSendGroup starts the sends that the reader has checked, unless they are for this broker group too.
func (c *conn) switchSendGroup(b *Broker) {
	if c.sendGroup.broker != b {
		c.startSends()
		c.sendGroup.broker = b
	}
}

// startSends starts the sends that the reader has checked. The reader calls it before it waits for anything.
func (c *conn) startSends() {
	g := &c.sendGroup
	if len(g.tries) > 0 {
		g.broker.DataPath.Start(c.id, c, g.tries)
		g.tries = slices.Delete(g.tries, 0, len(g.tries))
	}
	if g.mustWrite {
		c.flush()
	}
	g.topic, g.mustWrite = route.Topic{}, false
}

// Tried implements node.Sender.
func (c *conn) Tried(tries []*node.Try) {
	mustWrite := false
	for _, try := range tries {
		x := try.CallerData.(*pendingSend) //nolint:errcheck // beginSend has set it.
		if !try.Confirmed() {
			c.s.workers.run(func() { x.runSteps(x.store) })
			continue
		}
		mustWrite = x.finish(x.store()) || mustWrite
		x.recycle()
	}
	if mustWrite {
		c.flush()
	}
}

// runSteps takes the remaining steps of a send in a goroutine that may wait, and answers it.
func (x *pendingSend) runSteps(steps ...func() error) {
	var err error
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i]()
	}
	if c := x.conn; x.finish(err) {
		c.yieldForAnswers()
		c.write()
	}
}

// check is the first step of a send. It checks the right, and reads the request by readSend.
func (x *pendingSend) check() error {
	s := x.conn.s
	x.ctx = x.startSpan(s.sendContext(x.Request))
	_, err := s.dispatch(x.ctx, x.kind, x.Request)
	return err
}

// finish measures and answers a send, and reports whether the caller must start write.
func (x *pendingSend) finish(err error) (mustWrite bool) {
	c, r := x.conn, x.Request
	var a Answer
	if err == nil && !r.OneWay() {
		a, err = statusOf(x.worstResult())
	}
	if (err != nil || a.Code != success) && !r.OneWay() {
		c.s.sendDeadlines.recordFailure(r, r.firstTry)
	}
	x.endSpan(a, err)
	a = c.s.recordOutcome(r.kind, r, a, err)
	defer c.finishRequest(x.cost, r)
	defer r.release()
	r.ticket.End()
	x.homeTicket.End()
	if err != nil || r.OneWay() {
		return c.answer(r, a)
	}
	return x.answerStored(a)
}
