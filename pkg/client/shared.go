package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math/bits"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
)

const (
	// largestShared bounds a message that shares a stream: a larger one keeps others waiting and gains little.
	largestShared = 16 << 10
	// answerMargin is the time that an answer needs beside the wait for slaves, at most; a sixth of a short call will
	// do.
	answerMargin = 200 * time.Millisecond
	// propertyWait is "false" on a message that waits for no slave.
	propertyWait = "WAIT"
)

type (
	putLane    = share.Lane[*Message, *Result]
	putOutcome = share.Outcome[*Message, *Result]
)

// lane returns what batches the puts to a node that wait for the same.
func (c *Client) lane(n *nodes.Node, w nodes.Waits) *putLane {
	return n.Puts.Get(w, func() share.Options[*Message, *Result] {
		return share.Options[*Message, *Result]{
			Open:     func(ctx context.Context) (share.Stream[*Message, *Result], error) { return openShared(ctx, n, w) },
			MaxCalls: 256, MaxBytes: min(256<<10, c.o.MaxMessage-requestRoom), NotTaken: nodes.NotTaken,
		}
	})
}

// waitsFor returns what a put waits for that has so much time. Where that is less than slaves or the flush may take,
// the wait ends before the call does.
func (p *Producer) waitsFor(n *nodes.Node, limit time.Duration) nodes.Waits {
	w := p.waits
	w.Timeout = cmp.Or(shortened(cmp.Or(w.Timeout, time.Duration(n.SlaveTimeout.Load())), limit), w.Timeout)
	w.Flush = shortened(time.Duration(n.FlushTimeout.Load()), limit)
	return w
}

// shortened returns the wait that fits into a call of that limit, or 0 if the longest does. It is up to an eighth
// shorter than needed, so that calls with about the same time share a stream.
func shortened(longest, limit time.Duration) time.Duration {
	if longest <= 0 || limit <= 0 || limit >= leastTime(longest) {
		return 0
	}
	d := max(limit-answerMargin, limit*5/6)
	return d &^ (1<<max(0, bits.Len64(uint64(d))-4) - 1)
}

// leastTime is what a call needs whose message may wait that long for slaves.
func leastTime(slaveTimeout time.Duration) time.Duration {
	return slaveTimeout + min(answerMargin, slaveTimeout/5)
}

// putStream is a PutStream that callers share.
type putStream struct {
	stream         storagev1.MessageService_PutStreamClient
	acks           *int32
	timeout, flush *durationpb.Duration
	longestWait    time.Duration
	next           uint64
}

func openShared(ctx context.Context, n *nodes.Node, w nodes.Waits) (*putStream, error) {
	s := &putStream{timeout: asDuration(w.Timeout), flush: asDuration(w.Flush), next: 1}
	if w.HasAcks {
		s.acks = &w.Acks
	}
	var err error
	if s.stream, err = n.Msg.PutStream(ctx); err != nil {
		return nil, err
	}
	hello := &storagev1.PutStreamRequest{Sequence: 1, Acks: s.acks, Timeout: s.timeout, FlushTimeout: s.flush, Shared: true}
	if err := s.stream.Send(hello); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	first, err := s.stream.Recv()
	slaves, flush := first.GetSlaveTimeout().AsDuration(), first.GetFlushTimeout().AsDuration()
	s.longestWait = max(slaves, flush)
	if w.Timeout == 0 {
		n.SlaveTimeout.Store(int64(slaves))
	}
	if w.Flush == 0 {
		n.FlushTimeout.Store(int64(flush))
	}
	return s, err
}

// LeastTime implements share.Stream: with less time the storage has to know when to give up waiting.
func (s *putStream) LeastTime() time.Duration { return leastTime(s.longestWait) }

// Encode implements share.Stream.
func (s *putStream) Encode(ms []*Message) (any, error) {
	req := &storagev1.PutStreamRequest{
		Sequence: s.next, Messages: ms, Acks: s.acks, Timeout: s.timeout, FlushTimeout: s.flush,
	}
	encoded := new(grpc.PreparedMsg)
	if err := encoded.Encode(s.stream, req); err != nil {
		return nil, err
	}
	s.next += uint64(len(ms))
	return encoded, nil
}

// SendMsg implements share.Stream.
func (s *putStream) SendMsg(request any) error { return s.stream.SendMsg(request) }

// Recv implements share.Stream.
func (s *putStream) Recv() (share.Answers[*Result], error) {
	r, err := s.stream.Recv()
	return answersOf(r), err
}

func answersOf(r *storagev1.PutStreamResponse) share.Answers[*Result] {
	return share.Answers[*Result]{
		Results: r.GetResults(), Calls: int(r.GetWindowMessages()), Bytes: int(r.GetWindowBytes()), Closing: r.GetClosing(),
	}
}

// CloseSend implements share.Stream.
func (s *putStream) CloseSend() error { return s.stream.CloseSend() }

// putShared puts a message over a stream with others that are put at the same time. The result is share.Alone where
// that cannot be, and where the storage did not store it and only an own call says why.
func (p *Producer) putShared(ctx context.Context, l *putLane, m *Message, limit time.Duration) putOutcome {
	size := sizeOf(m)
	fits := size <= min(largestShared, p.c.o.MaxMessage-requestRoom)
	// The search for an earlier try would hold up the others.
	if !fits || m.GetRepeat() != nil || m.GetProperties()[propertyWait] != "" || !share.MayShare(ctx) {
		return putOutcome{}
	}
	out := l.Do(ctx, limit, m, size)
	if out.Result != share.Answered {
		return out
	}
	switch out.Answer.GetStatus() {
	case storagev1.PutStatus_PUT_STATUS_UNSPECIFIED, StatusMessageIllegal, StatusNotMaster:
		return putOutcome{}
	default:
		return out
	}
}
