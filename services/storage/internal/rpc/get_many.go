package rpc

import (
	"context"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	maxReads = 1024
	// manyBytes is the size of records from which a reply of GetMany takes no further read.
	manyBytes = 1 << 20
)

// GetMany implements MessageService.
func (s *MessageServer) GetMany(
	ctx context.Context, req *storagev1.GetManyRequest,
) (*storagev1.GetManyResponse, error) {
	return s.getMany(ctx, authz.From(ctx), req, replyLayout(ctx))
}

func (s *MessageServer) getMany(
	ctx context.Context, who *authz.Caller, req *storagev1.GetManyRequest, into store.Layout,
) (*storagev1.GetManyResponse, error) {
	if n := len(req.GetReads()); n == 0 || n > maxReads {
		return nil, errdefs.Invalid("reads", "has %d entries, not 1 to %d", n, maxReads)
	}
	room, err := awaitRoom(ctx, who)
	if err != nil {
		return nil, err
	}
	resp, used := &storagev1.GetManyResponse{}, 0
	for _, read := range req.GetReads() {
		result, size, err := s.get(ctx, who, rights.Sub, read, used, room-used, 0, into)
		if err == nil {
			resp.Results = append(resp.Results, result)
		} else if len(resp.GetResults()) == 0 {
			return nil, err
		}
		// The caller meets a later failure when it asks for the rest.
		used += size
		if result == nil || result.GetNeededBytes() > 0 || used >= min(manyBytes, room) {
			break
		}
	}
	return resp, nil
}

// getOne makes the read of a Get. A caller that names no wait may not know ArchivePending, and gets an error instead.
func (s *MessageServer) getOne(
	ctx context.Context, who *authz.Caller, anyOf rights.Action, req *storagev1.GetRequest, room int, into store.Layout,
) (*storagev1.GetResponse, error) {
	wait := store.ArchiveTimeout
	if req.ArchiveWaitMs != nil {
		if req.GetArchiveWaitMs() < 0 {
			return nil, errdefs.Invalid("archive_wait_ms", "%d is negative", req.GetArchiveWaitMs())
		}
		wait = min(wait, time.Duration(req.GetArchiveWaitMs())*time.Millisecond)
	}
	resp, _, err := s.get(ctx, who, anyOf, req, 0, room, wait, into)
	if resp.GetStatus() == storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING && req.ArchiveWaitMs == nil {
		return nil, store.ErrArchiveUnavailable.With("topic", req.GetTopic()).With("queue_id", req.GetQueueId()).
			With("queue_offset", req.GetQueueOffset())
	}
	return resp, err
}

// atOnce in place of the wait for the archive says that a read must not wait for the disk either.
const atOnce time.Duration = -1

// get makes one read for a reply that has so many bytes of records already, and returns the bytes that it adds.
// room is what the caller's quota leaves.
func (s *MessageServer) get(
	ctx context.Context, who *authz.Caller, anyOf rights.Action, req *storagev1.GetRequest, used, room int,
	archiveWait time.Duration, into store.Layout,
) (*storagev1.GetResponse, int, error) {
	g, err := s.getOf(req.GetTopic(), req.GetQueueId(), req.GetQueueOffset(), req.GetTagFilter(),
		req.GetMaxMessages(), req.GetMaxBytes())
	if err != nil {
		return nil, 0, err
	}
	if g.Group = req.GetGroup(); len(g.Group) > rocketmq.MaxGroup {
		return nil, 0, errdefs.Invalid("group", "has %d bytes, more than %d", len(g.Group), rocketmq.MaxGroup)
	}
	if err := checkFurtherGroups(req.GetFurtherGroups()); err != nil {
		return nil, 0, err
	}
	if who.Unrestricted() { // only a proxy reads for other groups
		g.FurtherGroups, g.Select = req.GetFurtherGroups(), selectorOf(req)
	}
	g.MaxSpan = int64(max(req.GetMaxSpan(), 0))
	g.Layout, g.ArchiveWait, g.NonBlocking = into, archiveWait, archiveWait == atOnce
	g.SkipDeleted = g.Group == "" && !req.GetWithDeleted()
	g.MaxFirstBytes -= used
	if reserved := int(req.GetReservedBytes()); reserved > 0 {
		g.ReservedBytes = max(reserved-used, 1)
		room = min(room, g.ReservedBytes)
	}
	g.MaxBytes = min(g.MaxBytes, g.MaxFirstBytes, room)
	r, err := s.store.Get(ctx, g)
	if err == nil {
		err = checkRecords(who, anyOf, g.Topic, r.Records...)
	}
	if err != nil {
		return nil, 0, err
	}
	return s.answerOf(&r, req.GetRaw()), countRead(who, r.Records...), nil
}

// selectorOf returns nil if the caller has to do all filtering. It also reports an invalid selector by itself.
func selectorOf(req *storagev1.GetRequest) func(properties []byte) bool {
	if source := req.GetSelector(); len(source) > 0 && len(source) <= filter.MaxAtStorage {
		if selector, err := filter.Parse(string(source)); err == nil {
			return selector.MatchEncoded
		}
	}
	return nil
}

// answerOf describes a read that has just been made.
func (s *MessageServer) answerOf(r *store.GetResult, raw bool) *storagev1.GetResponse {
	resp := &storagev1.GetResponse{
		Status: storagev1.GetStatus(r.Status), Gap: r.Gap, NeededBytes: int32(r.NeededBytes),
		NextQueueOffset: r.Next, MinQueueOffset: r.Min, MaxQueueOffset: r.Max, SlaveHints: hintsOf(r.Hints),
	}
	if s.EpochID != nil { // This follows the read, as an epoch is saved before the log has its bytes.
		resp.EpochId = s.EpochID()
	}
	if raw {
		resp.Records = bytesOf(r.Records)
	} else {
		resp.Messages = storedOf(r.Records)
	}
	return resp
}

func checkFurtherGroups(groups []string) error {
	if len(groups) > maxReads {
		return errdefs.Invalid("further_groups", "has %d entries, more than %d", len(groups), maxReads)
	}
	for _, group := range groups {
		if group == "" || len(group) > rocketmq.MaxGroup {
			return errdefs.Invalid("further_groups", "a name has %d bytes, not 1 to %d", len(group), rocketmq.MaxGroup)
		}
	}
	return nil
}

func bytesOf(records []store.Record) [][]byte {
	all := make([][]byte, len(records))
	for i := range records {
		all[i] = records[i].Bytes
	}
	return all
}
