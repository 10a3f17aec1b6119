package replica

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// awaitStorageCommit waits for the peers' copies, and then for the storages to commit the versions. The storage has the
// last word on whether it is alone, and what this node knows of that may be a moment old. So both steps are repeated
// after a refusal.
func (r *Confirmer) awaitStorageCommit(ctx context.Context, t awaitTarget) error {
	for {
		copies, err := r.awaitQuorum(ctx, t)
		if err != nil {
			return err
		}
		err = r.opts.CommitVersions(ctx,
			&storagev1.NoteTablesRequest{Epoch: t.epoch, Versions: t.versionsToCommit(), Alone: copies == 0})
		if err == nil {
			return nil
		}
		if syncx.IsClosed(t.epochEnded) || !backoff.Sleep(ctx, longestPause) {
			return notConfirmedError(r.opts.Peers).With("storage", err.Error())
		}
	}
}

// versionsToCommit returns the versions that the storages must commit.
func (t awaitTarget) versionsToCommit() *storagev1.TableVersions {
	of := func(dataset Dataset) *storagev1.NotedVersion {
		if v, touched := t.versions[dataset]; touched {
			return &storagev1.NotedVersion{Epoch: v.Epoch, Counter: v.Counter, Sum: v.Checksum}
		}
		return nil
	}
	return &storagev1.TableVersions{
		Topics: of(Topics), Groups: of(Groups), Accounts: of(Accounts), Offsets: of(Offsets), ConfirmedOffsets: of(Offsets),
	}
}
