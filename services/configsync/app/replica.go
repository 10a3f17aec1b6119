package app

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// openReplica supplies the tables. The accounts and the coordinator supply their versions when they are opened.
func (a *app) openReplica() error {
	a.replica = replica.New(replica.Options{
		Peers: a.cfg.otherPeers(), LeadingEpoch: a.role.LeadingEpoch, StorageRole: a.source.Role, Tracer: a.tracer(),
		CommitVersions: a.commitVersions,
	})
	a.replica.SetVersionSource(replica.Topics, a.syncer.VersionSource(entry.Topics))
	a.replica.SetVersionSource(replica.Groups, a.syncer.VersionSource(entry.Groups))
	a.replica.SetVersionSource(replica.Offsets, a.syncer.VersionSource(entry.ConsumerOffsets))
	a.replica.SetVersionSource(replica.DelayOffsets, a.syncer.VersionSource(entry.DelayOffsets))
	return nil
}

func (a *app) commitVersions(ctx context.Context, req *storagev1.NoteTablesRequest) error {
	conn, err := a.conns.Get(a.cfg.Storage.Address)
	if err == nil {
		_, err = storagev1.NewReplicationServiceClient(conn).NoteTables(ctx, req)
	}
	return err
}

// connectTimeout is the time after which a peer that takes no connection counts as unreachable. The address of a dead
// container refuses nothing, so the attempt itself fails only after seconds.
const connectTimeout = 400 * time.Millisecond

// isReachable reports whether there is a connection to a peer, or one comes about within connectTimeout.
func (a *app) isReachable(ctx context.Context, addr string) bool {
	conn, err := a.conns.Get(addr)
	if err != nil {
		return false
	}
	_ = a.env.Machine.Network.AwaitNames(ctx, addr) // A slow lookup says nothing about the peer.
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		state := conn.GetState()
		if state != connectivity.Idle && state != connectivity.Connecting {
			return state == connectivity.Ready
		}
		if conn.Connect(); !conn.WaitForStateChange(ctx, state) {
			return false
		}
	}
}
