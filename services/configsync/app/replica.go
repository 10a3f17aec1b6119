package app

import (
	"github.com/tandemlog/tandem/services/configsync/internal/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// openReplica supplies the tables. The accounts and the coordinator supply their versions when they are opened.
func (a *app) openReplica() error {
	a.replica = replica.New(replica.Options{
		Peers: a.cfg.others(), LeadingEpoch: a.role.LeadingEpoch, StorageRole: a.source.Role, Tracer: a.tracer(),
	})
	a.replica.Supply(replica.Topics, a.syncer.Source(entry.Topics))
	a.replica.Supply(replica.Groups, a.syncer.Source(entry.Groups))
	a.replica.Supply(replica.Offsets, a.syncer.Source(entry.ConsumerOffsets))
	a.replica.Supply(replica.DelayOffsets, a.syncer.Source(entry.DelayOffsets))
	return nil
}
