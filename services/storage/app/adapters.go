package app

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// The types in this file adapt one package's values to another package's interfaces.

// sink is the log that a slave appends to.
type sink struct {
	*commitlog.Log
	sync bool
}

// Report is what the slave may confirm.
func (s sink) Report() *watermark.Mark {
	if s.sync {
		return s.Flushed()
	}
	return s.Written()
}

// maxUnwrittenUnits is the memory for the units of the messages that are under way when the disk runs full, bytes.
const maxUnwrittenUnits = 16 << 20

func (a *app) queuesLackSpace() bool { return a.queues.LacksSpace() || a.dispatch.LacksSpace() }

// storeLog is the log that puts append to.
type storeLog struct {
	*commitlog.Log
	queuesLackSpace func() bool
}

// AppendGroup refuses messages that consumers could not read, although the log's reserved file would take them.
func (l storeLog) AppendGroup(batches []*commitlog.Batch) (int, error) {
	if l.queuesLackSpace() {
		return 0, vfs.ErrNoSpace
	}
	return l.Log.AppendGroup(batches)
}

// logIsNearlyFull reports whether the largest put could fail for want of a further file.
func (a *app) logIsNearlyFull() bool { return !a.log.HasRoom(int64(a.maxMessage())) }

// roleLog is the log for package mastership. Its truncations also truncate what is derived from the log.
type roleLog struct {
	commitlog.Intact
	dispatch *derived.Dispatcher
	damage   *check.DamageList
	dedup    *dedup.Filter
	queues   *queue.Set
}

func (l roleLog) Rollback(to, epoch, keep int64) error {
	_, err := l.Log.Rollback(to, epoch, keep)
	return err
}

func (l roleLog) RecordStart(offset int64) (int64, error) { return l.dispatch.RecordStart(offset) }

func (l roleLog) CompleteEnd() (int64, error) {
	return l.Intact.CompleteEnd(l.dispatch.Dispatched().Load())
}

func (l roleLog) Ready() error { return l.dispatch.Ready() }

// Health counts the disk as full once the queues find no space: the log's reserved file may last for hours more.
func (l roleLog) Health() (full, busy bool, done int64) {
	full, busy, done = l.Log.Health()
	return full || l.dispatch.Full() || l.queues.LacksSpace(), busy, done
}

func (l roleLog) Truncate(to int64) error {
	defer l.damage.BeginTruncation()()
	if err := l.Log.Truncate(to); err != nil {
		return err
	}
	l.damage.RemoveFromOffset(to)
	defer l.dedup.Truncated(to)
	return l.dispatch.Truncated(to)
}

func (l roleLog) Reset(start int64) error {
	defer l.damage.BeginTruncation()()
	if err := l.Log.Reset(start); err != nil {
		return err
	}
	l.damage.RemoveFromOffset(0)
	defer l.dedup.Truncated(0)
	return l.dispatch.Reset(start)
}

// links are the links to slaves as mastership opens and ends them.
type links struct {
	*replication.Master
	*app
}

// Prepare builds the queues from all that is readable: a folder that RocketMQ wrote is read through once. Then it
// reads the queue offsets that puts go on with.
func (l links) Prepare(ctx context.Context) error {
	if err := l.dispatch.CatchUp(ctx, l.log.Readable().Load()); err != nil {
		return err
	}
	return l.store.BeginEpoch(l.dispatch.Dispatched().Load(), l.log.End())
}

// flusher flushes log and queues.
type flusher struct {
	log    *commitlog.Log
	queues *queue.Set
}

func (f flusher) FlushNow(ctx context.Context) (int64, error) {
	n, err := f.log.FlushNow(ctx)
	return n, errors.Join(err, f.queues.Flush())
}
