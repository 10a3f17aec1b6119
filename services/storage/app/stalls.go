package app

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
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

// stalls says what keeps puts waiting for longer than they may, and whether the disk will soon refuse them.
type stalls struct {
	disk, slaves atomic.Bool
	forecast     atomic.Pointer[storagev1.DiskForecast]
}

// watchStalls keeps a.stalls current until ctx ends, in every role and also without ha.failover.
func (a *app) watchStalls(ctx context.Context) error {
	var forecasting sync.WaitGroup // apart from the looks, as it reads the disk, which may hang
	defer forecasting.Wait()
	forecasting.Go(func() { a.forecastDisk(ctx) })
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

// diskReason returns why the disk takes no puts, or "", and what to do. The link of a slave reports a full disk itself.
func (a *app) diskReason(writable bool) (reason, remedy string) {
	full, _, _ := a.log.Health()
	switch err := a.log.Refusal(); {
	case a.stalls.disk.Load():
		reason = epoch.ReasonDiskStalled
	case !writable:
	case err != nil && vfs.IsScarce(err):
		for _, scarce := range []*errdefs.Error{vfs.ErrNoDescriptor, vfs.ErrNoMemory} {
			if errors.Is(err, scarce) {
				return scarce.Reason, scarce.Remedy
			}
		}
	case err != nil:
		return "APPEND_FAILED", "give the user of this process the right to write in its data directory: " + err.Error()
	case full, a.queuesLackSpace():
		reason = epoch.ReasonDiskFull
	}
	return reason, mastership.DefaultRemedy(reason)
}

// noteStall gives a reason to a slave for which puts wait in vain. Its link may look healthy for 15 s more.
func (a *app) noteStall(s *replication.SlaveStatus) {
	if a.stalls.slaves.Load() && s.Reason == "" && s.InSync && s.Acked <= a.master.Acked(a.cfg.HA.Required).Load() {
		s.Reason = "NO_PROGRESS"
		s.Remedy = "it has confirmed nothing within slaveTimeout: look at the network, and at the slave's disk and log"
	}
}
