package grpcv2

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const (
	// glanceTimeout bounds a receive without a wait at one of several broker groups.
	glanceTimeout = time.Second
	lingerFor     = 500 * time.Millisecond
	outagePause   = 200 * time.Millisecond
)

var errNoMessage = refuse(v2.Code_MESSAGE_NOT_FOUND, "no new message")

// ReceiveMessage waits for messages and streams the status, the messages and the time.
func (s *Server) ReceiveMessage(req *v2.ReceiveMessageRequest, stream v2.MessagingService_ReceiveMessageServer) error {
	var from *route.Broker
	var batch *coordinator.Batch
	under := s.receives.Add(1)
	defer s.receives.Add(-1)
	ctx, cancel := lingering(stream.Context())
	defer cancel()
	status := s.call(ctx, "ReceiveMessage", func(ctx context.Context) (err error) {
		switch {
		case under > int64(s.o.MaxReceives):
			return refuse(v2.Code_TOO_MANY_REQUESTS,
				"%d receives wait at this proxy; add proxies, or raise maxReceives", s.o.MaxReceives)
		case s.held.Load() >= s.o.MaxHeld:
			return refuse(v2.Code_TOO_MANY_REQUESTS, "slow consumers hold the memory of this proxy; add proxies")
		}
		switch from, batch, err = s.receive(ctx, req); {
		case err != nil && draining(stream.Context()):
			return errNoMessage // the next receive goes to another proxy
		case outage(err): // the consumer can do nothing but ask again, which it does at once
			s.log(ctx, "ReceiveMessage", statusOf(err))
			backoff.Sleep(ctx, outagePause)
			return refuse(v2.Code_MESSAGE_NOT_FOUND, "no message, as a broker group does not answer: %v", err)
		}
		return err
	})
	var err error
	if a := (answer{s, req, stream}); batch != nil {
		err = a.batch(ctx, from, batch)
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

// receive returns a batch that has messages, or an error. The queue id of the request is ignored, as clients expect.
func (s *Server) receive(
	ctx context.Context, req *v2.ReceiveMessageRequest,
) (*route.Broker, *coordinator.Batch, error) {
	r, err := s.requestOf(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	t, err := s.readable(ctx, r.Topic)
	if err != nil {
		return nil, nil, err
	}
	end := time.Now().Add(r.Wait)
	named := req.GetMessageQueue().GetBroker().GetName()
	brokers := sources(t.Shares, named, r.Renew)
	if r.Wait = 0; len(brokers) > 1 {
		for _, b := range brokers {
			glance, cancel := context.WithTimeout(ctx, glanceTimeout)
			batch, err := s.receiveAt(glance, b, r)
			if cancel(); err == nil {
				return b, batch, nil
			}
		}
		brokers = sources(t.Shares, named, r.Renew) // without those that have just failed
	}
	r.Wait = max(0, time.Until(end))
	batch, err := s.receiveAt(ctx, brokers[0], r)
	return brokers[0], batch, err
}

// sources returns the broker groups to receive from, at least one; the wait is at the first. A push consumer has a
// receive open at each. A simple consumer has one at a time, which must not wait while another group has messages.
func sources(shares []route.Share, named string, push bool) (brokers []*route.Broker) {
	first := max(0, slices.IndexFunc(shares, func(s route.Share) bool { return s.Name == named }))
	for i := range shares {
		if b := shares[(first+i)%len(shares)].Broker; !push && b.Receivable() {
			brokers = append(brokers, b)
		}
	}
	if brokers == nil {
		brokers = append(brokers, shares[first].Broker)
	}
	return brokers
}

func outage(err error) bool {
	class := errdefs.ClassOf(err)
	return class == errdefs.Unavailable || class == errdefs.DeadlineExceeded
}

func (s *Server) receiveAt(ctx context.Context, b *route.Broker, r coordinator.Request) (*coordinator.Batch, error) {
	group, err := s.cluster.GroupAt(ctx, b, r.Group)
	if err != nil {
		return nil, err
	}
	s.fitToGroup(ctx, &r, group)
	batch, err := b.Coordinator.Receive(ctx, r)
	switch {
	case err == nil && len(batch.Messages) == 0:
		return nil, errNoMessage
	case outage(err):
		b.ReceiveFailed()
	}
	return batch, err
}
