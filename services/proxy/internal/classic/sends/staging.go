package sends

import (
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file decides who carries out the steps of a send. The connection's reader checks all sends of one read, and
// starts them together. Whoever learns that they are confirmed answers them together. Only a send that has to wait for
// something else, or that has failed, gets a goroutine. Even such a send is appended together with others.

// maxInlineBody bounds the body of a send that the reader itself checks. A larger one would hold up other requests.
const maxInlineBody = transport.MaxPooledBody

// stagedSends holds the sends that a reader has checked and not started yet. Only that reader uses it.
type stagedSends struct {
	broker        *brokers.Broker
	firstPutTries []*produce.Try
	lastTopic     route.Topic // is the topic of the last send, so that a group looks it up once.
}

// KeepHeader gives the header that the parser has just read the memory of a send. Serve must follow.
func (c *Conn) KeepHeader(header *frame.Command, parser *frame.Parser) *frame.Command {
	x := newPendingSend()
	x.header = *header
	x.header.List = parser.ListIn(x.headerFieldsBuf[:0])
	c.nextSend = x
	return &x.header
}

// Serve reads the body of a send, and starts the work on it if begin admits the request. Only the reader calls it,
// and it returns an error only if the connection has failed.
func (c *Conn) Serve(f transport.Frame, k *requests.Type, begin func(*requests.Request) (bool, error)) error {
	x := c.nextSend
	if c.nextSend = nil; x == nil { // Its header is unusually large.
		x = newPendingSend()
	}
	x.sendRequest = &sendRequest{Request: requests.Request{Frame: f, Conn: c.Conn, Type: k}, conn: c}
	admitted, err := false, c.readBody(x.sendRequest)
	if err == nil {
		admitted, err = begin(&x.Request)
	}
	if !admitted {
		x.bodyTurn.End()
		return err
	}
	c.beginSend(x)
	return nil
}

// readBody reads the body of a send, or passes over it if the send is refused.
func (c *Conn) readBody(r *sendRequest) error {
	if r.Refusal == nil {
		r.Refusal = c.admitSend(r, r.BodySize())
	}
	wasAdmitted := r.Refusal == nil
	err := c.reader.ReadBody(&r.Frame, transport.BodyOptions{Pooled: true, Reserved: r.bodyTurn != nil})
	if wasAdmitted && r.Refusal != nil {
		c.Env.Core.Limits.Reach(overload.LimitSendMemory)
	}
	r.bodyTurn.BodyArrived()
	return err
}

// beginSend begins the work on a send, and does not wait.
func (c *Conn) beginSend(x *pendingSend) {
	r := x.sendRequest
	r.StartedAt = time.Now()
	if errors.Is(r.Refusal, grpcx.ErrOverloaded) {
		c.reader.WriteLater(x.refuseOverloaded())
		return
	}
	r.takeOrderingTicket()
	if len(r.Body) > maxInlineBody {
		c.Env.Transport.RunOnWorker(func() {
			x.runSteps(x.authorizeAndParse, x.findDestination, x.prepareBatch, x.store)
		})
		return
	}
	err := x.authorizeAndParse()
	if err == nil && !c.tryFindDestination(x) {
		c.Env.Transport.RunOnWorker(func() { x.runSteps(x.findDestination, x.prepareBatch, x.store) })
		return
	}
	if err == nil {
		err = x.prepareBatch()
	}
	switch {
	case err != nil:
		if x.finish(err) {
			c.WriteInBackground(true)
		}
	case x.broker.Appender.PrepareFirstTry(x.ctx, &x.batch.Put, &x.firstPutTry):
		x.firstPutTry.CallerData = x
		c.stagedSends.firstPutTries = append(c.stagedSends.firstPutTries, &x.firstPutTry)
	default:
		c.Env.Transport.RunOnWorker(func() { x.runSteps(x.store) })
	}
}

// tryFindDestination is the non-blocking findDestination. It fails if that or prepareBatch would wait or refuse.
func (c *Conn) tryFindDestination(x *pendingSend) bool {
	g, name := &c.stagedSends, x.messages[0].Topic
	if rights.IsCopy(name) || wire.IsRetryTopic(name) || x.Caller.HasQuota() || x.broker.Down() {
		return false
	}
	c.switchStagingBroker(x.broker)
	if g.lastTopic.Name != name {
		var cached bool
		if g.lastTopic, cached = c.Env.Core.CachedTopicAt(x.broker.Broker, name); !cached {
			return false
		}
	}
	data, there := g.lastTopic.QueuesAt(x.broker.Broker)
	if !there || x.queueID < 0 || x.queueID >= g.lastTopic.AcceptingQueueCount(data) ||
		needsTopicTypeLookup(g.lastTopic, x.messages) {
		return false
	}
	x.topicRoute = g.lastTopic
	if c.Env.Core.NeedsLiteLookup(x.topicRoute) && !x.tryRouteToHome() {
		return false
	}
	c.switchStagingBroker(x.broker)
	return true
}

// switchStagingBroker starts the sends that the reader has checked, unless they are for this broker group too.
func (c *Conn) switchStagingBroker(b *brokers.Broker) {
	if c.stagedSends.broker != b {
		c.reader.Flush()
		c.stagedSends.broker = b
	}
}

// HasStagedSends reports whether the reader has checked sends that it has not started yet. Only the reader calls it.
func (c *Conn) HasStagedSends() bool { return len(c.stagedSends.firstPutTries) > 0 }

// StartStagedSends starts the sends that the reader has checked. The reader calls it before it waits for anything.
func (c *Conn) StartStagedSends() {
	g := &c.stagedSends
	if len(g.firstPutTries) > 0 {
		g.broker.Appender.StartFirstTries(c.ID, c, g.firstPutTries)
		g.firstPutTries = slices.Delete(g.firstPutTries, 0, len(g.firstPutTries))
	}
	g.lastTopic = route.Topic{}
}

// Tried implements produce.TryListener. It answers the confirmed sends, and gives each of the others to a worker.
func (c *Conn) Tried(tries []*produce.Try) {
	mustWrite := false
	for _, try := range tries {
		x := try.CallerData.(*pendingSend) //nolint:errcheck // beginSend has set it.
		results, confirmed := x.broker.Appender.EndFirstTry(&x.batch.Put, try)
		if !confirmed {
			c.Env.Transport.RunOnWorker(func() { x.runSteps(x.store) })
			continue
		}
		x.putResults = results
		x.broker.CountSent(results)
		mustWrite = x.finish(nil) || mustWrite
		x.recycle()
	}
	if mustWrite {
		c.FlushNonBlocking()
	}
}

// runSteps takes the remaining steps of a send in a goroutine that may wait, and answers it.
func (x *pendingSend) runSteps(steps ...func() error) {
	var err error
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i]()
	}
	if c := x.conn; x.finish(err) {
		c.WriteAfterYield()
	}
}

// authorizeAndParse is the first step of a send. It checks the right, reads the request, and charges the quota.
func (x *pendingSend) authorizeAndParse() error {
	s := x.conn.service
	x.ctx = x.startSpan(s.sendContext(x.sendRequest))
	if err := x.Authorize(); err != nil {
		return err
	}
	if err := x.parseSend(); err != nil {
		return err
	}
	x.chargeQuota()
	return nil
}

// finish measures and answers a send, and reports whether the caller must start the write.
func (x *pendingSend) finish(err error) (mustWrite bool) {
	c, r := x.conn, x.sendRequest
	var a wire.Answer
	if err == nil && !r.OneWay() {
		a, err = answerForPut(x.worstResult())
	}
	if (err != nil || a.Code != wire.Success) && !r.OneWay() {
		c.service.sendDeadlines.recordFailure(r, r.clientFirstTryAt)
	}
	if err == nil && a.Code == wire.Success {
		r.Counter.Sent(len(x.messages), x.bodyBytes())
	}
	x.endSpan(a, err)
	a = r.Conclude(a, err)
	defer r.Finish()
	defer r.bodyTurn.End()
	r.orderTicket.End()
	x.homeOrderTicket.End()
	if err != nil || r.OneWay() {
		return r.QueueAnswer(a)
	}
	return x.answerStored(a)
}
