package produce

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// ErrReplaced says that another master was found while the storage of this process had a put.
var ErrReplaced = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
	grpcx.UnreachableText+"the node has not confirmed the put, and another node is master")

// ErrEpochEnded is the cause of an unknown outcome when the master has lost its role during the put.
var ErrEpochEnded = sendgroup.ErrEpochEnded

const (
	// coresPerShard sets the number of links to a storage. A link encodes on one core, and more links make smaller
	// groups.
	coresPerShard = 4
	// minUnderWay is the bytes of puts that are always admitted. overloadedWait is how long the admitted puts wait while
	// the broker group is overloaded. It keeps the longest ordinary way to the slaves busy, with room to spare.
	minUnderWay, overloadedWait = 512 << 10, time.Second
	// largePutShard is the link for large puts, which would hold up the others.
	largePutShard = -1
)

// Appender stores messages at the master of a broker group. Its methods may be called concurrently.
type Appender struct {
	// Admission counts the puts under way, in the unit of WorkOf. A caller that can refuse a send asks it first.
	Admission *admission.Queue

	storageClient   client.Carrier
	network         *network.Network
	linksPerStorage uint32
	largeBatchSlots *semaphore.Weighted // It bounds the memory of large batches.

	mu         sync.Mutex
	masterAddr string // It is the address that SetMaster was last given.
	links      map[linkKey]*storageLink
	largePuts  map[uint32]int // It counts the large puts that are under way, by their ShardKey.
	closed     bool
}

type linkKey struct {
	addr             string
	inProcessStorage sendgroup.SessionOpener // It is nil if the node is reached over gRPC.
	shard            int
}

// NewAppender returns the Appender for the storages of a client, in the process that has the network.
func NewAppender(n *network.Network, c *client.Client) *Appender {
	return &Appender{
		storageClient: c.Carrier(), network: n, linksPerStorage: uint32(max(runtime.GOMAXPROCS(0)/coresPerShard, 1)),
		largeBatchSlots: semaphore.NewWeighted(packedbatch.Room), links: map[linkKey]*storageLink{},
		largePuts: map[uint32]int{}, Admission: admission.NewQueue(minUnderWay, overloadedWait),
	}
}

// SetMaster records the address at which the master has been found. The storage of this process is called without gRPC
// only while it is that master. After a change of the master, its pending tries fail, as its disk may hang.
func (a *Appender) SetMaster(addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.masterAddr = addr
	a.storageClient.SetMaster(addr)
	for key, l := range a.links {
		switch {
		case key.addr == addr:
			continue
		case key.inProcessStorage != nil:
			l.cancel(ErrReplaced)
		default: // The stream ends after its last answer. While it is open, the client keeps asking for its node's status.
			l.close(errNotQueued)
		}
		delete(a.links, key)
	}
}

// Close fails the puts that are under way, and all later ones.
func (a *Appender) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for _, l := range a.links {
		l.cancel(client.ErrClosed)
	}
}

// linkToMaster returns a shard's link to the node that is taken for the master. It does not wait for a connection.
func (a *Appender) linkToMaster(shard int) (*storageLink, error) {
	addr, err := a.storageClient.Master()
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil, client.ErrClosed
	}
	key := linkKey{addr: addr, shard: shard}
	if addr == a.masterAddr {
		key.inProcessStorage, _ = a.network.Nodes().At(addr).(sendgroup.SessionOpener)
	}
	if l := a.links[key]; l != nil && l.closeReason() == nil {
		return l, nil
	}
	l := openLink(key, a.Admission.Progressed, func(ctx context.Context, l *storageLink) error {
		if key.inProcessStorage != nil {
			return l.runInProcess(ctx, key.inProcessStorage)
		}
		return l.runOverStream(ctx, a.storageClient)
	})
	a.links[key] = l
	return l, nil
}

func (a *Appender) countLargePut(sender uint32, change int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.largePuts[sender] += change; a.largePuts[sender] == 0 {
		delete(a.largePuts, sender)
	}
}

func (a *Appender) hasLargePuts(sender uint32) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.largePuts[sender] > 0
}

// StartFirstTries begins the first tries of one sender's puts together, and never waits. The TryListener learns of the
// end of each try, perhaps before this call returns, and then calls EndFirstTry. The call does not keep the slice.
func (a *Appender) StartFirstTries(shard uint32, from TryListener, tries []*Try) {
	for _, t := range tries {
		t.listener = from
	}
	if l, err := a.linkToMaster(int(shard % a.linksPerStorage)); err == nil {
		tries = l.enqueue(tries)
	}
	for _, t := range tries {
		t.err = errNotQueued
	}
	notifyListeners(tries)
}

// PrepareFirstTry makes t the first try of a put, for StartFirstTries. It reports false for a large put, which only
// Append takes. The context must have a deadline.
func (a *Appender) PrepareFirstTry(ctx context.Context, p *Put, t *Try) bool {
	p.EnsurePutID()
	if p.isLarge() {
		return false
	}
	ctx, t.putSpan = a.assignIDsAndSpan(ctx, p)
	t.prepare(ctx, p)
	t.admitted = a.Admission.Enter(p.Sender, int64(t.estimatedBytes))
	return true
}

// EndFirstTry takes the outcome of a put's first try, and never waits. If the try is confirmed, the put has ended, and
// the storage no longer reads its messages. Otherwise the caller must pass the put to Append.
func (a *Appender) EndFirstTry(p *Put, t *Try) (results []*client.Result, confirmed bool) {
	p.Trail.add(t)
	if !t.isConfirmed() {
		p.failedTry = t
		return nil, false
	}
	a.Admission.Leave(t.admitted, admission.Done)
	a.endSpan(t.putSpan, p, t.results, nil)
	return t.results, true
}

// assignIDsAndSpan gives a put the ids and the span that all its tries share. The span is nil without a recorded trace.
func (a *Appender) assignIDsAndSpan(ctx context.Context, p *Put) (_ context.Context, span trace.Span) {
	if p.RetryPolicy != NoRetry {
		p.EnsurePutID()
		p.addMissingUniqueKeys()
	}
	if trace.SpanFromContext(ctx).IsRecording() {
		ctx, span = a.storageClient.StartSpan(ctx, p.Messages[0].Topic, len(p.Messages))
		span.SetAttributes(attribute.String("messaging.system", "rocketmq")) // as in the other spans of a proxy
		p.injectTraceContext(ctx)
	}
	return ctx, span
}

// Append returns a result for each message when it is as safe as the master is set up to make it. After an error
// nothing is stored, unless the error is client.ErrOutcomeUnknown. It returns when ctx ends, whatever the disk does.
func (a *Appender) Append(ctx context.Context, p *Put) ([]*client.Result, error) {
	var span trace.Span
	var admitted admission.Entry
	r, first := putRetrier{Appender: a, put: *p}, p.failedTry
	if first == nil {
		admitted = a.Admission.Enter(p.Sender, int64(p.estimatedBytes()))
		ctx, span = a.assignIDsAndSpan(ctx, &r.put)
	} else {
		p.failedTry, admitted, span = nil, first.admitted, first.putSpan
		if span != nil {
			ctx = trace.ContextWithSpan(ctx, span)
		}
	}
	results, err := r.run(ctx, first)
	a.Admission.Leave(admitted, outcomeOf(ctx, results, err))
	a.endSpan(span, &r.put, results, err)
	return results, err
}

// endSpan ends a span from assignIDsAndSpan, unless it is nil.
func (a *Appender) endSpan(span trace.Span, p *Put, results []*client.Result, err error) {
	if span != nil {
		a.storageClient.EndSpan(span, p.Messages[0].Proto(), results, err)
	}
}

// outcomeOf says what the end of a put shows about the load.
func outcomeOf(ctx context.Context, results []*client.Result, err error) admission.Outcome {
	if err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) || errdefs.ReasonOf(err) == grpcx.ErrOverloaded.Reason {
			return admission.Late
		}
		return admission.Failed
	}
	switch results[0].GetStatus() {
	case client.StatusOK:
		return admission.Done
	case client.StatusFlushDiskTimeout, client.StatusFlushSlaveTimeout:
		return admission.Late
	default:
		return admission.Failed
	}
}
