package app

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/configlink"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// openConfigLink makes the connection to the config sync node, if there is one, and what watches that node.
func (a *app) openConfigLink() (err error) {
	c := a.cfg
	if c.ConfigSync.Address != "" {
		if a.syncConn, err = a.dialer.Dial(c.ConfigSync.Address); err != nil {
			return err
		}
		a.env.Defer("config sync connection", func(error) error { return a.syncConn.Close() })
	}
	a.configLink, err = configlink.New(configlink.Options{
		Cluster: c.BrokerClusterName, BrokerName: c.BrokerName, NodeID: c.BrokerID,
		ConfigSyncAddress: c.ConfigSync.Address, FetchStatus: a.askConfigSync,
		StorageRole: a.linkRole, TopicTable: a.topics, FS: a.fs, Root: c.StorePathRootDir,
		AutoFailover: c.HA.Failover, ConfigSyncTimeout: c.HA.ConfigSyncTimeout,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "configlink"),
	})
	return err
}

func (a *app) askConfigSync(ctx context.Context) (*configsyncv1.StatusResponse, error) {
	a.syncConn.ResetConnectBackoff() // the link has its own, which is shorter
	return configsyncv1.NewConfigAdminServiceClient(a.syncConn).Status(ctx, &configsyncv1.StatusRequest{})
}

func (a *app) linkRole() configlink.StorageRole {
	st := a.role.State()
	r := configlink.StorageRole{
		LogID: a.shownLogID(st), SiteGeneration: epochs.GenerationOf(st.Lineage.HighestEpoch().Number),
	}
	if st.Writable {
		r.WritableEpoch = st.Lineage.Epochs.Last().Epoch
	} else {
		r.IsConnectedSlave = st.Upstream.State == replication.LinkInSync && len(a.cfg.HA.Peers) > 0
	}
	return r
}

// configSyncStatus is nil where no config sync node is known. A slave of a RocketMQ broker judges no puts, and does
// without the topic table.
func (a *app) configSyncStatus(master bool) *storagev1.ConfigSyncStatus {
	r := a.configLink.Health()
	if r.Address == "" || r.Reason == configlink.ReasonTableNotUsed && a.cfg.Master.Legacy && !master {
		return nil
	}
	standIn := a.configLink.ActingMasterInfo()
	return &storagev1.ConfigSyncStatus{
		Address: r.Address, Reason: r.Reason, Remedy: r.Remedy, StandsIn: standIn != nil, StandsInSince: standIn.GetSince(),
		Behind: a.configLink.NeedsPeerTablesToLead(),
	}
}

// deleted reports whether the table lacks a topic, and whether that is known. Behind a RocketMQ master it is not:
// the table here need not be a copy of the master's table.
func (a *app) deleted(topic string) (deleted, known bool) {
	if a.cfg.Master.Legacy && a.role.CheckWritable() != nil {
		return false, false
	}
	return a.topics.IsDeleted(topic)
}
