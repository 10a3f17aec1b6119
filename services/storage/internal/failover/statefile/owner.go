package statefile

import (
	"errors"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// ErrOtherBroker says that a folder does not belong to the configured broker. Metadata: the names of both.
var ErrOtherBroker = errdefs.New(errdefs.FailedPrecondition, "OTHER_BROKER", "the folder is that of another broker").
	WithRemedy("where storePathRootDir, brokerClusterName or brokerName is wrong, set it right; where the broker was renamed, run " +
		"`storage adopt` or `broker adopt` with this configuration once, on each of its nodes")

// BrokerGroup names a broker group, whose nodes have one log. The zero value is none.
type BrokerGroup struct{ Cluster, Name string }

func (b BrokerGroup) String() string { return b.Name + " of " + b.Cluster }

// owningGroup returns the broker of the folder: none when it is new, when RocketMQ wrote it, and when the lineage is
// lost. The backup does not count, as it may be older than a ReassignFolder.
func (f *Files) owningGroup() BrokerGroup {
	l, _, backup, err := f.readLineage()
	if err != nil || backup {
		return BrokerGroup{}
	}
	return BrokerGroup{l.Cluster, l.BrokerName}
}

// CheckOwner refuses a folder that another broker has used last, or whose lineage this version cannot read.
func (f *Files) CheckOwner(b BrokerGroup) error {
	if _, _, _, err := f.readLineage(); errors.Is(err, epoch.ErrBadLineage) {
		return err
	}
	if was := f.owningGroup(); was != (BrokerGroup{}) && was != b {
		return ErrOtherBroker.With("cluster", was.Cluster).With("broker", was.Name).With("configured_cluster", b.Cluster).With("configured_broker", b.Name)
	}
	return nil
}

// ReassignFolder assigns the folder root to b and returns its broker before. A folder without a broker stays so. It
// fails while a process uses the folder.
func ReassignFolder(fsys vfs.FS, root string, b BrokerGroup) (was BrokerGroup, err error) {
	if _, err := fsys.Stat(root); err != nil {
		return was, err
	}
	lock, err := durable.Lock(fsys, filepath.Join(root, "lock"))
	if err != nil {
		return was, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	f := New(fsys, root)
	if was = f.owningGroup(); was == (BrokerGroup{}) || was == b {
		return was, nil
	}
	next := f.lastSaved.Clone()
	next.Cluster, next.BrokerName = b.Cluster, b.Name
	return was, f.writeLineage(next)
}
