package rpc

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/services/internal/groupsettings"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// RawLog is the log as bytes. View's bytes belong to the log until release is called.
type RawLog interface {
	FirstOffset() int64
	End() int64
	View(offset int64, limit int) (b []byte, release func(), err error)
}

// Flusher flushes log and queues and returns the log's flushed offset.
type Flusher interface {
	FlushNow(ctx context.Context) (int64, error)
}

// Admin implements StorageAdminService.
type Admin struct {
	storagev1.UnimplementedStorageAdminServiceServer

	Guard    *authz.Guard
	Log      RawLog
	Flusher  Flusher
	Operator Operator
	Sites    *mastership.SiteController
	// GiveUpTables follows a promotion by force to an epoch; it may be nil.
	GiveUpTables func(epoch int64, wasMaster bool)
	Rollbacks    Rollbacks
	Repairer     Repairer
	// GiveUpArchive gives up the archived messages that the master cannot find.
	GiveUpArchive func(ctx context.Context, validateOnly bool) (*storagev1.GiveUpArchivedPastResponse, error)
	// Compose composes one Status answer.
	Compose func() *storagev1.StatusResponse
	// Settings are those that must be equal in the broker group. A witness has none.
	Settings *clusterv1.GroupSettings
	// Watched is called when a config sync node begins or ends to watch the status; it may be nil.
	Watched func(configSync string)
	// NextRole returns a channel that is closed at the next change of the role or epoch. It is needed with Watched.
	NextRole func() <-chan struct{}
}

// Status implements StorageAdminService.
func (s *Admin) Status(ctx context.Context, req *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	st := s.visibleStatus(ctx)
	if req != nil && req.KnownEpochsDigest != nil {
		st.Epochs, st.EpochsDigest = omitKnownEpochs(st.GetEpochs(), req.GetKnownEpochsDigest())
	}
	if req != nil {
		st.Settings = groupsettings.Answer(s.Settings, req.KnownSettingsDigest)
	}
	if req.GetWithClock() {
		st.Clock = timestamppb.Now()
	}
	return st, nil
}

// WatchStatus implements StorageAdminService.
func (s *Admin) WatchStatus(req *storagev1.WatchStatusRequest, stream grpc.ServerStreamingServer[storagev1.WatchStatusResponse]) error {
	interval := time.Second
	if d := req.GetInterval(); d != nil {
		if interval = d.AsDuration(); d.CheckValid() != nil || interval < 100*time.Millisecond || interval > time.Hour {
			return errdefs.Invalid("interval", "%v is not within 100ms and 1h", interval)
		}
	}
	nextRole := func() <-chan struct{} { return nil }
	if addr := req.GetConfigSyncAddress(); addr != "" && s.Watched != nil {
		// The storage will dial that address, with its token.
		if err := s.Guard.CheckNode(stream.Context(), storagev1.StorageAdminService_WatchStatus_FullMethodName); err != nil {
			return err
		}
		if err := identity.CheckAddress("config_sync_address", addr); err != nil {
			return err
		}
		s.Watched(addr)
		defer s.Watched(addr)
		nextRole = s.NextRole // Consumers wait until config sync has followed a change of the master.
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	encoder := statusEncoder{knownEpochsDigest: req.KnownEpochsDigest, onlyChanges: req.GetOnlyChanges()}
	for known := req.KnownSettingsDigest; ; {
		changed, status := nextRole(), s.visibleStatus(stream.Context())
		if status.Settings = groupsettings.Answer(s.Settings, known); known != nil {
			known = new(s.Settings.GetDigest())
		}
		if err := stream.Send(encoder.encode(status)); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-changed:
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// rangeChunk is the largest piece of a Range, bytes.
const rangeChunk = 1 << 20

// Range implements StorageAdminService.
func (s *Admin) Range(req *storagev1.RangeRequest, stream grpc.ServerStreamingServer[storagev1.RangeResponse]) error {
	from, to, err := s.span(req.GetFromOffset(), req.GetToOffset())
	if err != nil {
		return err
	}
	for from < to {
		b, release, err := s.Log.View(from, int(min(rangeChunk, to-from)))
		if err != nil {
			return err
		}
		// The bytes are copied: gRPC may still send them when the lease is over.
		data := append([]byte(nil), b...)
		release()
		if err := stream.Send(&storagev1.RangeResponse{Offset: from, Data: data}); err != nil {
			return err
		}
		from += int64(len(data))
	}
	return nil
}

// span checks a range; to 0 is the end of the log now.
func (s *Admin) span(from, to int64) (int64, int64, error) {
	end := s.Log.End()
	to = cmp.Or(to, end)
	switch {
	case from < s.Log.FirstOffset() || from > end:
		return 0, 0, errOutside("from_offset", from, s.Log.FirstOffset(), end)
	case to < from || to > end:
		return 0, 0, errOutside("to_offset", to, from, end)
	}
	return from, to, nil
}

var errOutsideLog = errdefs.New(errdefs.OutOfRange, "OFFSET_OUTSIDE", "the offset is outside of the log")

func errOutside(field string, offset, first, end int64) error {
	return errOutsideLog.WithField(field).With("offset", offset).With("first", first).With("end", end)
}

// defaultStretch is the size of a stretch where the caller names none, bytes.
const defaultStretch = 1 << 20

// Checksum implements StorageAdminService.
func (s *Admin) Checksum(ctx context.Context, req *storagev1.ChecksumRequest) (*storagev1.ChecksumResponse, error) {
	from, to, err := s.span(req.GetFromOffset(), req.GetToOffset())
	if err != nil {
		return nil, err
	}
	stretch := cmp.Or(req.GetStretchSize(), defaultStretch)
	all, to, err := mastership.NewChecksummer(s.Log).SumBlocks(ctx, from, to, stretch)
	if err != nil {
		return nil, err
	}
	return &storagev1.ChecksumResponse{Checksums: all, FromOffset: from, ToOffset: to, StretchSize: stretch}, nil
}

// FlushNow implements StorageAdminService.
func (s *Admin) FlushNow(ctx context.Context, _ *storagev1.FlushNowRequest) (*storagev1.FlushNowResponse, error) {
	n, err := s.Flusher.FlushNow(ctx)
	if err != nil {
		return nil, err
	}
	return &storagev1.FlushNowResponse{FlushedOffset: n}, nil
}
