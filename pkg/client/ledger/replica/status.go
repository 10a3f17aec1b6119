package replica

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// probeInterval is the pause between two questions for the commit index that only serve Status.
	probeInterval = time.Second
	// mostProbes bounds the answers that a lagging replica remembers.
	mostProbes = 600
	// readyWithin is the staleness from which on a replica is not ready. An election takes less.
	readyWithin = 5 * time.Second
)

// Status is what a replica knows about itself.
type Status struct {
	// Ready says that the replica runs, has a complete state, and has a Staleness of less than 5 s.
	Ready bool
	// Err is ErrStopped with its cause, or nil while the replica has not stopped.
	Err error
	// Applied is the index of the last entry that the state contains, and Committed the ledger's commit index as the
	// replica has last seen it. Both are -1 at first.
	Applied, Committed int64
	// Staleness says that the state contains all that was committed that long ago. The replica asks the ledger once a
	// second, so a healthy one has up to a second. It grows while the replica lags or is cut off.
	Staleness time.Duration
	// Waiting counts the commands that were submitted here, and are not applied yet.
	Waiting int
	// Saved is the replica's own last snapshot. Published is the last complete one that it has seen in the log, which
	// needs no entry before its Index.
	Saved, Published SnapshotStatus
	// Diverged says that this replica and another one have had different results at one of the last two snapshots.
	Diverged bool
	// OldFormat says that the log has the format of version 0.9.0, which has no batches and no checksums.
	OldFormat bool
}

// SnapshotStatus describes a snapshot. It is the zero value if there is none.
type SnapshotStatus struct {
	Index, Bytes int64
	// Time is when this replica has saved, loaded or seen the snapshot.
	Time time.Time
}

// probeAnswer is the commit index at a time.
type probeAnswer struct {
	at        time.Time
	committed int64
}

// progress collects what Status and the metrics report.
type progress struct {
	commands atomic.Int64 // It counts those that this replica has passed, including duplicates.

	mu               sync.Mutex
	probes           []probeAnswer // The state has not reached these.
	currentAt        time.Time     // The state has all that was committed then.
	caughtUp         bool          // It has reached a probe.
	saved, published SnapshotStatus
}

func (p *progress) noteSaved(mark, size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.saved = SnapshotStatus{Index: mark, Bytes: size, Time: time.Now()}
}

func (p *progress) notePublished(e end) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.published = SnapshotStatus{Index: e.mark, Bytes: e.size, Time: time.Now()}
}

func (p *progress) noteProbe(answer probeAnswer, applied int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probes = append(p.probes[:min(len(p.probes), mostProbes)], answer)
	p.passProbes(applied)
}

// passProbes drops the probes that the state has reached. The caller holds mu.
func (p *progress) passProbes(applied int64) {
	for i, answer := range slices.Backward(p.probes) {
		if answer.committed <= applied {
			p.currentAt, p.caughtUp, p.probes = answer.at, true, p.probes[i+1:]
			return
		}
	}
}

// probe asks for the commit index until ctx ends.
func (r *Replica) probe(ctx context.Context) {
	for more := true; more; more = backoff.Sleep(ctx, probeInterval) {
		asked := time.Now()
		if bounds, err := r.bounds(ctx); err == nil {
			r.progress.noteProbe(probeAnswer{asked, bounds.GetCommittedIndex()}, r.next.Load()-1)
		}
	}
}

// Status returns at once, and asks nobody. Use its Ready for a readiness probe.
func (r *Replica) Status() Status {
	next := r.next.Load()
	s := Status{
		Err: r.stopped(), Applied: max(next-1, -1), Diverged: r.agreement.differs(), OldFormat: r.format.Load() == firstFormat,
	}
	s.Committed, _ = r.questions.lastCommitted()
	s.Committed = max(s.Committed, s.Applied)
	s.Waiting, _ = r.queue.counts()
	p := &r.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passProbes(next - 1)
	s.Staleness, s.Saved, s.Published = time.Since(p.currentAt), p.saved, p.published
	s.Ready = s.Err == nil && p.caughtUp && s.Staleness < readyWithin && !r.restoring.Load()
	return s
}
