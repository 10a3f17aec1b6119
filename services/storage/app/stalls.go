package app

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

const (
	// lookInterval is how often a storage looks whether its disk and its slaves move.
	lookInterval = time.Second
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
	return time.Duration(s.looks) * lookInterval
}

// stalls says what keeps puts waiting for longer than they may.
type stalls struct{ disk, slaves atomic.Bool }

// watchStalls keeps a.stalls current until ctx ends, in every role and also without ha.failover.
func (a *app) watchStalls(ctx context.Context) error {
	var appends, flushes, acks standstill
	flushDue := a.cfg.FlushCommitLogThoroughInterval + a.cfg.FlushIntervalCommitLog
	for backoff.Sleep(ctx, lookInterval) {
		_, busy, done := a.log.Health()
		flushed := a.log.Flushed().Load()
		ofAppends, ofFlushes := appends.look(busy, done), flushes.look(flushed < a.log.End(), flushed)
		a.stalls.disk.Store(ofAppends > a.cfg.SyncFlushTimeout || ofFlushes > flushDue+flushPatience)
		acked := a.master.Acked(a.cfg.HA.Required).Load()
		awaited := a.cfg.HA.MasterRole == syncMaster && acked < a.log.End()
		a.stalls.slaves.Store(acks.look(awaited, acked) > a.cfg.SlaveTimeout)
	}
	return nil
}

// diskReason returns why the disk takes no puts, or "". The link of a slave reports a full disk itself.
func (a *app) diskReason(writable bool) string {
	if a.stalls.disk.Load() {
		return epoch.ReasonDiskStalled
	}
	if full, _, _ := a.log.Health(); full && writable {
		return epoch.ReasonDiskFull
	}
	return ""
}

// noteStall gives a reason to a slave for which puts wait in vain. Its link may look healthy for 15 s more.
func (a *app) noteStall(s *replication.SlaveStatus) {
	if a.stalls.slaves.Load() && s.Reason == "" && s.InSync && s.Acked <= a.master.Acked(a.cfg.HA.Required).Load() {
		s.Reason = "NO_PROGRESS"
		s.Remedy = "it has confirmed nothing within slaveTimeout: look at the network, and at the slave's disk and log"
	}
}
