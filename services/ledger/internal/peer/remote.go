package peer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// outgoing is a waiting push, with the number of truncations of the log when it was made.
type outgoing struct {
	raft.Message
	truncations uint64
}

// remote holds the connections to one peer, and the messages that wait to be sent there.
type remote struct {
	t    *Transport
	id   raft.NodeID
	addr string
	stop context.CancelFunc // ends its goroutines; nil: they were not started. Run's own

	bulk, quick *grpc.ClientConn
	pushes      chan outgoing
	control     chan raft.Message
	reads       chan raft.Message

	dropped atomic.Int64
	failure atomic.Pointer[failure]
	down    atomic.Bool // the last thing tried has failed
	absence loglevel.FailureTracker
}

// failure is the last thing that went wrong with a peer.
type failure struct {
	err error
	at  time.Time
}

func (t *Transport) newRemote(id raft.NodeID, addr string) (*remote, error) {
	p := &remote{
		t: t, id: id, addr: addr, pushes: make(chan outgoing, t.o.PushQueue), control: make(chan raft.Message, t.o.ControlQueue),
		reads: make(chan raft.Message, t.o.ControlQueue),
	}
	var err error
	if p.bulk, err = t.o.Dial(addr); err != nil {
		return nil, err
	}
	if p.quick, err = t.o.Dial(addr); err != nil {
		return nil, p.close(err)
	}
	return p, nil
}

func (p *remote) close(err error) error {
	for _, c := range []*grpc.ClientConn{p.bulk, p.quick} {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// failed notes why the peer cannot be talked to.
func (p *remote) failed(ctx context.Context, err error) {
	if ctx.Err() != nil && errdefs.ClassOf(err) == errdefs.Canceled {
		return
	}
	p.failure.Store(&failure{err, time.Now()})
	p.down.Store(true)
	p.t.o.Log.Log(ctx, p.absence.Failed(""), "peer does not answer",
		slog.String("peer", string(p.id)), slog.String("address", p.addr), slog.Any("error", err))
}

// worked notes that the peer has answered: that it could not be reached is over. What it refused may hold on.
func (p *remote) worked() {
	if p.down.Load() && p.down.Swap(false) {
		if f := p.failure.Load(); f != nil && unreached(f.err) {
			p.failure.CompareAndSwap(f, nil)
		}
	}
	if p.absence.Worked() {
		p.t.o.Log.Info("peer answers again", slog.String("peer", string(p.id)), slog.String("address", p.addr))
	}
}

// unreached also counts the refusals of another node, to which an outdated name has led.
func unreached(err error) bool {
	class := errdefs.ClassOf(err)
	return class == errdefs.Unavailable || class == errdefs.DeadlineExceeded ||
		errors.Is(err, ErrTarget) || errors.Is(err, ErrUnknownPeer) || errors.Is(err, ErrGroup)
}

// push keeps a stream to the peer as long as there is something to send.
func (p *remote) push(ctx context.Context) {
	for {
		select {
		case first := <-p.pushes:
			if err := p.stream(ctx, first); err != nil {
				p.failed(ctx, err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// stream sends first and what comes after it over one stream, until that breaks.
func (p *remote) stream(ctx context.Context, first outgoing) error {
	ctx, cancel := context.WithCancel(ctx)
	s, err := ledgerv1.NewPushServiceClient(p.bulk).Push(ctx)
	if err != nil {
		cancel()
		p.dropped.Add(1)
		return err
	}
	ended := make(chan error, 1)
	var reader sync.WaitGroup
	reader.Go(func() { ended <- p.receive(s) })
	defer reader.Wait()
	defer cancel()
	for o := first; ; {
		if err := p.write(s, &o); errors.Is(err, errStreamEnded) {
			return <-ended
		} else if err != nil {
			return err
		}
		select {
		case o = <-p.pushes:
		case err := <-ended:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// write sends one push. The frame is made under the lease and sent after it.
func (p *remote) write(s ledgerv1.PushService_PushClient, o *outgoing) error {
	if o.Type != raft.Append {
		return sendError(s.Send(pushOf(p.t.o.Group, &o.Message, nil)))
	}
	b, n, release, err := p.t.log.View(o.Index+1, o.Count, o.Bytes)
	if err != nil || n != o.Count || p.t.log.Truncations() != o.truncations {
		release()
		p.dropped.Add(1) // the leader will look again
		//nolint:nilerr // A failed read is no fault of the peer. The log itself reports a damaged entry.
		return nil
	}
	var frame grpc.PreparedMsg
	err = frame.Encode(s, pushOf(p.t.o.Group, &o.Message, b))
	release()
	if err != nil {
		return err
	}
	p.t.meters.pushed(int64(n), int64(len(b)))
	return sendError(s.SendMsg(&frame))
}

// sendError is nil for io.EOF: why the stream ended is what receiving it says.
func sendError(err error) error {
	if errors.Is(err, io.EOF) {
		return errStreamEnded
	}
	return err
}

var errStreamEnded = errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the peer has ended the stream")

// receive hands the node the peer's answers until the stream ends.
func (p *remote) receive(s ledgerv1.PushService_PushClient) error {
	for {
		r, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return errStreamEnded
		}
		if err != nil {
			return err
		}
		m, err := p.check(p.t.decoder.pushResponse(r))
		if err != nil {
			return err
		}
		p.worked()
		p.t.deliver(m)
	}
}

// check refuses an answer that another than the peer gave.
func (p *remote) check(m raft.Message, err error) (raft.Message, error) {
	if err == nil && m.From != p.id {
		err = ErrUnknownPeer.With("from", m.From).With("want", p.id)
	}
	return m, p.t.o.Refused.Count(err)
}

// work makes the calls of one lane, one after the other.
func (p *remote) work(ctx context.Context, lane chan raft.Message) {
	for {
		select {
		case m := <-lane:
			if err := p.call(ctx, &m); err != nil {
				p.failed(ctx, err)
				p.lost(&m)
			}
		case <-ctx.Done():
			return
		}
	}
}

// lost ends a read whose question has failed, so that its caller can try again at once: the node learns of it in no other way.
func (p *remote) lost(m *raft.Message) {
	if m.Type == raft.ReadIndex {
		p.t.deliver(raft.Message{
			Type: raft.ReadIndexAnswer, From: p.id, To: m.From, Term: m.Term, ReadID: m.ReadID, Nonce: m.Nonce, Refused: raft.NoLeader,
			Group: m.Group, Generation: m.Generation, FromKey: m.ToKey, ToKey: m.FromKey,
		})
	}
}

// call asks the peer and hands the node its answer.
func (p *remote) call(ctx context.Context, m *raft.Message) error {
	ctx, cancel := context.WithTimeout(ctx, p.t.o.CallTimeout)
	defer cancel()
	answer, err := p.ask(ctx, m)
	if err != nil {
		return err
	}
	p.worked()
	if answer.Type == 0 {
		return nil
	}
	if answer, err = p.check(answer, nil); err == nil {
		p.t.deliver(answer)
	}
	return err
}

// ask makes the call that m is; TakeLeadership has no answer.
func (p *remote) ask(ctx context.Context, m *raft.Message) (answer raft.Message, err error) {
	client, group, d := ledgerv1.NewElectionServiceClient(p.quick), p.t.o.Group, &p.t.decoder
	switch m.Type {
	case raft.Vote:
		r, err := client.Vote(ctx, voteOf(group, m))
		if err != nil {
			return answer, err
		}
		return d.voteAnswer(raft.VoteAnswer, r.GetEnvelope(), r.GetRefused())
	case raft.PreVote:
		r, err := client.PreVote(ctx, preVoteOf(group, m))
		if err != nil {
			return answer, err
		}
		return d.voteAnswer(raft.PreVoteAnswer, r.GetEnvelope(), r.GetRefused())
	case raft.Heartbeat:
		r, err := client.Heartbeat(ctx, heartbeatOf(group, m))
		if err != nil {
			return answer, err
		}
		return d.heartbeatAnswer(r)
	case raft.ReadIndex:
		r, err := client.ReadIndex(ctx, readIndexOf(group, m))
		if err != nil {
			return answer, err
		}
		return d.readIndexAnswer(r)
	case raft.Rejoin:
		r, err := client.Rejoin(ctx, &ledgerv1.RejoinRequest{Envelope: envelopeOf(group, m), Nonce: m.Nonce})
		if err != nil {
			return answer, err
		}
		return d.rejoinAnswer(r)
	default:
		_, err := client.TakeLeadership(ctx, &ledgerv1.TakeLeadershipRequest{Envelope: envelopeOf(group, m)})
		return answer, err
	}
}

// Status is a peer as this node's connections to it show it.
type Status struct {
	Address   string
	Connected bool  // both connections are up
	Dropped   int64 // messages that did not leave
	Err       error // the last thing that failed, nil if nothing did; and when
	ErrTime   time.Time
}

// Status returns what is known of a peer.
func (t *Transport) Status(id raft.NodeID) Status {
	p := t.remotes.all()[id]
	if p == nil {
		return Status{}
	}
	s := Status{
		Address: p.addr, Dropped: p.dropped.Load(),
		Connected: p.bulk.GetState() == connectivity.Ready && p.quick.GetState() == connectivity.Ready,
	}
	if f := p.failure.Load(); f != nil {
		s.Err, s.ErrTime = f.err, f.at
	}
	return s
}
