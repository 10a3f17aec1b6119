package rpc

import (
	"context"
	"iter"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/chunk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// NodeRole says what this node may do.
type NodeRole interface {
	// BeginWrite returns nil when the node takes changes; until EndWrite its epoch does not end.
	BeginWrite() error
	EndWrite()
	// LeadingEpoch returns the epoch that the node leads in and a channel that is closed at its end; else the error of BeginWrite.
	LeadingEpoch() (int64, <-chan struct{}, error)
	// CheckReadable returns nil when the node may answer the read that has ctx.
	CheckReadable(ctx context.Context) error
}

// PeerEpochs takes what peers report about epochs and offsets.
type PeerEpochs interface {
	// HighestKnownEpoch is the highest epoch that the node knows of.
	HighestKnownEpoch() int64
	// Promise ends this node's epoch if it is lower. PollSoon schedules a poll of a peer whose offsets differ.
	Promise(ctx context.Context, peer string, epoch int64) error
	PollSoon(peer string)
	// IsPeer reports whether Promise and PollSoon heed a caller.
	IsPeer(addr string) bool
	// Histories returns the histories of the epochs that the node's offsets belong to.
	Histories() []epochs.History
}

// SyncTables are the node's tables as others follow them.
type SyncTables interface {
	Snapshot(k entry.Kind) *table.Table
	CheckComplete(k entry.Kind) error
	ChangeCount(k entry.Kind) *watermark.Mark
	Fetch(k entry.Kind, have entry.Version, sum uint64) (registry.FetchResult, error)
	SampledChanges(k entry.Kind, from, to entry.Version) []tabletrace.SampledChange
}

// NodeIdentity is who this node is.
type NodeIdentity struct {
	Cluster, BrokerName string
	NodeID              int64
	Address             string
	LogID               *epochfile.LogID
}

// watchGap is the shortest time between two transfers of a watch stream: changes in between go together. A slave
// gets a change at once if a caller waits for its confirmation.
const watchGap = 100 * time.Millisecond

// SyncService implements ConfigSyncService.
type SyncService struct {
	configsyncv1.UnimplementedConfigSyncServiceServer

	// ConfirmationWaitsBegun grows whenever a change begins to wait for the peers. It may be replaced before the
	// service is used.
	ConfirmationWaitsBegun *watermark.Mark
	// FetchLogEnd returns the end of the storage's log. It is set before the service is used, unless there is no
	// storage.
	FetchLogEnd func(context.Context) (int64, error)

	self             NodeIdentity
	tables           SyncTables
	role             NodeRole
	peers            PeerEpochs
	watchStreamCount atomic.Int32
	// followerStreamCount counts the watch streams of other config sync nodes. The storage beside this node has one
	// too.
	followerStreamCount atomic.Int32
}

// NewSyncService makes the service.
func NewSyncService(self NodeIdentity, t SyncTables, r NodeRole, n PeerEpochs) *SyncService {
	return &SyncService{ConfirmationWaitsBegun: watermark.New(0), self: self, tables: t, role: r, peers: n}
}

// Errors.
var (
	errWrongGroup = errdefs.New(errdefs.FailedPrecondition, "WRONG_GROUP", "the node belongs to another broker").
			WithRemedy("correct the peers, or the brokerClusterName and brokerName of one of the two")
	errStaleEpoch = errdefs.New(errdefs.FailedPrecondition, "STALE_EPOCH", "this node's epoch is over")
	errEpochOver  = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster, "this node no longer leads").
			With("reason", "REIGN_OVER").
			WithRemedy("find the new master")
)

// checkCaller admits a caller. over is closed when the node stops leading. It is nil for a caller that takes any role.
func (s *SyncService) checkCaller(c *configsyncv1.Caller) (epoch int64, over <-chan struct{}, err error) {
	if c.GetCluster() != s.self.Cluster || c.GetBrokerName() != s.self.BrokerName {
		return 0, nil, errWrongGroup.With("cluster", s.self.Cluster).With("broker_name", s.self.BrokerName)
	}
	if err := s.self.LogID.CheckSameLog(c.GetLogId()); err != nil {
		return 0, nil, errdefs.As(err).With("address", s.self.Address)
	}
	epoch, over, err = s.role.LeadingEpoch()
	switch {
	case c.GetAnyRole():
		return max(epoch, s.peers.HighestKnownEpoch()), nil, nil
	case err == nil && c.GetEpoch() > epoch:
		return 0, nil, errStaleEpoch.With("epoch", epoch).With("known", c.GetEpoch())
	}
	return epoch, over, err
}

// Check implements ConfigSyncService.
func (s *SyncService) Check(ctx context.Context, req *configsyncv1.CheckRequest) (*configsyncv1.CheckResponse, error) {
	c := req.GetCaller()
	if _, _, err := s.checkCaller(c); err != nil {
		return nil, err
	}
	if c.GetOpening() {
		if err := s.peers.Promise(ctx, c.GetAddress(), c.GetEpoch()); err != nil {
			return nil, err
		}
	}
	epoch, _, err := s.checkCaller(c)
	if err != nil {
		return nil, err
	}
	resp := &configsyncv1.CheckResponse{Epoch: epoch, NodeId: s.self.NodeID}
	if leading, _, err := s.role.LeadingEpoch(); err == nil {
		resp.Leading, resp.Epoch = true, leading
	}
	offsets := false
	for i, v := range req.GetVersions() {
		k, err := syncer.KindFromProto("versions.kind", v.GetKind())
		if err != nil {
			return nil, errdefs.As(err).With("index", i)
		}
		check := s.compareVersion(k, v)
		withDelta := req.GetDeltas() && !s.needsLogEnd(c, k) // Only the header of a transfer has that end.
		if withDelta && check.GetResult() == configsyncv1.CheckResult_CHECK_RESULT_CHANGED {
			s.inlineSmallDelta(k, v, check)
		}
		if check.GetResult() == configsyncv1.CheckResult_CHECK_RESULT_DIFFERENT && k.IsOffsetTable() &&
			resp.GetLeading() {
			s.peers.PollSoon(c.GetAddress())
		}
		resp.Kinds = append(resp.Kinds, check)
		offsets = offsets || k.IsOffsetTable()
	}
	if offsets && c.GetAnyRole() { // This is read last, as a history is saved before a table gets its epoch.
		resp.Lineages, resp.PollsCaller = syncer.HistoriesToProto(s.peers.Histories()), s.peers.IsPeer(c.GetAddress())
	}
	if req.GetOffsetsAhead() && resp.GetLeading() {
		s.peers.PollSoon(c.GetAddress())
	}
	resp.SendTime = timestamppb.Now()
	return resp, nil
}

func (s *SyncService) compareVersion(k entry.Kind, v *configsyncv1.TableVersion) *configsyncv1.KindCheck {
	out := &configsyncv1.KindCheck{Kind: v.GetKind()}
	if s.tables.CheckComplete(k) != nil {
		out.Result = configsyncv1.CheckResult_CHECK_RESULT_BROKEN
		return out
	}
	t := s.tables.Snapshot(k)
	same := t.Version().Equal(syncer.VersionFromProto(v.GetDataVersion()))
	switch {
	case same && t.ContentHash() == v.GetSum():
		out.Result = configsyncv1.CheckResult_CHECK_RESULT_UNCHANGED
		return out
	case same:
		out.Result = configsyncv1.CheckResult_CHECK_RESULT_DIFFERENT
	default:
		out.Result = configsyncv1.CheckResult_CHECK_RESULT_CHANGED
	}
	out.Version = syncer.TableVersionToProto(t)
	return out
}

// maxInlineDelta bounds a delta that comes with the answer of Check.
const maxInlineDelta = 64 << 10

// inlineSmallDelta puts what changed after version v into an answer, if the delta is small.
func (s *SyncService) inlineSmallDelta(k entry.Kind, v *configsyncv1.TableVersion, out *configsyncv1.KindCheck) {
	have := syncer.VersionFromProto(v.GetDataVersion())
	r, err := s.tables.Fetch(k, have, v.GetSum())
	if err != nil || r.Unchanged || r.Full {
		return // Fetch will report it
	}
	for b := range r.Chunks {
		if chunk.IsLast(b) && len(b) <= maxInlineDelta {
			out.Delta, out.Trace = b, syncer.ChangeTraceToProto(s.tables.SampledChanges(k, have, r.Version), time.Now())
			out.Version = &configsyncv1.TableVersion{
				Kind: v.GetKind(), DataVersion: syncer.VersionToProto(r.Version), Sum: r.TableHash,
			}
		}
		return
	}
}

// Fetch implements ConfigSyncService.
func (s *SyncService) Fetch(req *configsyncv1.FetchRequest, stream grpc.ServerStreamingServer[configsyncv1.FetchResponse]) error {
	k, err := syncer.KindFromProto("kind", req.GetKind())
	if err != nil {
		return err
	}
	epoch, over, err := s.checkCaller(req.GetCaller())
	if err != nil {
		return err
	}
	h, chunks, err := s.prepareTransfer(k, req.GetHave(), epoch)
	if err != nil {
		return err
	}
	return s.sendTransfer(over, h, chunks, func(h *configsyncv1.TransferHeader, b []byte) error {
		if err := s.addLogEnd(stream.Context(), req.GetCaller(), k, h); err != nil {
			return err
		}
		return stream.Send(&configsyncv1.FetchResponse{Header: h, Chunk: b})
	})
}

// needsLogEnd reports whether a caller must keep a table behind its copy of the log. A consumer offset passes a failed
// message once its retry is stored, and neither confirmations nor retry holds cover a follower outside the peers.
func (s *SyncService) needsLogEnd(c *configsyncv1.Caller, k entry.Kind) bool {
	return k == entry.ConsumerOffsets && s.FetchLogEnd != nil && !c.GetAnyRole() && !s.peers.IsPeer(c.GetAddress())
}

// addLogEnd completes a header, if there is one. The table was read before, so its retries lie below that end.
func (s *SyncService) addLogEnd(
	ctx context.Context, c *configsyncv1.Caller, k entry.Kind, h *configsyncv1.TransferHeader,
) (err error) {
	if h != nil && !h.GetUnchanged() && s.needsLogEnd(c, k) {
		h.LogEnd, err = s.FetchLogEnd(ctx)
	}
	return err
}

// prepareTransfer returns the chunks that turn the caller's table into the node's.
func (s *SyncService) prepareTransfer(k entry.Kind, have *configsyncv1.TableVersion, epoch int64) (*configsyncv1.TransferHeader, iter.Seq[[]byte], error) {
	version, sum := syncer.VersionFromProto(have.GetDataVersion()), have.GetSum()
	if t := s.tables.Snapshot(k); k.IsOffsetTable() && have != nil && t.Version().Equal(version) {
		// The caller's offsets may be higher. Check finds that out; sending the complete table again would not help.
		sum = t.ContentHash()
	}
	r, err := s.tables.Fetch(k, version, sum)
	if err != nil {
		return nil, nil, err
	}
	if r.Unchanged && have == nil { // a table that never changed
		r.Unchanged, r.Full, r.Chunks = false, true, chunk.Split(s.tables.Snapshot(k).FullDelta())
	}
	h := &configsyncv1.TransferHeader{
		Version: &configsyncv1.TableVersion{
			Kind: syncer.KindToProto(k), DataVersion: syncer.VersionToProto(r.Version), Sum: r.TableHash,
		},
		Full: r.Full, Unchanged: r.Unchanged, Epoch: epoch,
		Trace:    syncer.ChangeTraceToProto(s.tables.SampledChanges(k, version, r.Version), time.Now()),
		SendTime: timestamppb.Now(),
	}
	return h, r.Chunks, nil
}

// sendTransfer sends a header and, with it and after it, chunks. It stops when over is closed.
func (s *SyncService) sendTransfer(over <-chan struct{}, h *configsyncv1.TransferHeader, chunks iter.Seq[[]byte], send func(*configsyncv1.TransferHeader, []byte) error) error {
	if over == nil { // The caller asks any role, so it is no slave and makes no spans of the transfer.
		h.Trace = nil
	}
	if h.GetUnchanged() {
		return send(h, nil)
	}
	for b := range chunks {
		if syncx.IsClosed(over) {
			return errEpochOver
		}
		if err := send(h, b); err != nil {
			return err
		}
		h = nil
	}
	return nil
}

// Watch implements ConfigSyncService.
func (s *SyncService) Watch(req *configsyncv1.WatchRequest, stream grpc.ServerStreamingServer[configsyncv1.WatchResponse]) error {
	k, err := syncer.KindFromProto("kind", req.GetKind())
	if err != nil {
		return err
	}
	epoch, over, err := s.checkCaller(req.GetCaller())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go func() { // ends the wait below
		select {
		case <-over:
			cancel()
		case <-ctx.Done():
		}
	}()
	s.watchStreamCount.Add(1)
	defer s.watchStreamCount.Add(-1)
	if !req.GetCaller().GetAnyRole() {
		s.followerStreamCount.Add(1)
		defer s.followerStreamCount.Add(-1)
	}
	err = s.streamChanges(ctx, k, req.GetHave(), epoch, over, func(h *configsyncv1.TransferHeader, b []byte) error {
		if err := s.addLogEnd(ctx, req.GetCaller(), k, h); err != nil {
			return err
		}
		return stream.Send(&configsyncv1.WatchResponse{Header: h, Chunk: b})
	})
	if syncx.IsClosed(over) {
		return errEpochOver
	}
	return err
}

func (s *SyncService) streamChanges(ctx context.Context, k entry.Kind, have *configsyncv1.TableVersion, epoch int64, over <-chan struct{}, send func(*configsyncv1.TransferHeader, []byte) error) error {
	awaited, gapEnd := s.ConfirmationWaitsBegun, time.Now()
	if over == nil { // The caller is no slave, so no change waits for it.
		awaited = watermark.New(0)
	}
	for first := true; ; first = false {
		changes := s.tables.ChangeCount(k)
		seen, waits := changes.Load(), awaited.Load()
		h, chunks, err := s.prepareTransfer(k, have, epoch)
		if err != nil {
			return err
		}
		if first || !h.GetUnchanged() {
			if err := s.sendTransfer(over, h, chunks, send); err != nil {
				return err
			}
		}
		have = h.GetVersion()
		if err := changes.Wait(ctx, seen+1); err != nil {
			return err
		}
		if awaited.WaitUntil(ctx, waits+1, gapEnd) != nil && ctx.Err() != nil {
			return ctx.Err()
		}
		gapEnd = time.Now().Add(watchGap)
	}
}

// WatchStreamCount is the number of watch streams.
func (s *SyncService) WatchStreamCount() int32 { return s.watchStreamCount.Load() }

// HasFollowers reports whether another config sync node watches a table of this one.
func (s *SyncService) HasFollowers() bool { return s.followerStreamCount.Load() > 0 }
