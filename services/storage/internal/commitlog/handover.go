package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/recovery"
)

// Unqueued sets the log offset from which on messages lack units in their queues; -1: none does. Close then leaves the abort file and the
// checkpoint so that RocketMQ builds the missing units, as it builds none after a clean stop.
func (l *Log) Unqueued(from int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unqueued = from
}

// closedAt is the content of the abort file after a clean stop of a log that ends at the offset. The file then exists for RocketMQ only.
func closedAt(end int64) string { return fmt.Sprintf("closed %d", end) }

// leaveAbort writes into the abort file that the log was closed in order. It overwrites the file in place, which works on a full disk; a
// torn write reads as a crash.
func (l *Log) leaveAbort() error {
	text := fmt.Appendf(nil, "%-36s\n", closedAt(l.Flushed().Load())) // as long as a boot id
	f, err := l.fsys.OpenFile(l.path(abortFile), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		err = durable.WriteFile(l.fsys, l.path(abortFile), text)
	} else if err == nil {
		_, err = f.WriteAt(text, 0)
		err = errors.Join(err, f.Truncate(int64(len(text))), f.Sync(), f.Close())
	}
	if err != nil && !errors.Is(err, vfs.ErrNoSpace) {
		return fmt.Errorf("write abort file: %w", err)
	}
	return nil
}

// lowerLogics has RocketMQ begin at the file that holds the log offset from, or before it. It begins at the last file whose first
// record is older than the checkpoint, by some slack; store times may go back where the master changes.
func (l *Log) lowerLogics(from int64) {
	stamp := l.cp.Get(checkpoint.Logics)
	for _, f := range l.queue.Files() {
		if f.Start() <= from {
			continue
		}
		if first, ok := recovery.FirstStamp(f); ok {
			stamp = min(stamp, first+recovery.Slack-1)
		}
	}
	l.cp.Set(checkpoint.Logics, stamp)
}

// SameRun reports whether the abort file is of a run of the machine (vfs.Run): an Open in that run truncates no record that follows a
// hole.
func SameRun(fsys vfs.FS, root, run string) (bool, error) {
	l := Log{fsys: fsys, root: root, o: Options{BootID: run}}
	var r Recovery
	_, err := l.readAbort(&r)
	return r.SameBoot, err
}

// Closed reports whether a folder's log was closed in order, and whether its abort file is only there for RocketMQ.
func Closed(fsys vfs.FS, root string) (clean, left bool, err error) {
	l := Log{fsys: fsys, root: root}
	var r Recovery
	text, err := l.readAbort(&r)
	if err != nil || r.Clean {
		return r.Clean, false, err
	}
	c, err := checkpoint.Load(fsys, l.path(checkpointFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, false, nil
	}
	if err != nil {
		return false, false, err
	}
	end, ours := c.Flushed()
	left = ours && text == closedAt(end)
	return left, left, nil
}
