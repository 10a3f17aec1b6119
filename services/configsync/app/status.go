package app

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
)

// maxMixedGroups bounds the list in Status.
const maxMixedGroups = 100

var errNotReady = errdefs.New(errdefs.Unavailable, "NOT_READY", "this node neither leads nor follows a master")

// ready says whether the node does its work: it leads, or follows a master.
func (a *app) ready(context.Context) error {
	st := a.role.State()
	if st.Writable || st.MasterAddress != "" {
		return nil
	}
	return errNotReady.With("reason", st.RefusalReason).WithRemedy("%s", st.Remedy)
}

// status composes the answer of Status.
func (a *app) status() *configsyncv1.StatusResponse {
	st := a.role.State()
	out := &configsyncv1.StatusResponse{
		Cluster: a.cfg.BrokerClusterName, BrokerName: a.cfg.BrokerName, NodeId: a.cfg.BrokerID,
		Master: st.IsMaster, Open: st.Writable, Reason: st.RefusalReason, Remedy: st.Remedy, Epoch: st.Epoch,
		MasterAddress: st.MasterAddress, Address: a.cfg.Advertise, UnsavedCommits: int64(a.registry.UnsavedCommitCount()),
		Watchers: a.sync.WatchStreamCount(), PeersUnheard: st.SilentPeers, StorageAddress: a.cfg.Storage.Address,
		StartedAt: timestamppb.New(a.env.Machine.Started), Version: a.env.Version, Rights: a.rights.Status(),
		ExpiringCertificates: a.certs.ExpiringCerts(),
		StandIn:              a.groups.OfferAsActingMaster(), LogId: a.logID.Get(),
		Unfollowed: st.Writable && !a.sync.HasFollowers(), KeepsAccounts: a.accounts.OwnsAccounts(),
		CoordinatorStarting: st.Writable && !a.groups.IsReadyForHandover(), Drill: a.cfg.Drill,
	}
	mixed := a.groups.MixedGroups()
	out.MixedGroups = mixed[:min(len(mixed), maxMixedGroups)]
	if st.NotMasterErr != nil {
		out.StorageError = st.NotMasterErr.Error()
	}
	for _, k := range entry.Kinds() {
		out.Kinds = append(out.Kinds, a.kindStatus(k, st.Writable))
		if a.registry.State(k).IsWriteStalled(time.Now()) {
			out.Reason, out.Remedy = "DISK_STALLED", "check the disk of this node: a write of its tables does not end"
		}
	}
	return out
}

// missingChanges returns which committed changes of the tables this node lacks.
func (a *app) missingChanges() tableversion.OutdatedTables {
	own := &configsyncv1.StatusResponse{Rights: a.rights.Status(), KeepsAccounts: a.accounts.OwnsAccounts()}
	for _, k := range entry.Kinds() {
		own.Kinds = append(own.Kinds,
			&configsyncv1.KindStatus{
				Kind: syncer.KindToProto(k), Version: syncer.TableVersionToProto(a.registry.Snapshot(k)),
			})
	}
	return tableversion.FindOutdated(tableversion.FromStatus(own), a.source.Role().CommittedVersions)
}

// topicSource says how far the node's topics can be trusted. A storage that is linked to a master has the latest
// committed versions.
func (a *app) topicSource() configsyncv1.TableSource {
	if _, _, err := a.role.LeadingEpoch(); err == nil {
		return configsyncv1.TableSource_TABLE_SOURCE_MASTER
	}
	inTouch := a.role.LeadCount().Load() > 0 || !a.upstream.State(entry.Topics).LastSuccess.IsZero() ||
		a.source.Role().UpstreamStorageAddr != ""
	if !inTouch || a.missingChanges().Topics {
		return configsyncv1.TableSource_TABLE_SOURCE_STALE_COPY
	}
	return configsyncv1.TableSource_TABLE_SOURCE_COPY
}

// describe says what this node is, and which others it knows.
func (a *app) describe() *clusterv1.Node {
	c := a.cfg
	return &clusterv1.Node{
		Cluster: c.BrokerClusterName, BrokerName: c.BrokerName, NodeId: c.BrokerID,
		Address: c.Advertise, Peers: a.shownPeers(), Beside: c.Storage.Address, Master: a.role.State().Writable,
		LogId: a.logID.Get(), StartedAt: timestamppb.New(a.env.Machine.Started), Drill: c.Drill,
		KnowsLiteTopics: true, // Version 0.9.0 reads it.
	}
}

func (a *app) kindStatus(k entry.Kind, leads bool) *configsyncv1.KindStatus {
	sync, disk := a.upstream.State(k), a.registry.State(k)
	out := &configsyncv1.KindStatus{
		Kind: syncer.KindToProto(k), Version: syncer.TableVersionToProto(a.registry.Snapshot(k)),
		LastSuccess: timestampOf(sync.LastSuccess), LastFailure: timestampOf(sync.LastFailure), Refused: sync.RefusedByReason, Rounds: sync.RoundsByResult,
		SavedAt: timestampOf(disk.FileSavedAt),
	}
	err := sync.LastError
	switch {
	case disk.BrokenErr != nil:
		out.State, err = configsyncv1.SyncState_SYNC_STATE_BROKEN, disk.BrokenErr
	case leads:
		out.State, err = configsyncv1.SyncState_SYNC_STATE_LEADING, nil
	case sync.LastError != nil:
		out.State = configsyncv1.SyncState_SYNC_STATE_FAILED
	case sync.InSync:
		out.State = configsyncv1.SyncState_SYNC_STATE_IN_SYNC
	default:
		out.State = configsyncv1.SyncState_SYNC_STATE_SYNCING
	}
	if disk.SaveError != nil && err == nil {
		err = disk.SaveError
	}
	if up := a.source.Role().UpstreamStorageAddr; up != "" && errors.Is(err, syncer.ErrNoMaster) {
		err = errdefs.As(err).WithRemedy("the storage %s runs, and no config sync node leads beside the master: start "+
			"that one, or look at its status. With ha.failover the master hands over by itself; else "+
			"`tandemctl promote` a storage that has its config sync node", up)
	}
	if err != nil {
		out.LastError = err.Error()
		if e := errdefs.As(err); e != nil {
			out.Remedy = e.Remedy
		}
	}
	return out
}

// timestampOf converts a time, and returns nil for the zero time.
func timestampOf(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
