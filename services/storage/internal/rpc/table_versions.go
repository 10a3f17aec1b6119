package rpc

import (
	"context"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// maxVersionsWait bounds a NoteTables call that has no earlier deadline.
const maxVersionsWait = 10 * time.Second

// VersionReplicator brings a master's committed table versions to its slaves; see mastership.Manager.
type VersionReplicator interface {
	IsMasterOfEpoch(epoch int64) bool
	ReplicateTableVersion(ctx context.Context, epoch int64, onlyAlone bool) error
}

// NoteTables implements ReplicationService.
func (s *Replication) NoteTables(
	ctx context.Context, req *storagev1.NoteTablesRequest,
) (*storagev1.NoteTablesResponse, error) {
	if req.GetVersions() == nil {
		return nil, errdefs.Invalid("versions", "is missing")
	}
	if !s.Master.IsMasterOfEpoch(req.GetEpoch()) || !s.Versions.CommitVersions(req.GetEpoch(), req.GetVersions()) {
		return nil, mastership.ErrVersionNotReplicated.WithMsg("this storage is not the master of epoch %d", req.GetEpoch())
	}
	ctx, cancel := context.WithTimeout(ctx, maxVersionsWait)
	defer cancel()
	spread := make(chan error, 1)
	go func() { spread <- s.Master.ReplicateTableVersion(ctx, req.GetEpoch(), req.GetAlone()) }()
	unsaved := s.Versions.SaveVersions(ctx)
	if err := <-spread; err != nil {
		return nil, err
	}
	if unsaved != nil {
		return nil, mastership.ErrVersionNotReplicated.Wrap(unsaved)
	}
	return &storagev1.NoteTablesResponse{}, nil
}

// hasAdopted reports whether a peer answers with the versions that were sent, or with later ones of the same master.
func hasAdopted(answered, sent *storagev1.TablesNote) bool {
	return sent == nil || answered.GetEpoch() == sent.GetEpoch() && answered.GetNumber() >= sent.GetNumber()
}
