package grpcv2

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// answer is the stream of responses to one receive: the status, the messages and the time.
type answer struct {
	s      *Server
	req    *v2.ReceiveMessageRequest
	stream v2.MessagingService_ReceiveMessageServer
}

func (a answer) empty(status *v2.Status) error {
	if err := a.begin(status); err != nil {
		return err
	}
	return a.end()
}

func (a answer) begin(status *v2.Status) error {
	return a.stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Status{Status: status}})
}

func (a answer) end() error {
	now := &v2.ReceiveMessageResponse_DeliveryTimestamp{DeliveryTimestamp: timestamppb.Now()}
	return a.stream.Send(&v2.ReceiveMessageResponse{Content: now})
}

// batch sends as much of a batch as the client's link carries in time, and gives the rest back.
func (a answer) batch(ctx context.Context, b core.Batch) error {
	defer b.Done(0) // clients drop all of a stream that fails
	size, share := b.Memory.Bytes(), b.Memory.Share()
	share.Queued(size)
	b.Memory.Release()
	to := a.recipient(ctx)
	if b.Repeated && size > 4*smallAnswer {
		to.tooSlow(size, len(b.Messages))
	}
	stop := b.Prolong()
	n, bytes, err := a.paced(ctx, to, b.From, b.Messages)
	stop()
	share.Written(size - bytes)
	grpcx.AfterWritten(a.stream.Context(), func() { share.Written(bytes) })
	if err != nil {
		return err
	}
	a.follow(to, b, n, bytes)
	a.s.core.Delivered.Add(int64(n))
	who := access.CallerFrom(ctx)
	who.Received(int(bytes))
	counterFor(ctx, to.client, who).Received(n, int(bytes))
	return nil
}

// follow reports the first n messages as sent, and has them come again if the answer is lost. Without evidence of that,
// a simple consumer has the invisible time that it has asked for.
func (a answer) follow(to *recipient, b core.Batch, n int, bytes int64) {
	push, lost := a.req.GetAutoRenew(), func() { to.lost.Store(true) }
	if !push {
		lost = b.Sent(n)
	}
	to.answer = grpcx.WatchAnswer(a.stream.Context(), func(late bool) {
		lost()
		if late && bytes > smallAnswer {
			to.tooSlow(bytes, n)
		}
	})
	if q := a.req.GetMessageQueue(); push {
		to.conn.awaitReceive(assignment{to.own, q.GetTopic().GetName(), b.From.Name, q.GetId()}, to)
		b.Written(n, to.arrival)
	}
}

// paced sends the first messages, and returns their number and size. It begins none after a third of the time up to
// the client's deadline: what was sent last is still on its way then.
func (a answer) paced(
	ctx context.Context, to *recipient, from *route.Broker, all []coordinator.Delivery,
) (n int, bytes int64, err error) {
	deadline, _ := ctx.Deadline()
	began, share := time.Now(), time.Until(deadline)/3
	limit, turn := to.conn.paceOf(to.own)
	if turn != nil {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-time.After(share):
			return 0, 0, a.empty(statusOf(core.ErrNoMessage))
		}
	}
	for err = a.begin(statusOK); err == nil && n < len(all); {
		size := int64(all[n].GetSize())
		if n > 0 && (turn != nil && bytes+size > limit || bytes > smallAnswer && time.Since(began) > share) {
			break
		}
		if err = a.message(from, all[n]); err == nil {
			n, bytes = n+1, bytes+size
		}
	}
	if err == nil {
		err = a.end()
	}
	if err != nil && bytes > smallAnswer && time.Since(began) > share {
		to.tooSlow(bytes, n)
	}
	return n, bytes, err
}

func (a answer) message(from *route.Broker, d coordinator.Delivery) error {
	m := outgoing(echo(a.req.GetMessageQueue().GetTopic()), d.StoredMessage)
	sys, sub := m.GetSystemProperties(), core.Subscription{Group: a.req.GetGroup().GetName(), Topic: m.GetTopic().GetName()}
	span := a.s.startStep(a.stream.Context(), m.GetUserProperties()[propTraceParent], "deliver", sub, sys.GetMessageId())
	annotate(span, m.GetTopic(), sys.GetMessageGroup())
	sys.ReceiptHandle = new(receipt{from, d.Handle, traceParentOf(span), a.req.GetAutoRenew()}.String())
	sys.DeliveryAttempt, sys.InvisibleDuration = &d.Attempt, a.req.GetInvisibleDuration()
	err := a.stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Message{Message: m}})
	endSpan(span, statusOf(err))
	return err
}

// recipient is what is kept of a receive until its answer has arrived.
type recipient struct {
	s                        *Server
	conn                     *connection
	client, own, group, peer string
	answer                   *grpcx.Answer

	// These are of a push consumer.
	polling  time.Duration
	lost     atomic.Bool // there is evidence that it lacks the answer
	followed atomic.Bool // its next receive has come on the same connection
}

func (a answer) recipient(ctx context.Context) *recipient {
	to := &recipient{
		s: a.s, conn: connectionOf(ctx), client: clientID(ctx), own: ownID(ctx),
		group: a.req.GetGroup().GetName(), peer: peerAddress(ctx),
	}
	if a.req.GetAutoRenew() {
		to.polling = max(a.req.GetLongPollingTimeout().AsDuration(), a.s.o.PushPolling)
	}
	return to
}

// arrival says what has become of the answer to a push consumer. That receives again only when it has got the answer or
// given it up, so a break after that has lost nothing. An earlier break counts as a loss without proof: the consumer
// would otherwise connect anew, and its heartbeats would keep for hours what a killed relay has taken along.
func (r *recipient) arrival() coordinator.Arrival {
	switch {
	case r.lost.Load():
		return coordinator.Missed
	case r.followed.Load():
		return coordinator.Arrived
	case r.answer.Interrupted():
		return coordinator.Missed
	case !r.conn.Broken() && r.conn.Silence() >= silentAfter:
		return coordinator.ArrivalUnknown
	}
	return coordinator.Arrived
}

// tooSlow notes that an answer of this size did not reach the client in time. A single message cannot be made smaller,
// so the client is asked to wait longer.
func (r *recipient) tooSlow(bytes int64, messages int) {
	r.conn.slowDown(r.own, bytes/4)
	if messages == 1 && r.polling > 0 {
		r.s.askToWait(r.own, 2*r.polling)
	}
	if r.s.core.MayLog(core.Outcome{Method: "ReceiveMessage", Code: "late"}) {
		r.s.o.Log.Warn("an answer did not reach a consumer before its deadline; it gets smaller batches",
			slog.String("client", r.client), slog.String("group", r.group), slog.String("peer", r.peer),
			slog.Int64("bytes", bytes), slog.Int("messages", messages))
	}
}
