package ledger

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// AppenderOptions say how appends are made; the zero value is usable.
type AppenderOptions struct {
	// NoKey appends without an idempotence key: an append whose outcome is unknown is not sent again.
	NoKey bool
	// Channel is stored with each entry; 54444D00 to 54444DFF (hex) are Tandem's.
	Channel int32
	// RetryFor bounds the time in which an append is tried again, over whatever keeps it from being acknowledged. 0: until the
	// deadline of the call, for a Sender Options.Timeout without progress; negative: only a leader that is named or found at
	// once is tried.
	RetryFor time.Duration
	// OnRetry is called with the error that keeps entries from being acknowledged, and for how long they pause before the next try; may be nil.
	// It is called by the goroutine of the append or of Run.
	OnRetry func(err error, pause time.Duration)

	// MaxInFlight and MaxInFlightBytes bound the entries (and the bytes of their bodies) of a Sender that have no outcome yet;
	// 0: 4,096 and 16 MiB.
	MaxInFlight      int
	MaxInFlightBytes int
	// MaxBatch and MaxBatchBytes bound one request of a Sender; 0: 512 entries and 256 KiB. The node's own limits hold too.
	MaxBatch      int
	MaxBatchBytes int
}

func (o AppenderOptions) withDefaults() AppenderOptions {
	o.MaxInFlight = cmp.Or(max(o.MaxInFlight, 0), 4096)
	o.MaxInFlightBytes = cmp.Or(max(o.MaxInFlightBytes, 0), 16<<20)
	o.MaxBatch = cmp.Or(max(o.MaxBatch, 0), 512)
	o.MaxBatchBytes = cmp.Or(max(o.MaxBatchBytes, 0), 256<<10)
	return o
}

// Appender appends entries, each once. All methods may be called concurrently.
type Appender struct {
	c    *Client
	o    AppenderOptions
	id   []byte // nil with NoKey
	last atomic.Uint64
}

// Appender returns an appender with an id of its own.
func (c *Client) Appender(o AppenderOptions) *Appender {
	a := &Appender{c: c, o: o.withDefaults()}
	if !o.NoKey {
		a.id = newID()
	}
	return a
}

// idSize is the length of a client's id in bytes.
const idSize = 16

// newID returns a random id of a client.
func newID() []byte {
	id := make([]byte, idSize)
	_, _ = rand.Read(id) // never fails; crypto/rand ends the process instead
	return id
}

// Append appends one entry and returns when it is committed; see the package comment for the three outcomes. Calls that are made at the
// same time share a stream, unless NoKey is set.
func (a *Appender) Append(ctx context.Context, body []byte) (*Result, error) {
	ctx, span := a.c.tracer.Start(ctx, "append", single...)
	result, err := a.append(ctx, body)
	if err == nil {
		a.c.appended.Store(int64(time.Since(a.c.dialed)))
	}
	endSpan(span, err)
	return result, err
}

func (a *Appender) append(ctx context.Context, body []byte) (*Result, error) {
	t := &try{a: a, began: time.Now()}
	if a.id != nil {
		n, err := a.c.nodes.Guess()
		if err != nil {
			return nil, err
		}
		l := a.c.lane(n, a.o.Channel)
		defer l.Leave()
		if l.Enter() {
			if r := t.shared(ctx, n, l, body); r != nil {
				return r, nil
			}
		}
	}
	return t.alone(ctx, body)
}

// alone appends one entry in a call by itself.
func (t *try) alone(ctx context.Context, body []byte) (*Result, error) {
	a := t.a
	var result *Result
	t.f = func(ctx context.Context, n *group.Node, key *ledgerv1.IdempotenceKey, opt grpc.CallOption) (int64, error) {
		resp, err := n.Ledger.Append(ctx, &ledgerv1.AppendRequest{
			Body: body, Channel: a.o.Channel, Key: key, GroupId: a.c.nodes.ID(),
		}, opt)
		result = resp
		return resp.GetCommittedIndex(), err
	}
	if err := t.do(ctx, [][]byte{body}); err != nil {
		return nil, err
	}
	return result, nil
}

// AppendBatch appends entries in one call and returns when all are committed. After ErrAppendUnknown a first part of them may
// stand, and the rest not.
func (a *Appender) AppendBatch(ctx context.Context, bodies [][]byte) (*BatchResult, error) {
	return (&try{a: a, began: time.Now()}).batch(ctx, bodies)
}

func (t *try) batch(ctx context.Context, bodies [][]byte) (*BatchResult, error) {
	a := t.a
	if len(bodies) == 0 {
		return nil, errdefs.Invalid("bodies", "is empty")
	}
	ctx, span := a.c.tracer.Start(ctx, "append", spanOptions(len(bodies))...)
	var result *BatchResult
	t.f = func(ctx context.Context, n *group.Node, key *ledgerv1.IdempotenceKey, opt grpc.CallOption) (int64, error) {
		resp, err := n.Ledger.AppendBatch(ctx, &ledgerv1.AppendBatchRequest{
			Bodies: bodies, Channel: a.o.Channel, Key: key, GroupId: a.c.nodes.ID(),
		}, opt)
		if err == nil && len(resp.GetIndexes()) != len(bodies) {
			return -1, errdefs.Newf(errdefs.Unknown, "", "%d indexes for %d entries", len(resp.GetIndexes()), len(bodies))
		}
		result = resp
		return resp.GetCommittedIndex(), err
	}
	err := t.do(ctx, bodies)
	endSpan(span, err)
	if err != nil {
		return nil, err
	}
	return result, nil
}

// call is one try at a node; it returns the reported commit index.
type call func(context.Context, *group.Node, *ledgerv1.IdempotenceKey, grpc.CallOption) (int64, error)

// single has the options for the span of an append of one entry.
var single = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(
	attribute.String("messaging.system", "tandem"), attribute.String("messaging.operation.name", "append"),
	attribute.String("messaging.operation.type", "send"))}

// spanOptions returns the options for the span of a batch of n entries.
func spanOptions(n int) []trace.SpanStartOption {
	return append(slices.Clip(single), trace.WithAttributes(attribute.Int("messaging.batch.message_count", n)))
}

// try is an append on its way.
type try struct {
	a     *Appender
	f     call
	began time.Time
	key   *ledgerv1.IdempotenceKey // nil: none, or none yet
	maybe bool                     // an earlier try may have come through
	fresh bool                     // the key's index has been refused once
	last  error                    // how a try ended that was made before do; nil: there was none

	given   bool   // the key is the caller's, so its index must stay
	groupID uint64 // of the ledger that a given key was made for; 0: any
	failed  bool   // the last try has failed, and not for too much load
}

// do carries an append out at the leader, found again as often as the options allow.
func (t *try) do(ctx context.Context, bodies [][]byte) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, t.began.Add(t.a.c.o.Timeout))
		defer cancel()
	}
	bounds, err := t.a.c.limits(ctx)
	if err != nil {
		return err
	}
	t.a.c.raise(bounds.GetCommittedIndex())
	for i, b := range bodies {
		if err := checkBody(b, bounds); err != nil {
			if len(bodies) > 1 {
				err = err.With("entry", i)
			}
			return err
		}
	}
	taken, err := t.a.c.awaitWindow(ctx, bodies)
	if err != nil {
		return err
	}
	defer t.a.c.window.Release(taken)
	if t.given {
		return t.runGiven(ctx)
	}
	if t.a.id != nil && t.key == nil {
		n := uint64(len(bodies))
		t.key = &ledgerv1.IdempotenceKey{ClientId: t.a.id, Sequence: t.a.last.Add(n) - n + 1, AfterIndex: t.a.c.committed.Load()}
	}
	return t.run(ctx)
}

func (t *try) run(ctx context.Context) error {
	deadline, _ := ctx.Deadline() // the caller gave it one
	limit := cmp.Or(t.a.o.RetryFor, time.Until(deadline))
	r := nodes.NewRetry(t.a.c.nodes, limit, t.a.o.OnRetry)
	defer r.TraceWait(ctx, nodes.WaitForLeader)
	n, err := t.a.c.nodes.Guess()
	if err == nil && t.last != nil {
		n, err = r.Next(ctx, n, t.last)
	}
	for err == nil {
		var v attempt.Verdict
		if v, err = t.once(ctx, n); err == nil {
			t.a.c.nodes.Moved(n.Addr)
			return nil
		}
		t.failed = errdefs.ClassOf(err) != errdefs.ResourceExhausted
		t.maybe = t.maybe || v == attempt.Unknown
		if v == attempt.NotStored || v == attempt.Unknown && t.key == nil {
			break
		}
		n, err = r.Next(ctx, n, err)
	}
	if t.maybe && !errors.Is(err, ErrAppendUnknown) {
		return ErrAppendUnknown.Wrap(err)
	}
	return err
}

// once tries it at a node, and says what a failure means.
func (t *try) once(ctx context.Context, n *group.Node) (attempt.Verdict, error) {
	// After a failure the index may be from a node that is behind.
	if t.mayRenew() && (t.failed || t.a.c.stale()) {
		if err := t.a.c.renew(ctx, n); err != nil {
			return attempt.TryAgain, err
		}
	}
	if t.mayRenew() {
		t.key.AfterIndex = t.a.c.committed.Load()
	}
	one, cancel := ctx, context.CancelFunc(func() {})
	if t.key != nil {
		one, cancel = context.WithTimeout(ctx, t.a.c.o.TryTimeout)
	}
	defer cancel()
	var to peer.Peer
	committed, err := t.f(one, n, t.key, grpc.Peer(&to))
	if err == nil {
		t.a.c.learn(committed)
		return attempt.NotStored, nil
	}
	err = nodes.Explain(err, n.Addr)
	v := judge(err, attempt.HasLeft(&to))
	switch {
	case v == attempt.NotStored && one.Err() != nil && ctx.Err() == nil: // the try's own time was up before it left
		v = attempt.TryAgain
	case t.mayRenew() && needsNewIndex(err) && !t.fresh:
		t.fresh, v = true, attempt.TryAgain
	}
	return v, err
}

// mayRenew reports whether nothing that could be stored was sent with the key, so that a later index is as true.
func (t *try) mayRenew() bool { return t.key != nil && !t.given && !t.maybe }

// ask asks a node for its bounds, and learns its commit index.
func (c *Client) ask(ctx context.Context, n *group.Node) (*Bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, c.o.TryTimeout)
	defer cancel()
	b, err := n.Ledger.GetBounds(ctx, &ledgerv1.GetBoundsRequest{Consistency: Local})
	if err != nil {
		return nil, nodes.Explain(err, n.Addr)
	}
	c.learn(b.GetCommittedIndex())
	c.bounds.Store(b)
	return b, nil
}

// checkBody holds a body against the limits that a node has reported.
func checkBody(body []byte, b *Bounds) *errdefs.Error {
	switch limit := b.GetMaxBodySize(); {
	case len(body) == 0:
		return errdefs.Invalid("body", "is empty")
	case limit > 0 && int64(len(body)) > limit:
		return errdefs.Invalid("body", "has %d bytes, at most %d are taken", len(body), limit).
			WithRemedy("split it, or raise maxBodySize in the configuration of all nodes")
	}
	return nil
}

func endSpan(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.RecordError(err)
		span.SetStatus(codes.Error, errdefs.ReasonOf(err))
		span.SetAttributes(attribute.String("error.type", cmp.Or(errdefs.ReasonOf(err), "_OTHER")))
	}
	span.End()
}
