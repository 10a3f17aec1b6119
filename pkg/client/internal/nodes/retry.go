package nodes

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	// LongestPause bounds the pause between two tries: a call has seconds, and a node that is back is to be found in one.
	LongestPause = 500 * time.Millisecond
	// MaxHops bounds the changes of the node that are made without a pause.
	MaxHops = 4
	// triesPerPause is how often a pause is made before it doubles. A crashed master is replaced within the first few.
	triesPerPause = 2
	// shortestTry is the time before the end in which another try is not worth it.
	shortestTry = 50 * time.Millisecond
)

// Reasons of errors that say or name who takes changes.
const (
	ReasonNotMaster      = errdefs.ReasonNotMaster
	ReasonNotLeader      = "NOT_LEADER"
	ReasonNoConfigMaster = "NO_CONFIG_MASTER"
	ReasonNoLeader       = "NO_LEADER"
)

// Cluster is the nodes of a service, one of which takes changes: the master, or the leader.
type Cluster[N comparable] interface {
	// Get returns the same node for the same address.
	Get(addr string) (N, error)
	// Find asks the nodes which one takes changes, and notes it.
	Find(ctx context.Context) (N, error)
	// Moved notes that addr takes changes.
	Moved(addr string)
	// Reconnect lets connections that wait after a failure try at once.
	Reconnect()
}

// Retry decides when and where a call is tried again. It is not for concurrent use.
type Retry[N comparable] struct {
	// AwaitService goes on also where other services answer at all addresses.
	AwaitService bool

	all     Cluster[N]
	onRetry func(error, time.Duration)
	hops    int
	tries   int
	until   time.Time
	wait    *wait // nil until the call has waited
}

// NewRetry returns a retry that ends after limit; onRetry is called before each pause and may be nil.
func NewRetry[N comparable](all Cluster[N], limit time.Duration, onRetry func(err error, pause time.Duration)) *Retry[N] {
	return &Retry[N]{all: all, onRetry: onRetry, until: time.Now().Add(limit)}
}

// Next returns the node for the next try, or the last error. Another node than from is tried at once, the same one, and
// whatever comes after a few hops, only after a pause.
func (r *Retry[N]) Next(ctx context.Context, from N, last error) (N, error) {
	began := time.Now()
	n, err := r.next(tracing.Untraced(ctx), from, last)
	r.Waited(began, last, err)
	return n, err
}

func (r *Retry[N]) next(ctx context.Context, from N, last error) (N, error) {
	var none N
	if IsDenial(last) {
		return none, last
	}
	if errdefs.ReasonOf(last) == reasonQuota && from != none { // a search would only add to the load
		if pause, ok := r.pause(last); !ok || !backoff.Sleep(ctx, pause) {
			return none, last
		}
		return from, nil
	}
	if addr := Named(last); addr != "" && r.hops < MaxHops {
		if n, err := r.all.Get(addr); err != nil || n != from {
			r.hops++
			r.all.Moved(addr)
			return n, err
		}
	}
	n, err := r.all.Find(ctx)
	if err == nil && n != from && r.hops < MaxHops {
		r.hops++
		return n, nil
	}
	for ; ; r.tries++ {
		if IsDenial(err) {
			return none, err
		}
		if err != nil && ctx.Err() == nil {
			last = saysMore(last, err)
		}
		pause, ok := r.pause(last)
		if !ok || errors.Is(err, ErrClosed) || IsWrongService(err) && !r.AwaitService {
			return none, last
		}
		if r.onRetry != nil {
			r.onRetry(last, pause)
		}
		r.all.Reconnect()
		if !backoff.Sleep(ctx, pause) {
			return none, last
		}
		r.hops = 0
		if n, err = r.all.Find(ctx); err == nil {
			return n, nil
		}
	}
}

// pause returns how long to wait before the next try: shorter as the end comes near, so that the last one is close to it.
func (r *Retry[N]) pause(last error) (time.Duration, bool) {
	left := time.Until(r.until)
	pause := min(Backoff(r.tries/triesPerPause), LongestPause, left/2)
	if e := errdefs.As(last); e != nil {
		pause = max(pause, e.RetryAfter)
	}
	return pause, pause < left && left > shortestTry
}

// saysMore prefers what the search found over the failure of one node; it speaks of all of them.
func saysMore(call, search error) error {
	switch errdefs.ReasonOf(call) {
	case ReasonNotMaster, ReasonNotLeader, ErrNoMaster.Reason, ReasonNoConfigMaster, ReasonNoLeader,
		grpcx.ReasonUnreachable, roster.ErrOtherGroup.Reason:
		return search
	}
	if call == nil || errors.Is(search, ErrClosed) {
		return search
	}
	return call
}

// Named returns the address of the master or leader that err names, or "".
func Named(err error) string {
	e := errdefs.As(err)
	if e == nil {
		return ""
	}
	addr := ""
	switch e.Reason {
	case ReasonNotMaster:
		addr = e.Meta["master"]
	case ReasonNotLeader:
		addr = e.Meta["leader_address"]
	}
	if CheckAddress(addr) != nil {
		return ""
	}
	return addr
}
