package clonecheck

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// maxEntries bounds both the callers and the addresses of a Registry. The oldest entry makes room.
	maxEntries = 256
	// reportAfter is the number of refusals that show a running duplicate. A single one may concern the late call of a
	// process that has ended.
	reportAfter = 2
)

// Options configures a Registry.
type Options struct {
	// Probe asks the process at an address for its state.
	Probe func(ctx context.Context, address string) (epoch.PeerState, error)
	// RequireProbeAnswer says that no caller counts before it has answered at its address.
	RequireProbeAnswer bool
	// CallerTTL is for how long after its last call a process is taken to be running.
	CallerTTL time.Duration
	Log       *slog.Logger
}

// Registry remembers who has called, and who has answered at which address. It is safe for concurrent use.
type Registry struct {
	opts Options

	mu              sync.Mutex // guards the following fields and each history; never held during a call
	logicalClock    LogicalTime
	probeAnswers    map[string]probeAnswer
	historyByCaller map[Caller]*callHistory
}

// callHistory is what is known of the calls of one process.
type callHistory struct {
	firstCallSeq  LogicalTime
	lastCall      time.Time
	addressProbed bool // The address was probed because of this caller.
	refusalCount  int  // how often the caller was refused since it was last admitted
	remedy        string
}

// DuplicateReport describes a duplicate that is running.
type DuplicateReport struct {
	Caller
	Remedy string
}

// New makes an empty Registry.
func New(o Options) *Registry {
	return &Registry{opts: o, probeAnswers: map[string]probeAnswer{}, historyByCaller: map[Caller]*callHistory{}}
}

// NextProbeSeq numbers a probe of an address before it is sent. ObserveProbe needs that number.
func (r *Registry) NextProbeSeq() LogicalTime {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logicalClock++
	return r.logicalClock
}

// ObserveProbe records which process has answered a probe of an address.
func (r *Registry) ObserveProbe(address string, asked LogicalTime, h epoch.PeerState, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.probeAnswers[address]
	switch class := errdefs.ClassOf(err); {
	case asked < last.probeSeq:
	case err == nil:
		if !known {
			evictOldest(r.probeAnswers, func(a, b probeAnswer) int { return cmp.Compare(a.probeSeq, b.probeSeq) })
		}
		r.probeAnswers[address] = probeAnswer{asked, h.NodeID, h.ProcessID}
	case !r.opts.RequireProbeAnswer && (class == errdefs.Unauthenticated || class == errdefs.PermissionDenied):
		delete(r.probeAnswers, address) // While ACLs are being turned on, calls may pass in one direction only.
	}
}

// evictOldest removes the oldest entry of a map that is full.
func evictOldest[K comparable, V any](all map[K]V, byAge func(a, b V) int) {
	if len(all) >= maxEntries {
		delete(all, slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b K) int { return byAge(all[a], all[b]) }))
	}
}

// AddressOf returns the one of these addresses at which a node has last answered, or "".
func (r *Registry) AddressOf(nodeID int64, among []string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, address := range among {
		if last, known := r.probeAnswers[address]; known && last.nodeID == nodeID {
			return address
		}
	}
	return ""
}

// recordCall returns the history of a caller. r.mu is held.
func (r *Registry) recordCall(c Caller) *callHistory {
	h := r.historyByCaller[c]
	if h == nil {
		evictOldest(r.historyByCaller, func(a, b *callHistory) int { return a.lastCall.Compare(b.lastCall) })
		r.logicalClock++
		h = &callHistory{firstCallSeq: r.logicalClock}
		r.historyByCaller[c] = h
	}
	h.lastCall = time.Now()
	return h
}

// CheckWithoutProbe records a call, and judges it by the answers so far.
func (r *Registry) CheckWithoutProbe(c Caller) Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	return judge(c, r.recordCall(c).firstCallSeq, r.probeAnswers[c.Address], r.opts.RequireProbeAnswer)
}

// Check returns the verdict on a caller. It first probes the address if the caller is new, absent or a duplicate.
func (r *Registry) Check(ctx context.Context, c Caller, timeout time.Duration) Verdict {
	return r.checkAndProbeIf(ctx, c, timeout, Absent, Duplicate)
}

// CheckAllowingAbsent is Check for a call that is served even if the caller is Absent. A silent address delays only its
// first call.
func (r *Registry) CheckAllowingAbsent(ctx context.Context, c Caller, timeout time.Duration) Verdict {
	return r.checkAndProbeIf(ctx, c, timeout, Duplicate)
}

func (r *Registry) checkAndProbeIf(ctx context.Context, c Caller, timeout time.Duration, doubtful ...Verdict) Verdict {
	verdict := r.CheckWithoutProbe(c)
	if verdict == Listed || c.ProcessID == 0 || !slices.Contains(doubtful, verdict) && !r.needsFirstProbe(c) {
		return verdict
	}
	call, cancel := context.WithTimeout(tracing.Untraced(ctx), timeout)
	defer cancel()
	asked := r.NextProbeSeq()
	h, err := r.opts.Probe(call, c.Address)
	r.ObserveProbe(c.Address, asked, h, err)
	r.mu.Lock()
	r.recordCall(c).addressProbed = ctx.Err() == nil
	r.mu.Unlock()
	return r.CheckWithoutProbe(c)
}

// needsFirstProbe reports whether the address of a caller has yet to be asked. An address that is in no list is
// asked only to decide between two processes.
func (r *Registry) needsFirstProbe(c Caller) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recordCall(c).addressProbed {
		return false
	}
	for other, h := range r.historyByCaller {
		if other.NodeID == c.NodeID && other.Address == c.Address && other.ProcessID != c.ProcessID &&
			r.hasCalledRecently(h) {
			return true
		}
	}
	return !c.AddressUnlisted
}

func (r *Registry) hasCalledRecently(h *callHistory) bool {
	return time.Since(h.lastCall) <= r.opts.CallerTTL
}

// RecordRefusal records that a caller was refused as a duplicate.
func (r *Registry) RecordRefusal(c Caller, remedy string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.recordCall(c)
	h.remedy = remedy
	if h.refusalCount++; h.refusalCount == reportAfter {
		r.opts.Log.Warn("two processes call as one node", "reason", epoch.ReasonSameNode, "node", c.NodeID, "remedy", remedy)
	}
}

// RecordAdmission records that a caller is no longer refused.
func (r *Registry) RecordAdmission(c Caller) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recordCall(c).refusalCount = 0
}

// Admit returns why a call is refused, or nil. A decisive call, such as a candidacy, needs a trusted caller.
func (r *Registry) Admit(c Caller, verdict Verdict, decisive bool) error {
	switch {
	case verdict == Duplicate:
		refusal := verdict.Refusal(c)
		r.RecordRefusal(c, refusal.Remedy)
		return refusal
	case verdict == Absent && decisive:
		return verdict.Refusal(c)
	case verdict == Listed && !c.AddressUnlisted:
		r.RecordAdmission(c)
	}
	return nil
}

// Duplicates returns the refused processes that still call, by node id.
func (r *Registry) Duplicates() (all []DuplicateReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, h := range r.historyByCaller {
		if h.refusalCount >= reportAfter && r.hasCalledRecently(h) {
			all = append(all, DuplicateReport{c, h.remedy})
		}
	}
	slices.SortFunc(all, func(a, b DuplicateReport) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Remedy, b.Remedy))
	})
	return all
}
