package commitlog

import (
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/recovery"
)

// recover finds the end of the log, truncates what lies after it and fills in r.
func (l *Log) recover(r *Recovery) error {
	flushed, ours := l.cp.Flushed()
	r.Taken = !ours
	limit, known := l.cp.WriteLimit()
	if !known {
		limit = 0
	}
	if files := l.queue.Files(); len(files) > 0 {
		w, from := recovery.Find(files, recovery.Hints{
			Clean: r.Clean, SameBoot: r.SameBoot, Flushed: flushed, HasFlushed: ours, WriteLimit: limit,
			OnDisk: min(l.cp.Get(checkpoint.Physic), l.cp.Get(checkpoint.Logics)),
		})
		if l.unqueued >= 0 && w.End > flushed { // a RocketMQ before 5.0 finds the abort file there and does not write it anew
			r.Clean, l.unqueued, limit = false, -1, 0
			w, from = recovery.Find(files, recovery.Hints{Flushed: flushed, HasFlushed: ours})
		}
		r.FirstOffset, r.ScannedFrom, r.End, r.Rot = files[0].Start(), files[from].Start(), w.End, w.Damage
		l.lastStamp = w.Stamp
		r.Unfinished = recovery.Unfinished(l.queue.Find(w.End), w.End)
		if ours && flushed > w.End && flushed >= r.Unfinished {
			r.Lost = flushed - w.End
		}
		if !w.Clean {
			r.Lost = max(r.Lost, recovery.Unreadable(l.queue.Find(w.End), w.End))
			var err error
			if r.TruncatedBytes, err = truncateBehind(files, w.End, limit, !r.Clean && !r.SameBoot); err != nil {
				return err
			}
		}
		if err := l.queue.SyncRange(r.ScannedFrom, r.End); err != nil {
			return err
		}
		if ours && !r.Clean { // what is behind Flushed may be what a failed sync left
			if err := l.queue.Renew(flushed, r.End); err != nil && !vfs.IsScarce(err) { // a full copy-on-write disk: it was synced above
				return err
			}
		}
	} else if ours {
		r.Lost = flushed
	}
	r.CheckpointReadable = r.End
	saved := l.cp.Get(checkpoint.Confirm)
	if saved >= 0 && ours { // RocketMQ 5 leaves the start of the record that was the last at its own start
		r.CheckpointReadable = max(r.FirstOffset, min(saved, r.End))
	}
	// From now on the checkpoint is ours, and 0 in it says that nothing was readable yet.
	l.cp.Set(checkpoint.Confirm, r.CheckpointReadable)
	l.cp.SetFlushed(r.End, 0)
	l.cp.SetWriteLimit(r.End + writeLimitStep)
	return nil
}

// truncateBehind makes zeros of all after end, and returns how many bytes it found there. Where the machine went down,
// pages beyond the write limit may have reached the disk before a higher limit did: they are cleared unread.
func truncateBehind(files []*mappedfile.File, end, limit int64, machineDown bool) (int64, error) {
	if machineDown && limit > 0 {
		limit = max(limit, end+writeLimitStep)
		if err := recovery.ClearFrom(files, limit); err != nil {
			return 0, err
		}
	}
	return recovery.ZeroAfter(files, end, limit)
}

// CompleteEnd returns the offset after the last complete record. It is below End where a slave's stream has stopped inside a
// record: before this node writes records of its own the log must be truncated there.
// known is 0, or where a record near the end begins. That spares the walk through the last file when the log is
// complete; no truncation relies on it.
func (l *Log) CompleteEnd(known int64) (int64, error) {
	end := l.End()
	f := l.queue.Find(end - 1)
	if f == nil {
		return end, nil
	}
	if !f.Acquire() {
		return 0, ErrTruncating.With("offset", end).WithRetry(retryTruncating)
	}
	defer f.Release()
	b, n := f.BytesFrom(0, end-f.Start())[:end-f.Start()], 0
	mappedfile.Guard([]*mappedfile.File{f}, func() {
		from := int(known - f.Start())
		if from > 0 && from <= len(b) && recovery.CompleteRecords(b[from:], known) == len(b)-from {
			n = len(b)
		} else {
			f.Load(0, int64(len(b)), int64(len(b)))
			n = recovery.CompleteRecords(b, f.Start())
		}
	})
	if len(b)-n < record.BlankSize && end == f.End() {
		return end, nil // too small a rest for a blank known
	}
	return f.Start() + int64(n), nil
}
