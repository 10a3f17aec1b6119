package route

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// This file has what the package peers needs to know of a broker group.

// MasterInfo identifies the last known master of a broker group.
type MasterInfo struct {
	Address, BrokerName       string
	NodeID                    int64
	LogDefaultsToSharedRoutes bool
}

// LastMaster returns the last known master, or nil if none has answered yet.
func (b *Broker) LastMaster() *MasterInfo { return b.health.lastMaster.Load() }

// MasterEpoch returns the epoch of the master to which sends go, or 0 if it is unknown. It is lower than the
// coordinator's epoch for a moment after a partition with two masters has ended.
func (b *Broker) MasterEpoch() int64 {
	addr, err := b.storage.Carrier().Master()
	if err != nil {
		return 0
	}
	return b.health.storageBeats.epochLedBy(addr)
}

// refreshMasterInfo asks the master that a poll has found for its MasterInfo, unless that is known. After a failure the
// next poll asks again.
func (b *Broker) refreshMasterInfo(ctx context.Context, addr string) {
	if known := b.health.lastMaster.Load(); known != nil && known.Address == addr && b.Up() {
		return
	}
	admin, err := b.storage.Admin(addr)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	if st, err := admin.Status(ctx); err == nil {
		b.health.lastMaster.Store(&MasterInfo{
			Address: addr, BrokerName: st.GetBrokerName(), NodeID: st.GetNodeId(),
			LogDefaultsToSharedRoutes: len(st.GetEpochs()) > 0 &&
				epochs.IDHasSharedRoutesTag(st.GetEpochs()[0].GetId()),
		})
	}
}

// IsGroupMember is false for a listed node that belongs, or may belong, to another broker group.
func (b *Broker) IsGroupMember(addr string) bool { return b.roster.Refusal(addr) == nil }

// RouteReport describes the broker group as this proxy sees it. The caller may change the result.
func (b *Broker) RouteReport() *clusterv1.Route {
	return &clusterv1.Route{
		Name: b.Name, Unnamed: b.Addresses.HasDefaultName, HasMaster: b.Up(),
		HasLeader: b.health.hasConfigLeader.Load(),
		Storages:  slices.Clone(b.Addresses.Storages), ConfigSyncs: slices.Clone(b.Addresses.ConfigSyncs),
		Refused: slices.DeleteFunc(slices.Concat(b.Addresses.Storages, b.Addresses.ConfigSyncs), b.IsGroupMember),
	}
}

// ConfigSyncConn returns the shared connection to a config sync node. The caller must not close it.
func (c *Cluster) ConfigSyncConn(addr string) (*grpc.ClientConn, error) {
	return c.configSyncConns.Get(addr)
}

// RecordConfigSyncHeartbeat takes what the config sync node at addr has just said of itself.
func (b *Broker) RecordConfigSyncHeartbeat(addr string, node *clusterv1.Node) {
	b.health.configSyncBeats.record(addr,
		heartbeat{isLeader: node.GetMaster(), logID: node.GetLogId(), startedAt: node.GetStartedAt().AsTime()})
}

// SetReachedByOtherProxies records whether another proxy reaches the master that this proxy lacks.
func (b *Broker) SetReachedByOtherProxies(reached bool) {
	b.health.reachedByOtherProxies.Store(reached)
}

// StorageReportsMaster returns whether a storage has just reported that a master serves, and for how long that storage
// would go on reporting so after the master's loss.
func (b *Broker) StorageReportsMaster() (timeout time.Duration, reported bool) {
	if last := b.health.masterSighting.Load(); last != nil && time.Since(last.at) < 3*PollInterval {
		return last.failoverTimeout, true
	}
	return 0, false
}
