package peer

import (
	"context"
	"errors"
	"io"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Members is the door for the other members: PushService, and ElectionService as far as members use it.
type Members struct {
	ledgerv1.UnimplementedPushServiceServer
	ledgerv1.UnimplementedElectionServiceServer

	t        *Transport
	transfer TransferFunc
}

// TransferFunc is what an operator asks of ElectionService.
type TransferFunc func(context.Context, *ledgerv1.TransferLeadershipRequest) (*ledgerv1.TransferLeadershipResponse, error)

// NewMembers makes the services; transfer answers TransferLeadership.
func NewMembers(t *Transport, transfer TransferFunc) *Members {
	return &Members{t: t, transfer: transfer}
}

// serve hands the node a request, and returns its answer in the wire's form.
func serve[Request, Response any](
	ctx context.Context, s *Members, r *Request,
	decode func(*Request) (raft.Message, error), encode func(group string, answer *raft.Message) *Response,
) (*Response, error) {
	m, err := decode(r)
	if err != nil {
		return nil, s.t.o.Refused.Count(err)
	}
	id, w := s.t.answers.expect(&m)
	defer s.t.answers.forget(id)
	readID := m.ReadID
	m.ReadID = id
	if !s.t.deliver(m) {
		return nil, s.t.o.Refused.Count(ErrBusy)
	}
	select {
	case a := <-w.got:
		a.ReadID = readID
		return encode(s.t.o.Group, &a), nil
	case <-ctx.Done():
		return nil, ErrNoAnswer.Wrap(context.Cause(ctx))
	}
}

// Vote implements ElectionService.
func (s *Members) Vote(ctx context.Context, r *ledgerv1.VoteRequest) (*ledgerv1.VoteResponse, error) {
	return serve(ctx, s, r, s.t.decoder.vote, func(group string, a *raft.Message) *ledgerv1.VoteResponse {
		return &ledgerv1.VoteResponse{Envelope: envelopeOf(group, a), Refused: ledgerv1.Reason(a.Refused)}
	})
}

// PreVote implements ElectionService.
func (s *Members) PreVote(ctx context.Context, r *ledgerv1.PreVoteRequest) (*ledgerv1.PreVoteResponse, error) {
	return serve(ctx, s, r, s.t.decoder.preVote, func(group string, a *raft.Message) *ledgerv1.PreVoteResponse {
		return &ledgerv1.PreVoteResponse{Envelope: envelopeOf(group, a), Refused: ledgerv1.Reason(a.Refused)}
	})
}

// Heartbeat implements ElectionService.
func (s *Members) Heartbeat(ctx context.Context, r *ledgerv1.HeartbeatRequest) (*ledgerv1.HeartbeatResponse, error) {
	return serve(ctx, s, r, s.t.decoder.heartbeat, heartbeatAnswerOf)
}

// ReadIndex implements ElectionService.
func (s *Members) ReadIndex(ctx context.Context, r *ledgerv1.ReadIndexRequest) (*ledgerv1.ReadIndexResponse, error) {
	return serve(ctx, s, r, s.t.decoder.readIndex, readIndexAnswerOf)
}

// Rejoin implements ElectionService.
func (s *Members) Rejoin(ctx context.Context, r *ledgerv1.RejoinRequest) (*ledgerv1.RejoinResponse, error) {
	return serve(ctx, s, r, s.t.decoder.rejoin, rejoinAnswerOf)
}

// TakeLeadership implements ElectionService. Whether the node stands for election shows by its asking for votes.
func (s *Members) TakeLeadership(_ context.Context, r *ledgerv1.TakeLeadershipRequest) (*ledgerv1.TakeLeadershipResponse, error) {
	m, err := s.t.decoder.takeLeadership(r)
	if err == nil && !s.t.deliver(m) {
		err = ErrBusy
	}
	if err != nil {
		return nil, s.t.o.Refused.Count(err)
	}
	return &ledgerv1.TakeLeadershipResponse{}, nil
}

// TransferLeadership implements ElectionService.
func (s *Members) TransferLeadership(ctx context.Context, r *ledgerv1.TransferLeadershipRequest) (*ledgerv1.TransferLeadershipResponse, error) {
	return s.transfer(ctx, r)
}

// Push implements PushService: one goroutine reads and delivers, this one answers.
func (s *Members) Push(stream ledgerv1.PushService_PushServer) error {
	in := pushReader{s: s, stream: stream, opened: make(chan *pushStream, 1), ended: make(chan error, 1)}
	go func() { in.ended <- in.run() }() // it ends with the stream, which ends with this call
	var out *pushStream
	select {
	case out = <-in.opened:
	case err := <-in.ended:
		return clean(err)
	case <-stream.Context().Done():
		return context.Cause(stream.Context())
	}
	for {
		select {
		case m := <-out.out:
			if err := stream.Send(pushResponseOf(s.t.o.Group, &m)); err != nil {
				return err
			}
		case err := <-in.ended:
			return clean(err)
		case <-out.replaced:
			return ErrReplaced
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// clean is nil for the end that the caller wanted.
func clean(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// pushReader is the receiving half of a Push.
type pushReader struct {
	s      *Members
	stream ledgerv1.PushService_PushServer
	opened chan *pushStream // gets the answering half when the first message has named the sender
	ended  chan error
}

// run takes pushes and delivers them. One that finds the node's inbox full is dropped: the leader repeats it.
func (r *pushReader) run() error {
	var from raft.NodeID
	var out *pushStream
	t := r.s.t
	defer func() { t.answers.shut(from, out) }()
	for {
		req, err := r.stream.Recv()
		if err != nil {
			return err
		}
		m, err := t.decoder.push(req)
		if err == nil && from != "" && m.From != from {
			err = ErrUnknownPeer.With("from", m.From).With("want", from)
		}
		if err != nil {
			return t.o.Refused.Count(err)
		}
		if out == nil {
			from, out = m.From, t.answers.open(m.From)
			r.opened <- out
		}
		t.deliver(m)
	}
}
