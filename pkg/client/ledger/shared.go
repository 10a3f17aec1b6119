package ledger

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
)

// largestShared bounds an entry that shares a stream: a larger one keeps others waiting and gains little.
const largestShared = 32 << 10

type appendLane = share.Lane[[]byte, *Result]

// lane returns the way of appends with this channel to a node.
func (c *Client) lane(n *group.Node, channel int32) *appendLane {
	return n.Appends.Get(channel, func() share.Options[[]byte, *Result] {
		return share.Options[[]byte, *Result]{
			Open:     func(ctx context.Context) (share.Stream[[]byte, *Result], error) { return c.openShared(ctx, n, channel) },
			MaxCalls: 256, MaxBytes: min(256<<10, c.o.MaxMessage-requestRoom), NotTaken: nodes.NotTaken,
		}
	})
}

// sharedStream is an AppendStream that callers share. The keys of its entries are its id and their numbers.
type sharedStream struct {
	c       *Client
	stream  ledgerv1.LedgerService_AppendStreamClient
	id      []byte
	channel int32
	next    uint64
}

func (c *Client) openShared(ctx context.Context, n *group.Node, channel int32) (*sharedStream, error) {
	if _, err := c.ask(ctx, n); err != nil {
		return nil, err
	}
	s := &sharedStream{c: c, id: newID(), channel: channel, next: 1}
	var err error
	if s.stream, err = n.Ledger.AppendStream(ctx); err != nil {
		return nil, err
	}
	hello := &ledgerv1.AppendStreamRequest{Sequence: 1, Shared: true}
	if err := s.stream.Send(hello); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	_, err = s.stream.Recv()
	return s, err
}

// LeastTime implements share.Stream.
func (s *sharedStream) LeastTime() time.Duration { return 0 }

// Encode implements share.Stream.
func (s *sharedStream) Encode(bodies [][]byte) (any, error) {
	req := &ledgerv1.AppendStreamRequest{
		Sequence: s.next, Bodies: bodies, Channel: s.channel, ClientId: s.id, AfterIndex: s.c.committed.Load(),
		GroupId: s.c.nodes.ID(),
	}
	encoded := new(grpc.PreparedMsg)
	if err := encoded.Encode(s.stream, req); err != nil {
		return nil, err
	}
	s.next += uint64(len(bodies))
	return encoded, nil
}

// SendMsg implements share.Stream.
func (s *sharedStream) SendMsg(request any) error { return s.stream.SendMsg(request) }

// Recv implements share.Stream.
func (s *sharedStream) Recv() (share.Answers[*Result], error) {
	r, err := s.stream.Recv()
	if err != nil {
		return share.Answers[*Result]{}, err
	}
	s.c.learn(r.GetCommittedIndex())
	all, results := make([]*Result, len(r.GetIndexes())), make([]Result, len(r.GetIndexes()))
	for i, index := range r.GetIndexes() {
		results[i] = Result{Index: index, Term: r.GetTerm(), CommittedIndex: r.GetCommittedIndex()}
		results[i].Generation = r.GetGeneration()
		all[i] = &results[i]
	}
	return share.Answers[*Result]{
		Results: all, Calls: int(r.GetWindowEntries()), Bytes: int(r.GetWindowBytes()), Closing: r.GetClosing(),
	}, nil
}

// CloseSend implements share.Stream.
func (s *sharedStream) CloseSend() error { return s.stream.CloseSend() }

// shared appends over a stream with others that append at the same time. Where that fails the result is nil, and the
// try knows how.
func (t *try) shared(ctx context.Context, n *group.Node, l *appendLane, body []byte) *Result {
	c := t.a.c
	bounds := c.bounds.Load()
	if bounds == nil || checkBody(body, bounds) != nil || len(body) > largestShared || !share.MayShare(ctx) {
		return nil
	}
	if c.stale() {
		ctx, cancel := c.bounded(ctx)
		defer cancel()
		if t.last = c.renew(ctx, n); t.last != nil {
			return nil
		}
	}
	limit := min(c.o.TryTimeout, c.o.Timeout)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(c.o.TryTimeout, time.Until(deadline))
	}
	after := c.committed.Load()
	out := l.Do(ctx, limit, body, len(body)+bodyRoom)
	if out.Result == share.Answered {
		return out.Answer
	}
	if out.Result == share.Alone {
		return nil
	}
	t.last = nodes.Explain(out.Err, n.Addr)
	if out.Result == share.Lost {
		t.maybe = true
		t.key = &ledgerv1.IdempotenceKey{ClientId: out.Stream.(*sharedStream).id, Sequence: out.Number, AfterIndex: after} //nolint:errcheck // as made above
	}
	return nil
}
