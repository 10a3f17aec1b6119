package accounts

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// This file supplies the versions of the accounts to package replica.

func replicaVersion(v rights.Version) replica.Version {
	return replica.Version{DocumentID: v.ID, Epoch: int64(v.Epoch), Counter: int64(v.Counter)}
}

// ownVersion is called only after a change, so there is a document.
func (k *Service) ownVersion() replica.Version { return replicaVersion(k.guard.Document().Version) }

// savedAt returns the zero version for a peer that has not saved its document, or that knows of a later leader.
func (k *Service) savedAt(ctx context.Context, peer string, epoch int64) (none replica.Version, _ error) {
	conn, err := k.o.Dial(peer)
	if err != nil {
		return none, err
	}
	list, err := configsyncv1.NewRightsServiceClient(conn).ListProcesses(ctx, &configsyncv1.ListProcessesRequest{})
	if err != nil || len(list.GetProcesses()) == 0 {
		return none, err
	}
	// The epoch is read last, so that any later leader polls the peer after it has saved the version.
	answer, err := k.fetch(ctx, peer, epoch)
	if err != nil {
		return none, err
	}
	return confirmedVersion(list.GetProcesses()[0], answer.GetOffer().GetKnownEpoch(), epoch), nil
}

// confirmedVersion returns the version that a peer's report confirms to the leader of an epoch.
func confirmedVersion(report *configsyncv1.ProcessRights, knownEpoch, epoch int64) replica.Version {
	version := follow.VersionIn(report)
	if version == nil || report.GetUnsaved() || knownEpoch > epoch {
		return replica.Version{}
	}
	return replicaVersion(*version)
}

// fetch has a peer promise an epoch. The answer has the peer's document if that is newer than the local one.
func (k *Service) fetch(ctx context.Context, peer string, epoch int64) (*configsyncv1.FetchRightsResponse, error) {
	conn, err := k.o.Dial(peer)
	if err != nil {
		return nil, err
	}
	return configsyncv1.NewRightsServiceClient(conn).FetchRights(ctx,
		&configsyncv1.FetchRightsRequest{Caller: k.local.Report(), LeadingEpoch: epoch, LogId: k.o.LogID.Get()})
}

// confirmationError turns the result of Await into the error of a change in this epoch. Accounts have a reason of their
// own.
func (t *leaderTx) confirmationError(awaited error) error {
	if e := errdefs.As(awaited); e != nil {
		unconfirmed := ErrNotConfirmed
		for key, value := range e.Meta {
			unconfirmed = unconfirmed.With(key, value)
		}
		return unconfirmed
	}
	if syncx.IsClosed(t.epochEnded) { // Await may have seen the document of a later epoch.
		return ErrNotConfirmed
	}
	return awaited
}
