package grpcv2

import (
	"cmp"
	"context"
	"errors"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	lingerFor   = 500 * time.Millisecond
	outagePause = 200 * time.Millisecond
)

// ReceiveMessage waits for messages and streams the status, the messages and the time.
func (s *Server) ReceiveMessage(req *v2.ReceiveMessageRequest, stream v2.MessagingService_ReceiveMessageServer) error {
	var batch core.Batch
	done, full := s.core.Admit()
	defer done()
	ctx, cancel := lingering(stream.Context())
	defer cancel()
	status := s.call(ctx, "ReceiveMessage", func(ctx context.Context) error {
		terms, err := s.termsOf(ctx, req)
		if err = cmp.Or(full, err); err != nil {
			return err
		}
		named := req.GetMessageQueue().GetBroker().GetName()
		switch batch, err = s.core.Receive(ctx, terms, named, s.pollingTime(ctx, req)); {
		case err != nil && draining(stream.Context()):
			return core.ErrNoMessage // the next receive goes to another proxy
		case core.Outage(err): // the consumer can do nothing but ask again, which it does at once
			s.log(ctx, "ReceiveMessage", statusOf(err))
			backoff.Sleep(ctx, outagePause)
			return refuse(v2.Code_MESSAGE_NOT_FOUND, "no message, as a broker group does not answer: %v", err)
		}
		return err
	})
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

func draining(stream context.Context) bool {
	return errors.Is(context.Cause(stream), grpcx.ErrDraining)
}

// lingering returns a context that ends with a stream's, but lingerFor later when the proxy stops. Messages that are
// leased just as their receive is cancelled are hidden for 10 s, so busy receives should end by themselves.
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
