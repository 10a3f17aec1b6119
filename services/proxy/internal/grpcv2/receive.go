package grpcv2

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	lingerFor   = 500 * time.Millisecond
	outagePause = 200 * time.Millisecond
)

// ReceiveMessage waits for messages and streams the status, the messages and the time.
func (s *Server) ReceiveMessage(req *v2.ReceiveMessageRequest, stream v2.MessagingService_ReceiveMessageServer) error {
	r := s.core.Admit(proto.Size(req), s.shareOf(stream.Context()))
	r.Queue = req.GetMessageQueue().GetId()
	return s.answerReceive(r, req, stream)
}

// answerReceive answers a receive, or suspends it. It is called anew after each suspension.
func (s *Server) answerReceive(
	r *core.Receiver, req *v2.ReceiveMessageRequest, stream v2.MessagingService_ReceiveMessageServer,
) error {
	var batch core.Batch
	parked := false
	defer func() {
		if !parked {
			r.Done()
		}
	}()
	ctx, cancel := lingering(stream.Context())
	defer cancel()
	ctx, _ = s.identify(ctx, "ReceiveMessage")
	status := s.call(ctx, "ReceiveMessage", req, func(ctx context.Context) error {
		terms, err := s.termsOf(ctx, req)
		if err = cmp.Or(r.Crowded(), err); err != nil {
			return err
		}
		s.addKind(ctx, &terms)
		if r.Resumed() && stream.Context().Err() != nil {
			return core.ErrNoMessage
		}
		if q := req.GetMessageQueue(); terms.Renew && !r.Resumed() {
			connectionOf(ctx).noteReceive(assignment{ownID(ctx), terms.Topic, q.GetBroker().GetName(), q.GetId()})
			s.pushed.noteReceive(ownID(ctx), pushConsumerOf(ctx, terms.Group), terms.Invisible, time.Now())
		}
		if batch, err = s.receive(ctx, r, req, terms); err == nil {
			batch, err = permitted(access.CallerFrom(ctx), terms.Topic, batch)
		}
		switch parked = errors.Is(err, core.ErrParked); {
		case parked:
		case err != nil && draining(stream.Context()):
			return core.ErrNoMessage // the next receive goes to another proxy
		case errors.Is(err, core.ErrKindUnknown):
			backoff.Sleep(ctx, outagePause)
			return refuse(v2.Code_MESSAGE_NOT_FOUND, "%v", err)
		case core.Outage(err): // the consumer can do nothing but ask again, which it does at once
			s.log(ctx, "ReceiveMessage", err)
			backoff.Sleep(ctx, outagePause)
			return refuse(v2.Code_MESSAGE_NOT_FOUND, "no message, as a broker group does not answer: %s", core.Explain(err))
		}
		return err
	})
	if parked {
		wake, until := r.Pause()
		resume := func() error { return s.answerReceive(r, req, stream) }
		return &grpcx.Suspension{Wake: wake, Until: until, Resume: resume}
	}
	s.noteAnswer(ctx, batch)
	var err error
	if a := (answer{s, req, stream}); batch.Batch != nil {
		err = a.batch(ctx, batch)
	} else {
		err = a.empty(status)
	}
	if err != nil {
		return cmp.Or(stream.Context().Err(), err) // a client that has gone is no failure to log
	}
	return nil
}

// addKind adds to the terms of a receive whether the caller is known to be a lite consumer.
func (s *Server) addKind(ctx context.Context, terms *core.Terms) {
	if id := ownID(ctx); s.lite.known.Get(liteKey{id, terms.Group}) {
		terms.Lite = s.LiteMember(ctx, terms.Subscription)
	} else {
		terms.Copies, terms.MayBeLite = s, s.mayBeLite(ctx, id)
	}
}

// mayBeLite reports whether the caller has yet to show this proxy that it is an ordinary consumer. All of RocketMQ's
// clients name their version, and send settings and heartbeats. A plain gRPC caller may never do so, and is not
// awaited.
func (s *Server) mayBeLite(ctx context.Context, id string) bool {
	if p := s.consumer(id); p != nil && !p.isLite.Load() {
		return false
	}
	return !s.ordinary.Get(id) && header(ctx, "x-mq-client-version") != ""
}

// receive waits for the account's quota, and then for messages. It ends when the account loses a right.
func (s *Server) receive(
	ctx context.Context, r *core.Receiver, req *v2.ReceiveMessageRequest, terms core.Terms,
) (core.Batch, error) {
	who, named, wait := access.CallerFrom(ctx), req.GetMessageQueue().GetBroker().GetName(), s.pollingTime(ctx, req)
	if !s.core.Gate.EnforcesACLs() {
		return r.Receive(ctx, terms, named, wait)
	}
	ctx, stop := who.Watch(ctx)
	defer stop()
	err := cmp.Or(who.Hold(rights.Sub, rights.Group(terms.Group)), who.Hold(access.RightForTopic(rights.Sub, terms.Topic)))
	if err != nil {
		return core.Batch{}, ofClient(err)
	}
	var batch core.Batch
	if r.Resumed() { // it may hold a place in front, for which other accounts wait
		wait = 0
	}
	end := time.Now().Add(wait)
	switch room, failed := who.AwaitReceive(ctx, wait); {
	case failed != nil:
		err = failed
	case room == 0: // after TOO_MANY_REQUESTS, push consumers would return within 20 ms
		err = core.ErrNoMessage.WithMsg("no message, as the account has received more than its quota")
	default:
		batch, err = r.Receive(ctx, terms, named, max(time.Until(end), 0))
	}
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, ctx.Err()) {
		if batch.Batch != nil {
			batch.GiveBack()
		}
		return core.Batch{}, ofClient(cause)
	}
	return batch, err
}

// permitted gives a batch back if it has a retry or a dead letter of a topic that the caller is denied.
func permitted(who access.Caller, topic string, batch core.Batch) (core.Batch, error) {
	if batch.Batch == nil || !rights.IsCopy(topic) || who.Unrestricted() {
		return batch, nil
	}
	for _, d := range batch.Messages {
		if err := who.CheckRead(rights.Sub, core.Described(topic, d.GetMessage()), "the topic of a message"); err != nil {
			batch.GiveBack()
			return core.Batch{}, ofClient(err)
		}
	}
	return batch, nil
}

func draining(stream context.Context) bool {
	return errors.Is(context.Cause(stream), grpcx.ErrDraining)
}

// lingering returns a context that ends with a stream's, but lingerFor later when the proxy stops. So a receive
// that has leased messages can still deliver them.
func lingering(stream context.Context) (context.Context, func()) {
	deadline, ok := stream.Deadline()
	if !ok {
		deadline = time.Now().Add(2 * maxPolling)
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(stream), deadline)
	stop := context.AfterFunc(stream, func() {
		if draining(stream) {
			backoff.Sleep(ctx, lingerFor)
		}
		cancel()
	})
	return ctx, func() { stop(); cancel() }
}
