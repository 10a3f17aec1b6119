package syncer

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// VersionSource supplies a table's versions to package replica. Every node shows only the tables that it has saved.
func (s *Syncer) VersionSource(k entry.Kind) replica.VersionSource {
	return replica.VersionSource{
		LocalVersion: func() replica.Version { return replicaVersion(TableVersionToProto(s.tables.Snapshot(k))) },
		PeerVersion: func(ctx context.Context, peer string, epoch int64) (replica.Version, error) {
			client, err := s.dial(peer)
			if err != nil {
				return replica.Version{}, err
			}
			// The request has the zero version, because a peer names its own version only where the two differ.
			resp, err := client.Check(ctx, &configsyncv1.CheckRequest{
				Caller: s.identity(true), Versions: []*configsyncv1.TableVersion{{Kind: KindToProto(k)}},
			})
			switch {
			case err != nil:
				return replica.Version{}, err
			case resp.GetEpoch() > epoch:
				return replica.Version{}, errMasterGone
			case len(resp.GetKinds()) != 1:
				return replica.Version{}, errBadAnswer
			}
			return replicaVersion(resp.GetKinds()[0].GetVersion()), nil
		},
	}
}

func replicaVersion(v *configsyncv1.TableVersion) replica.Version {
	data := v.GetDataVersion()
	return replica.Version{Epoch: data.GetStateVersion(), Counter: data.GetCounter(), Checksum: v.GetSum()}
}
