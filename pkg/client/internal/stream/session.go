package stream

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Session carries one stream to the node at addr from its opening to its end and settles what was on it. An answer that
// is due has to come within limit. progress says whether anything was stored. The error is nil when the work was done.
func (s *Sender[V, R, Req, Resp]) Session(
	ctx context.Context, addr string, limit time.Duration,
	open func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Req, Resp], error),
) (progress bool, err error) {
	ctx, timer := grpcx.NewWatchdog(ctx, limit, s.o.Stalled)
	defer timer.End()
	stream, err := open(ctx)
	if err != nil {
		return false, nodes.Explain(timer.Cause(err), addr)
	}
	s.mu.Lock()
	s.timer, s.base, s.last, s.refused = timer, 0, 0, false
	if s.o.Renumber {
		s.base = s.number(0) - 1
	}
	s.mu.Unlock()
	wrote := make(chan struct{})
	go func() {
		defer close(wrote)
		s.write(ctx, stream)
	}()
	progress, err = s.read(stream, addr)
	timer.End()
	<-wrote
	return progress, s.settle(nodes.Explain(timer.Cause(err), addr))
}

// number returns the number on the stream of the item at that place of the queue. s.mu is held.
func (s *Sender[V, R, Req, Resp]) number(place int) uint64 {
	return s.next - uint64(len(s.queue)) + uint64(place) - s.base
}

// write sends requests until there is nothing more to send or the stream fails; why it fails is found by read.
func (s *Sender[V, R, Req, Resp]) write(ctx context.Context, stream grpc.BidiStreamingClient[Req, Resp]) {
	for {
		if _, more := s.Wait(ctx); !more {
			_ = stream.CloseSend() // fails only with the stream
			return
		}
		s.mu.Lock()
		idle := s.sent == 0
		s.mu.Unlock()
		if idle && s.o.Renew != nil && s.o.Renew(ctx) {
			continue
		}
		if stream.Send(s.request()) != nil {
			return
		}
	}
}

// request counts items as sent and returns them as a request.
func (s *Sender[V, R, Req, Resp]) request() *Req {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = s.number(s.sent)
	req, n := s.o.Request(s.last, s.queue[s.sent:])
	if s.sent == 0 {
		s.timer.Start()
	}
	s.sent += n
	return req
}

// read takes answers until the stream ends.
func (s *Sender[V, R, Req, Resp]) read(
	stream grpc.BidiStreamingClient[Req, Resp], addr string,
) (progress bool, err error) {
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return progress, nil
		}
		if err != nil {
			return progress, err
		}
		stored, err := s.answer(resp)
		if err != nil {
			return progress, err
		}
		if stored {
			progress = true
			s.o.Moved(addr)
		}
	}
}

// answer gives the oldest unanswered items their results. Those that another node has to take, and those not stored
// behind them, are held back for the next stream, unless something behind them was stored: then sending them again would
// break the order.
func (s *Sender[V, R, Req, Resp]) answer(resp *Resp) (progress bool, err error) {
	last, answers := s.o.Read(resp)
	s.mu.Lock()
	s.window, s.room = within(s.o.MaxItems, answers.Calls), within(s.o.MaxBytes, answers.Bytes)
	held, n := s.heldBack(), len(answers.Results)
	if n > s.sent-held || last+1 != s.number(held+n) {
		defer s.mu.Unlock()
		return false, errdefs.Newf(errdefs.Internal, "STREAM_OUT_OF_STEP",
			"answer up to number %d with %d results; %d were answered before, %d are open",
			last, n, s.number(held)-1, s.sent-held)
	}
	final := 0
	for i, r := range answers.Results {
		item, stored, elsewhere := s.queue[held+i], true, false
		item.Answer, item.answered = r, true
		if s.o.Judge != nil {
			stored, elsewhere = s.o.Judge(r)
		}
		if stored || final == held+i && !elsewhere {
			final = held + i + 1
		}
	}
	if final < held+n && !s.refused {
		s.refused = true
		s.signal()
	}
	front := s.takeFront(final)
	if s.sent > s.heldBack() {
		s.timer.Start()
	} else {
		s.timer.Rest()
	}
	s.mu.Unlock()
	s.report(front, nil)
	return final > 0, nil
}

// within returns what a node allows within a bound. An answer that names no limit leaves the bound.
func within(bound, allowed int) int {
	if allowed > 0 {
		return min(bound, allowed)
	}
	return bound
}

// heldBack counts the items at the front that have their answer and wait for another stream. s.mu is held.
func (s *Sender[V, R, Req, Resp]) heldBack() int {
	n := 0
	for n < s.sent && s.queue[n].answered {
		n++
	}
	return n
}

// settle decides on what the ended stream left behind and returns the error that the next stream has to mend:
//
//	queue: [ held back ][ may be stored ][ certainly not stored ][ not sent ]
//
// With Resend, or when the second part is empty, all stay in the queue; else the first two get their outcomes now.
func (s *Sender[V, R, Req, Resp]) settle(err error) error {
	s.mu.Lock()
	held := s.heldBack()
	if err == nil && s.sent > 0 {
		err = s.o.Ended
		if held > 0 {
			err = s.o.Refused
		}
	}
	open, next := s.number(held), s.number(s.sent)
	from, culprit := s.o.NotTaken(err, open, s.last)
	if from == 0 {
		from = next
	}
	lost := int(min(max(from, open), next) - open)
	for _, i := range s.queue[held : held+lost] {
		i.Maybe = true
	}
	culprit = culprit && open < next
	var front []*Item[V, R]
	switch {
	case culprit && held == 0:
		front = s.takeFront(1)
	case lost > 0 && !s.o.Resend:
		front = s.takeFront(held + lost)
	default:
		for _, i := range s.queue[:held] {
			i.answered = false
			i.Answer = *new(R)
		}
	}
	s.sent, s.refused = 0, false
	s.mu.Unlock()
	s.report(front, err)
	if culprit {
		return nil // it has its outcome, the others go on
	}
	return err
}
