package share

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// openTimeout is how long a server has to say that it takes shared calls.
	openTimeout = 3 * time.Second
	// How long a server is not asked again that has refused, one that has said nothing, and one that was not reached
	// or takes no calls now.
	refusedFor = 5 * time.Minute
	silentFor  = time.Minute
	awayFor    = time.Second
	// mostLanes bounds the kinds of calls that share: a program that makes up a new one for each call would have no
	// gain.
	mostLanes = 64
	// An only caller gets a stream after seriesLength calls that began at most seriesGap apart. For fewer calls it is
	// not worth opening, and each stream in use reduces the window that a server gives the others.
	seriesLength = 64
	seriesGap    = 20 * time.Millisecond
)

// Stream is the client's end of a stream that answers calls in their order. One goroutine sends, another one receives.
type Stream[Q, A any] interface {
	// LeastTime is how long a caller has to wait for an answer at least, to learn what it would of a call made alone.
	LeastTime() time.Duration
	// Encode returns the next request for SendMsg. It keeps no reference to the calls: a caller who gives up may change
	// its message at once. It must not block.
	Encode(calls []Q) (any, error)
	SendMsg(request any) error
	Recv() (Answers[A], error)
	CloseSend() error
}

// Answers is what a stream receives at a time.
type Answers[A any] struct {
	Results []A // of the oldest calls that have none
	// Calls and Bytes that the stream should have under way at most; 0: it does not say.
	Calls, Bytes int
	Closing      bool // no more calls should be sent
}

// Lane batches calls with equal options to one server. All methods may be called concurrently.
type Lane[Q, A any] struct {
	o       Options[Q, A]
	callers atomic.Int32
	open    atomic.Pointer[carrier[Q, A]] // nil: none
	calls   sync.Pool

	mu      sync.Mutex
	opening bool
	notYet  time.Time // when a stream may be opened again
	last    time.Time // when an only caller began its last call
	series  int       // such calls in a row
}

// Options of a Lane.
type Options[Q, A any] struct {
	// Open opens a stream and returns when the server has said that it takes calls.
	Open func(ctx context.Context) (Stream[Q, A], error)
	// MaxCalls and MaxBytes bound what is sent at a time.
	MaxCalls, MaxBytes int
	// NotTaken returns the number of the first call, counted from 1, that was certainly not carried out when a stream
	// ended with this error; 0: it is not known.
	NotTaken func(error) uint64
}

// Lanes are those to one server, by what the calls on each have in common. The zero value is empty.
type Lanes[K comparable, Q, A any] struct {
	mu  sync.RWMutex
	all map[K]*Lane[Q, A]
}

// Get returns the lane of a kind of calls, made now if there is none; nil, whose calls all go alone, where there are
// too many.
func (g *Lanes[K, Q, A]) Get(kind K, options func() Options[Q, A]) *Lane[Q, A] {
	g.mu.RLock()
	l := g.all[kind]
	g.mu.RUnlock()
	if l != nil {
		return l
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if l = g.all[kind]; l == nil && len(g.all) < mostLanes {
		if g.all == nil {
			g.all = map[K]*Lane[Q, A]{}
		}
		l = New(options())
		g.all[kind] = l
	}
	return l
}

// New makes a lane; it opens nothing yet.
func New[Q, A any](o Options[Q, A]) *Lane[Q, A] {
	l := &Lane[Q, A]{o: o}
	l.calls.New = func() any { return &call[Q, A]{done: make(chan struct{}, 1)} }
	return l
}

// Enter says that a caller has begun a call, and reports whether it should use a stream: there are other callers or
// calls are frequent, and one is open. Where it is not, Enter has it opened, and does not wait. Leave ends the call.
func (l *Lane[Q, A]) Enter() (share bool) {
	if l == nil || l.callers.Add(1) == 1 && !l.frequent() {
		return false
	}
	if l.open.Load() == nil {
		l.prepare()
		return false
	}
	return true
}

// frequent counts the call of an only caller, and reports whether it continues a long series.
func (l *Lane[Q, A]) frequent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.last) > seriesGap {
		l.series = 0
	}
	l.last, l.series = now, min(l.series, seriesLength)+1
	return l.series > seriesLength
}

// Leave is the end of what Enter began.
func (l *Lane[Q, A]) Leave() {
	if l != nil {
		l.callers.Add(-1)
	}
}

// Result says what became of a call.
type Result uint8

// Results.
const (
	Alone    Result = iota // it was not carried out, and has to be made by itself
	Answered               // there is an answer
	GivenUp                // the caller's time was over, or it was cancelled, before the call was sent
	Lost                   // it was sent, and there is no answer
)

// Outcome of a call.
type Outcome[Q, A any] struct {
	Result Result
	Answer A
	Err    error // of GivenUp and Lost
	// Stream and Number say where the call was sent, and as which one, counted from 1.
	Stream Stream[Q, A]
	Number uint64
}

// MayShare reports whether a call with this context may share a stream: what gRPC would send along for it alone would
// be lost.
func MayShare(ctx context.Context) bool {
	if trace.SpanContextFromContext(ctx).IsSampled() || baggage.FromContext(ctx).Len() > 0 {
		return false
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	return len(md) == 0
}

// Do carries a call of that many bytes over the stream that is open, until ctx ends or the limit has passed.
func (l *Lane[Q, A]) Do(ctx context.Context, limit time.Duration, request Q, bytes int) Outcome[Q, A] {
	if l == nil {
		return Outcome[Q, A]{}
	}
	s := l.open.Load()
	if s == nil || limit < s.stream.LeastTime() || ctx.Err() != nil {
		return Outcome[Q, A]{}
	}
	c := l.calls.Get().(*call[Q, A]) //nolint:errcheck // the pool holds nothing else
	c.request, c.bytes, c.deadline = request, bytes, time.Since(s.opened)+min(limit, forever)
	if s.add(c) {
		s.await(ctx, c)
	}
	out := c.outcome
	*c = call[Q, A]{done: c.done}
	l.calls.Put(c)
	return out
}

// prepare begins to open a stream, unless that is done, being done or was in vain not long ago.
func (l *Lane[Q, A]) prepare() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.opening && l.open.Load() == nil && time.Now().After(l.notYet) {
		l.opening = true
		go l.run()
	}
}

// run opens a stream and serves it to its end.
func (l *Lane[Q, A]) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	patience := time.AfterFunc(openTimeout, cancel)
	stream, err := l.o.Open(ctx)
	silent := !patience.Stop()
	var s *carrier[Q, A]
	l.mu.Lock()
	l.opening = false
	switch {
	case silent:
		l.notYet = time.Now().Add(silentFor)
	case errors.Is(err, io.EOF), errdefs.ClassOf(err) == errdefs.Unavailable:
		l.notYet = time.Now().Add(awayFor)
	case err != nil:
		l.notYet = time.Now().Add(refusedFor)
	default:
		s = newCarrier(l, stream)
		l.open.Store(s)
	}
	l.mu.Unlock()
	if s == nil {
		return
	}
	wrote := make(chan struct{})
	go func() {
		defer close(wrote)
		s.write()
	}()
	s.read()
	cancel()
	<-wrote
}
