package coordinator

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// lateAnswerWait is how long the answer to an abandoned call of Lease is awaited. After that its lease has run out.
const lateAnswerWait = 10 * time.Second

// lease calls Lease at the node that leads, and also returns when its last try began.
func (c *Client) lease(
	ctx context.Context, r *Request, waitEnd, effortEnd time.Time,
) (resp *configsyncv1.LeaseResponse, asked time.Time, err error) {
	firstID, tries := rand.Uint64()|1, uint32(0)
	err = c.leaders.do(ctx, effortEnd, func(n *node) error {
		return c.afterReplay(ctx, n, func() (err error) {
			if asked = time.Now(); r.Ordered || r.Lite {
				c.journal.usedAt.Store(asked)
			}
			resp, err = c.leaseAt(ctx, n, &configsyncv1.LeaseRequest{
				Group: r.Group, Topic: r.Topic, QueueId: r.QueueID, ClientId: r.ClientID, AttemptId: r.AttemptID,
				MaxMessages: r.MaxMessages, Invisible: durationpb.New(r.Invisible), Renew: r.Renew,
				Wait: durationpb.New(max(0, time.Until(waitEnd))), Ordered: r.Ordered, MaxAttempts: r.MaxAttempts,
				Start: r.Start, StartLocal: r.StartLocal, Filter: cmp.Or(r.Filter, r.Tags), Caller: c.journal.caller,
				MinConsumeTimeout: durationpb.New(r.MinConsumeTimeout), Lite: r.Lite, LiteToken: r.LiteToken,
				FilterDigest: r.FilterDigest, CallId: firstID + uint64(tries), FailedTries: tries,
			})
			tries++
			return err
		})
	})
	if err == nil && resp.StandIn == nil {
		c.journal.answered(time.Now())
	}
	if err != nil && c.life.Err() != nil {
		return nil, asked, nodes.ErrClosed
	}
	return resp, asked, err
}

// leaseAt makes one call of Lease. Over gRPC that call outlives ctx, because an answer may be on its way. Its messages
// would be hidden from the group until their lease runs out, so they are given back.
func (c *Client) leaseAt(
	ctx context.Context, n *node, req *configsyncv1.LeaseRequest,
) (*configsyncv1.LeaseResponse, error) {
	if local := c.leaders.inProcess(n); local != nil {
		lease := func(ctx context.Context) (*configsyncv1.LeaseResponse, error) { return local.Lease(ctx, req) }
		return nodes.InProcess(ctx, c.leaders.Set, n.addr, n.watch, lease)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	answers, abandoned := make(chan leaseAnswer), make(chan struct{})
	isStarted := c.spawn(func() {
		defer cancel()
		defer context.AfterFunc(c.life, cancel)()
		grpcx.GrowStack()
		resp, err := c.leaders.leaseOverGRPC(lasting, n, req)
		select {
		case answers <- leaseAnswer{resp, err}:
		case <-abandoned:
			c.returnLease(Request{Group: req.GetGroup(), Topic: req.GetTopic()}, resp)
		}
	})
	if !isStarted {
		cancel()
		return nil, nodes.ErrClosed
	}
	select {
	case answer := <-answers:
		return answer.resp, answer.err
	case <-ctx.Done():
	case <-c.closing:
	}
	close(abandoned)
	go endLease(lasting, cancel, n, req)
	return nil, cmp.Or(ctx.Err(), error(nodes.ErrClosed))
}

type leaseAnswer struct {
	resp *configsyncv1.LeaseResponse
	err  error
}

// endLease asks for the answer to the call of Lease that has this context, and cancels that call if the node
// cannot be asked or no answer comes.
func endLease(lasting context.Context, cancel context.CancelFunc, n *node, req *configsyncv1.LeaseRequest) {
	defer cancel()
	ctx, stop := context.WithTimeout(lasting, lateAnswerWait)
	defer stop()
	end := &configsyncv1.EndLeaseRequest{Group: req.GetGroup(), CallId: req.GetCallId()}
	// It is repeated, because it has no effect until the other call has begun to wait.
	for pause := (backoff.Backoff{Min: 100 * time.Millisecond, Max: time.Second}); ; {
		if _, err := n.service.EndLease(ctx, end); err != nil || !pause.Wait(ctx) {
			return
		}
	}
}

// returnLease gives back all messages of a lease that nobody waits for. It works while the client closes.
func (c *Client) returnLease(r Request, lease *configsyncv1.LeaseResponse) {
	f := fetch{c: c, req: &r, lease: lease}
	for _, leased := range lease.GetRuns() {
		f.giveBack(leased, leased.GetQueueOffset())
	}
	if len(f.back) > 0 {
		_ = c.send(c.life, &round{reports: f.back}) // If this fails, the lease runs out.
	}
}

func (l *leaders) leaseOverGRPC(
	ctx context.Context, n *node, req *configsyncv1.LeaseRequest,
) (*configsyncv1.LeaseResponse, error) {
	conn, err := l.acquire(n)
	if err != nil {
		return nil, err
	}
	defer l.release(conn)
	stream, err := conn.Lease(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv()
	if err == nil {
		_, _ = stream.Recv() // This is the end of the stream. The lease holds however it ends.
	}
	return resp, err
}
