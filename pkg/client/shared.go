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
	// largestShared is the size of the largest message that may use a shared stream. A larger message would delay the
	// other puts, and would gain little from sharing.
	largestShared = 16 << 10
	// answerMargin is the part of a call's time that is reserved for the answer to arrive after the wait for slaves. A
	// short call reserves only a sixth of its time.
	answerMargin = 200 * time.Millisecond
	// propertyWait is the message property with which a producer turns off the wait for slaves, by the value "false".
	propertyWait = "WAIT"
)

type (
	putLane    = share.Lane[*Message, *Result]
	putOutcome = share.Outcome[*Message, *Result]
)

// lane returns the lane for all puts to the node n that have the wait settings w. A lane combines concurrent puts on
// one shared stream.
func (c *Client) lane(n *nodes.Node, w nodes.Waits) *putLane {
	return n.Puts.Get(w, func() share.Options[*Message, *Result] {
		return share.Options[*Message, *Result]{
			Open:     func(ctx context.Context) (share.Stream[*Message, *Result], error) { return openShared(ctx, n, w) },
			MaxCalls: 256, MaxBytes: min(256<<10, c.o.MaxMessage-requestRoom), NotTaken: nodes.NotTaken,
		}
	})
}

// waitsFor returns the wait settings for a put that must finish within limit. If the usual wait for the slaves or for
// the flush would take too long, it is shortened so that the answer arrives before the deadline.
func (p *Producer) waitsFor(n *nodes.Node, limit time.Duration) nodes.Waits {
	w := p.waits
	w.Timeout = cmp.Or(shortened(cmp.Or(w.Timeout, time.Duration(n.SlaveTimeout.Load())), limit), w.Timeout)
	w.Flush = shortened(time.Duration(n.FlushTimeout.Load()), limit)
	return w
}

// shortened returns a wait that fits into a call with the given time limit, or 0 if the wait longest fits already. It
// rounds the wait down by up to an eighth, so that calls with similar limits share a stream.
func shortened(longest, limit time.Duration) time.Duration {
	if longest <= 0 || limit <= 0 || limit >= leastTime(longest) {
		return 0
	}
	d := max(limit-answerMargin, limit*5/6)
	return d &^ (1<<max(0, bits.Len64(uint64(d))-4) - 1)
}

// leastTime returns the time that a call needs if the master may wait slaveTimeout for its slaves.
func leastTime(slaveTimeout time.Duration) time.Duration {
	return slaveTimeout + min(answerMargin, slaveTimeout/5)
}

// putStream is a PutStream call that carries the puts of many concurrent callers. It implements share.Stream.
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

// LeastTime implements share.Stream. A put with less time must use a separate call, whose deadline tells the storage
// when to stop waiting.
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

// putShared sends m over the shared stream of the lane l. The result share.Alone tells the caller to send m in a
// separate call instead. That happens if m cannot share a stream. It also happens if the storage did not store m and
// needs a separate call to create the topic or to return a detailed error.
func (p *Producer) putShared(ctx context.Context, l *putLane, m *Message, limit time.Duration) putOutcome {
	size := sizeOf(m)
	fits := size <= min(largestShared, p.c.o.MaxMessage-requestRoom)
	// For a message with Repeat, the master searches its log for a duplicate, which would delay the other puts.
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
