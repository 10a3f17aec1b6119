package app

import (
	"cmp"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/repair"
)

// newRepairer wires scrub and repair.
func (a *app) newRepairer() (*repair.Repairer, error) {
	return repair.New(repair.Options{
		Identity: epoch.PromiseRequest{
			Cluster: a.cfg.BrokerClusterName, BrokerName: a.cfg.BrokerName, NodeID: a.cfg.BrokerID,
		},
		Epochs:         func() epochs.History { return a.role.State().Lineage.Epochs },
		MaxBackupBytes: int64(a.cfg.HA.RollbackKeep),
		Scrubber:       a.scrubs, Queues: unitRepairer{a}, PeerClient: a.peers, Damage: a.damage, OnReplaced: a.archiveRepair,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "repair"),
	}, a.log)
}

// archiveRepair has the archive compared with a repaired range of the log.
func (a *app) archiveRepair(from, to int64) {
	if a.archiver != nil {
		a.archiver.OnLogRepaired(from, to)
	}
}

// unitRepairer writes units again, durably.
type unitRepairer struct{ *app }

func (m unitRepairer) Repair(from, to int64) (int, error) {
	n, err := m.dispatch.Repair(m.queues, from, to)
	if n > 0 && err == nil {
		err = m.queues.Flush()
	}
	return n, cmp.Or(err, m.reindexWaiting(from, to))
}

// reindexWaiting has the index of waiting messages read what it may have passed over, or misread, in a repaired range.
func (m unitRepairer) reindexWaiting(from, to int64) error {
	at, err := m.dispatch.RecordStart(from)
	records, start, found := derived.Records{Viewer: m.log, End: m.log.End}, at, false
	for before := int64(-1); err == nil && !found && before < at && at < to; {
		before = at
		at, err = records.Scan(at, func(v *record.View) { found = found || v.PhysicalOffset < to && waiting.Concerns(v) })
	}
	if found {
		m.waiting.Rewind(start)
	}
	return err
}
