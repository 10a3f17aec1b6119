package client

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/turn"
)

// Carrier is for Tandem's proxy, which carries its puts to the master by itself. It shares the client's connections,
// its search for the master, and its judgement of errors. Applications use a Producer.
type Carrier struct{ c *Client }

// Carrier returns the client's Carrier.
func (c *Client) Carrier() Carrier { return Carrier{c} }

// Master returns the address of the node that is taken for the master. It asks no node.
func (c Carrier) Master() (string, error) {
	n, err := c.c.nodes.Guess()
	if err != nil {
		return "", err
	}
	return n.Addr, nil
}

// SetMaster takes the node with that address for the master.
func (c Carrier) SetMaster(addr string) { c.c.nodes.Moved(addr) }

// Connection returns the connection to a node. Its calls end when the broker group goes on without that node.
func (c Carrier) Connection(addr string) (grpc.ClientConnInterface, error) {
	n, err := c.c.nodes.Get(addr)
	if err != nil {
		return nil, err
	}
	return n.Watch(), nil
}

// PutAt makes one call of Put or PutBatch at a node, and reports whether the request may have left this process. The
// turn of ctx learns when the messages are in the log.
func (c Carrier) PutAt(
	ctx context.Context, addr string, messages []*Message, isBatch bool,
) (results []*Result, left bool, err error) {
	n, err := c.c.nodes.Get(addr)
	if err != nil {
		return nil, false, err
	}
	var to peer.Peer
	t := turn.From(ctx)
	opts := []grpc.CallOption{grpc.Peer(&to)}
	if t != nil {
		opts = append(opts, grpcx.OnHeader{Arrived: t.Try().Appended})
	}
	if !isBatch {
		resp, err := n.Msg.Put(ctx, &storagev1.PutRequest{Message: messages[0], EarlyHeader: t != nil}, opts...)
		return []*Result{resp.GetResult()}, attempt.HasLeft(&to), err
	}
	b := batch{p: &Producer{c: c.c}, messages: messages, began: time.Now()}
	if len(messages) > packedbatch.MaxUnpacked {
		b.packed, err = packedbatch.Pack(messages)
	}
	if err == nil {
		_, err = b.try(ctx, n, false, opts...)
	}
	return b.results, attempt.HasLeft(&to), err
}

// TryFailure says what the error of one try means for a put.
type TryFailure struct {
	// Err is the error, with the node's address.
	Err error
	// Passes says that the messages are not stored, and that another try may succeed.
	Passes bool
	// MayBeStored says that the outcome is unknown.
	MayBeStored bool
}

// Judge explains the error of a try at a node. left says whether the request may have reached that node.
func (Carrier) Judge(addr string, err error, left bool) TryFailure {
	err = nodes.Explain(err, addr)
	verdict := attempt.Judge(err, left)
	return TryFailure{Err: err, Passes: verdict == attempt.TryAgain, MayBeStored: verdict == attempt.Unknown}
}

// StartSpan starts the span of a put, as a Producer does.
func (c Carrier) StartSpan(ctx context.Context, topic string, messages int) (context.Context, trace.Span) {
	return c.c.spans.Start(ctx, topic, messages)
}

// EndSpan ends that span with the put's first message, and with its results or its error.
func (Carrier) EndSpan(span trace.Span, first *Message, results []*Result, err error) {
	var result *Result
	if err == nil {
		result = results[0]
	}
	endPutSpan(span, first, result, err)
}

// Search looks for the master between the tries of one put. It is not for concurrent use.
type Search struct {
	all   nodes.Storages
	retry *nodes.Retry[*nodes.Node]
}

// Search begins a search. A patient one lasts until the deadline of ctx, and any other takes only a master that is
// named or found at once.
func (c Carrier) Search(ctx context.Context, patient bool) Search {
	limit := time.Duration(-1)
	if deadline, ok := ctx.Deadline(); ok && patient {
		limit = time.Until(deadline)
	}
	r := nodes.NewRetry(c.c.nodes, limit, nil)
	r.AwaitService = true
	return Search{c.c.nodes, r}
}

// Next returns nil when the next try may go to Carrier.Master, after a failure at the node with that address.
func (s Search) Next(ctx context.Context, from string, failure error) error {
	n, err := s.all.Get(from)
	if err == nil {
		_, err = s.retry.Next(ctx, n, failure)
	}
	return err
}

// Waited notes for the trace that the put has waited for the search of another put. Both errors may be nil.
func (s Search) Waited(since time.Time, cause, failure error) { s.retry.Waited(since, cause, failure) }

// End records the span of the search, if the put has waited and ctx has a recorded trace.
func (s Search) End(ctx context.Context) { s.retry.TraceWait(ctx, nodes.WaitForMaster) }
