package commitlog

import (
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// reachStep is how far the reach is set beyond the end of the log, and so what a start after a crash reads in vain at
// most, bytes.
const reachStep = 32 << 20

// extend makes sure, before the log is written up to to, that the reach in the checkpoint covers that, with room for a
// blank record. It does not sync: a start after the end of the process finds the reach in the page cache, and one after
// a crash of the machine does not rely on it. mu is held.
func (l *Log) extend(to int64) error {
	to += record.BlankSize
	if to <= l.reach {
		return nil
	}
	l.cp.SetWriteLimit(to + reachStep)
	if err := l.cp.WriteUnsynced(); vfs.IsScarce(err) {
		return err
	} else if err != nil {
		return l.fail(err)
	}
	l.reach = to + reachStep
	return nil
}
