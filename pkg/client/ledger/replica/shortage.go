package replica

import (
	"context"
	"sync"
	"time"
)

const (
	// snapshotsAfterShortage is how many snapshots go ahead of commands after the ledger was full. The first one may be
	// nearly complete by then.
	snapshotsAfterShortage = 2
	// longestSnapshotGap is how long commands wait for the next entry of a snapshot, whose replica may have stopped.
	longestSnapshotGap = 2 * objectionTime
)

// shortage lets snapshots go ahead of commands while the ledger's disks are short of room. Commands could otherwise take
// the room that the snapshot needs, and only a complete snapshot allows the next purge.
type shortage struct {
	patience time.Duration // It is longestSnapshotGap.

	mu         sync.Mutex
	snapshots  int       // So many snapshots still go ahead.
	progressAt time.Time // It is when the last part of an incomplete snapshot was applied, or zero.
}

// noteFull says that a member's disk is full.
func (s *shortage) noteFull() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshots = snapshotsAfterShortage
}

// noteProgress says that the log has a further part of a snapshot.
func (s *shortage) noteProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progressAt = time.Now()
}

// noteEnd says that a snapshot is complete.
func (s *shortage) noteEnd() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshots, s.progressAt = max(s.snapshots-1, 0), time.Time{}
}

// holdsUntil returns the time until which commands wait. It lies in the past if they need not.
func (s *shortage) holdsUntil() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.snapshots == 0 {
		return time.Time{}
	}
	return s.progressAt.Add(s.patience)
}

// yieldToSnapshot waits while a snapshot goes ahead of other entries.
func (r *Replica) yieldToSnapshot(ctx context.Context) {
	for ctx.Err() == nil && r.stopped() == nil {
		next, until := r.next.Load(), r.shortage.holdsUntil()
		if !time.Now().Before(until) {
			return
		}
		_ = r.next.WaitUntil(ctx, next+1, until) // The next turn meets each reason for an error.
	}
}
