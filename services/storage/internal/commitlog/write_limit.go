package commitlog

import (
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// writeLimitStep is how many bytes beyond the end of the log the write limit is set. A start after a crash reads at
// most that much in vain.
const writeLimitStep = 32 << 20

// extend makes sure, before the log is written up to to, that the write limit in the checkpoint covers that, with room
// for a blank record. It does not sync: a start after the end of the process finds the limit in the page cache, and
// one after a crash of the machine does not rely on it. mu is held.
func (l *Log) extend(to int64) error {
	to += record.BlankSize
	if to <= l.writeLimit {
		return nil
	}
	l.cp.SetWriteLimit(to + writeLimitStep)
	if err := l.cp.WriteUnsynced(); vfs.IsScarce(err) {
		return err
	} else if err != nil {
		return l.fail(err)
	}
	l.writeLimit = to + writeLimitStep
	return nil
}
