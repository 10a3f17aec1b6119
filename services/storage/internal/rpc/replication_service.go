package rpc

import (
	"context"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// PeerHandler answers peers; it is the owner of role, promise and epochs. A promise is on the disk when OnPromise
// returns.
type PeerHandler interface {
	OnPromise(ctx context.Context, r epoch.PromiseRequest) (epoch.PeerState, error)
	// OnFollow calls send with the first answer and every later one, from one goroutine, until the link ends.
	OnFollow(ctx context.Context, r epoch.FollowRequest, send func(epoch.FollowAnswer) error) error
	OnRangeChecksum(ctx context.Context, from, to, stretch int64) ([]uint32, int64, error)
	// OnDrain calls send once, when no put waits any more, and holds puts back until it returns.
	OnDrain(ctx context.Context, r epoch.DrainRequest, send func(end int64) error) error
	// OnTakeOver returns the number of the epoch that this node has begun in place of the epoch that r names.
	OnTakeOver(ctx context.Context, r epoch.DrainRequest) (int64, error)
}

// CommittedVersions keeps the committed versions of config sync's tables. They travel with each Promise, in both
// directions, so a new master has the latest versions of all nodes that have elected it.
type CommittedVersions interface {
	AdoptVersions(*storagev1.TablesNote)
	LatestCommittedVersions() *storagev1.TablesNote
	// TablesBehind reports whether the local config sync node lacks committed changes.
	TablesBehind() bool
	// CommitVersions commits versions as the master of an epoch. It reports false if a later master has committed some.
	CommitVersions(epoch int64, versions *storagev1.TableVersions) bool
	// SaveVersions returns nil when the committed versions are on the disk.
	SaveVersions(ctx context.Context) error
}

// exchangeVersions gives n, which may be nil, the versions of a peer, and returns the later ones.
func exchangeVersions(n CommittedVersions, note *storagev1.TablesNote) *storagev1.TablesNote {
	if n == nil {
		return nil
	}
	n.AdoptVersions(note)
	return n.LatestCommittedVersions()
}

// Replication implements ReplicationService.
type Replication struct {
	storagev1.UnimplementedReplicationServiceServer

	Handler       PeerHandler
	Starts        Starts            // nil: QueueStarts is not implemented
	Versions      CommittedVersions // may be nil
	Master        VersionReplicator
	ArchivedRange *ArchivedRangeCarrier
}

// Promise implements ReplicationService.
func (s *Replication) Promise(ctx context.Context, req *storagev1.PromiseRequest) (*storagev1.PromiseResponse, error) {
	if req.GetEpoch() < 0 {
		return nil, errdefs.Invalid("epoch", "%d is negative", req.GetEpoch())
	}
	if (req.GetEpoch() == 0) != (req.GetId() == 0) {
		return nil, errdefs.Invalid("id", "epoch and id are both 0 (ask only) or both set")
	}
	r := promiseFromWire(req)
	r.SourceIP = sourceOf(ctx)
	h, err := s.Handler.OnPromise(ctx, r)
	if err != nil {
		return nil, err
	}
	// OnPromise has checked the caller's names. The ballot must already go by the caller's table versions.
	resp := stateToWire(h)
	resp.Epochs, resp.EpochsDigest = omitKnownEpochs(resp.GetEpochs(), req.GetKnownEpochsDigest())
	resp.TablesNote = exchangeVersions(s.Versions, req.GetTablesNote())
	if b := resp.GetBallot(); b != nil && s.Versions != nil {
		b.TablesBehind = s.Versions.TablesBehind()
	}
	if req.GetSaveNote() && s.Versions != nil {
		if err := s.Versions.SaveVersions(ctx); err != nil {
			return nil, mastership.ErrVersionNotReplicated.Wrap(err)
		}
	}
	return resp, nil
}

// Follow implements ReplicationService.
func (s *Replication) Follow(req *storagev1.FollowRequest, stream grpc.ServerStreamingServer[storagev1.FollowResponse]) error {
	r, err := followFromWire(req)
	if err != nil {
		return err
	}
	r.SourceIP = sourceOf(stream.Context())
	stream, stop := s.ArchivedRange.wrapServer(req, stream)
	defer stop()
	return s.Handler.OnFollow(stream.Context(), r, func(a epoch.FollowAnswer) error {
		return stream.Send(answerToWire(a))
	})
}

// RangeChecksum implements ReplicationService.
func (s *Replication) RangeChecksum(ctx context.Context, req *storagev1.RangeChecksumRequest) (*storagev1.RangeChecksumResponse, error) {
	sums, to, err := s.Handler.OnRangeChecksum(ctx, req.GetFromOffset(), req.GetToOffset(), req.GetStretchSize())
	if err != nil {
		return nil, err
	}
	return &storagev1.RangeChecksumResponse{Checksums: sums, ToOffset: to}, nil
}

// Drain implements ReplicationService.
func (s *Replication) Drain(req *storagev1.DrainRequest, stream grpc.ServerStreamingServer[storagev1.DrainResponse]) error {
	return s.Handler.OnDrain(stream.Context(), epoch.DrainRequest{
		Cluster: req.GetCluster(), BrokerName: req.GetBrokerName(), NodeID: req.GetNodeId(),
		Epoch: epochs.Key{Number: req.GetEpoch(), ID: req.GetId()},
	}, func(end int64) error { return stream.Send(&storagev1.DrainResponse{EndOffset: end}) })
}

// TakeOver implements ReplicationService.
func (s *Replication) TakeOver(ctx context.Context, r *storagev1.TakeOverRequest) (*storagev1.TakeOverResponse, error) {
	number, err := s.Handler.OnTakeOver(ctx, epoch.DrainRequest{
		Cluster: r.GetCluster(), BrokerName: r.GetBrokerName(), NodeID: r.GetNodeId(),
		Epoch: epochs.Key{Number: r.GetEpoch(), ID: r.GetId()}, Cause: r.GetCause(),
	})
	if err != nil {
		return nil, err
	}
	return &storagev1.TakeOverResponse{Epoch: number}, nil
}
