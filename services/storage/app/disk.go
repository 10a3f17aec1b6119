package app

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
)

const (
	// diskLookInterval is how often a storage looks whether its disk moves.
	diskLookInterval = time.Second
	// flushPatience is how long a flush may be overdue that no put waits for. It may have gigabytes to write.
	flushPatience = time.Minute
)

// standstill counts the looks in a row at which work was under way, and had not advanced.
type standstill struct {
	at    int64
	looks int
}

// look returns for how long the work has stood still. A process that was paused counts no look meanwhile.
func (s *standstill) look(underWay bool, at int64) time.Duration {
	if s.looks++; !underWay || at != s.at {
		s.at, s.looks = at, 0
	}
	return time.Duration(s.looks) * diskLookInterval
}

// watchDisk keeps diskStalled current until ctx ends, in every role and also without ha.failover.
func (a *app) watchDisk(ctx context.Context) error {
	var appends, flushes standstill
	flushDue := a.cfg.FlushCommitLogThoroughInterval + a.cfg.FlushIntervalCommitLog
	for backoff.Sleep(ctx, diskLookInterval) {
		_, busy, done := a.log.Health()
		flushed := a.log.Flushed().Load()
		ofAppends, ofFlushes := appends.look(busy, done), flushes.look(flushed < a.log.End(), flushed)
		a.diskStalled.Store(ofAppends > a.cfg.SyncFlushTimeout || ofFlushes > flushDue+flushPatience)
	}
	return nil
}

// diskReason returns why the disk takes no puts, or "". The link of a slave reports a full disk itself.
func (a *app) diskReason(writable bool) string {
	if a.diskStalled.Load() {
		return epoch.ReasonDiskStalled
	}
	if full, _, _ := a.log.Health(); full && writable {
		return epoch.ReasonDiskFull
	}
	return ""
}
