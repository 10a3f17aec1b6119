package clienttest

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Put implements MessageService.
func (s *Storage) Put(ctx context.Context, req *storagev1.PutRequest) (*storagev1.PutResponse, error) {
	r, err := s.put(req.GetMessage())
	if err != nil {
		return nil, err
	}
	r.AckedSlaves = req.GetAcks()
	for _, parent := range metadata.ValueFromIncomingContext(ctx, "traceparent") {
		if parts := strings.Split(parent, "-"); len(parts) == 4 && r.TraceId == nil {
			r.TraceId = &parts[1]
		}
	}
	return &storagev1.PutResponse{Result: r}, nil
}

// PutBatch implements MessageService.
func (s *Storage) PutBatch(_ context.Context, req *storagev1.PutBatchRequest) (*storagev1.PutBatchResponse, error) {
	resp, messages := &storagev1.PutBatchResponse{}, req.GetMessages()
	if req.GetPacked() != nil {
		err := packedbatch.Each(req.GetPacked(), func(_ int, m *storagev1.Message) error {
			messages = append(messages, proto.CloneOf(m))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for _, m := range messages {
		r, err := s.put(m)
		if err != nil {
			return nil, err
		}
		resp.Results = append(resp.Results, r)
	}
	return resp, nil
}

// PutStream implements MessageService: one answer a request. What is wrong with a message is its status. Messages of a shared stream
// count as calls of Put, and of SharedPut.
func (s *Storage) PutStream(stream grpc.BidiStreamingServer[storagev1.PutStreamRequest, storagev1.PutStreamResponse]) error {
	shared := false
	for next := uint64(1); ; {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if req.GetSequence() != next {
			return errdefs.Invalid("sequence", "%d does not follow, expected %d", req.GetSequence(), next)
		}
		s.mu.Lock()
		resp := &storagev1.PutStreamResponse{WindowMessages: s.share}
		s.mu.Unlock()
		if req.GetShared() {
			shared, resp.SlaveTimeout = true, durationpb.New(cmp.Or(req.GetTimeout().AsDuration(), slaveTimeout))
		}
		err = s.putAll(req, resp, shared)
		next += uint64(len(resp.GetResults()))
		resp.Sequence = next - 1
		if e := errdefs.As(err); e != nil && shared {
			err = e.With("sequence", next)
		}
		if err := errors.Join(err, stream.Send(resp)); err != nil { // what was stored is answered before the stream ends
			return err
		}
	}
}

// slaveTimeout is what a Storage says where the client does not; it never waits.
const slaveTimeout = time.Second

// putAll stores the messages of a request up to one that ends the stream.
func (s *Storage) putAll(req *storagev1.PutStreamRequest, resp *storagev1.PutStreamResponse, shared bool) error {
	for _, m := range req.GetMessages() {
		if shared {
			s.server.Count("/Put")
			s.server.Count("/SharedPut")
		}
		r, err := s.put(m)
		switch errdefs.ClassOf(err) {
		case errdefs.FailedPrecondition:
			r, err = &storagev1.PutResult{Status: storagev1.PutStatus_PUT_STATUS_NOT_MASTER, Offset: -1, Reason: err.Error()}, nil
		case errdefs.InvalidArgument, errdefs.NotFound, errdefs.PermissionDenied, errdefs.Unimplemented:
			r, err = &storagev1.PutResult{Status: storagev1.PutStatus_PUT_STATUS_MESSAGE_ILLEGAL, Offset: -1, Reason: err.Error()}, nil
		default:
		}
		if err != nil {
			return err
		}
		r.AckedSlaves = req.GetAcks()
		resp.Results = append(resp.Results, r)
	}
	return nil
}

// read returns the messages of a queue from an offset, at most limit, and where to go on.
func (s *Storage) read(
	topic string, queue int32, from int64, limit int, filter record.TagFilter,
) (status storagev1.GetStatus, ms []*storagev1.StoredMessage, next, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, ok := s.lists[queueKey(topic, queue)]
	end = int64(len(list))
	switch {
	case !ok:
		return storagev1.GetStatus_GET_STATUS_NO_QUEUE, nil, 0, 0
	case from > end:
		return storagev1.GetStatus_GET_STATUS_OFFSET_OVERFLOW, nil, end, end
	case from == end:
		return storagev1.GetStatus_GET_STATUS_NO_NEW_MESSAGE, nil, from, end
	}
	for next = from; next < end && len(ms) < limit; next++ {
		if m := list[next]; filter.Match([]byte(m.GetMessage().GetTag())) {
			ms = append(ms, m)
		}
	}
	if len(ms) == 0 {
		return storagev1.GetStatus_GET_STATUS_NO_MATCHED_MESSAGE, nil, next, end
	}
	return storagev1.GetStatus_GET_STATUS_FOUND, ms, next, end
}

func orDefault(n int32) int {
	if n <= 0 {
		return 32
	}
	return int(n)
}

// Get implements MessageService.
func (s *Storage) Get(_ context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	filter, err := record.ParseTagFilter(req.GetTagFilter())
	if err != nil {
		return nil, err
	}
	if req.GetQueueOffset() < 0 {
		return nil, errdefs.Invalid("queue_offset", "%d is negative", req.GetQueueOffset())
	}
	status, ms, next, end := s.read(req.GetTopic(), req.GetQueueId(), req.GetQueueOffset(), orDefault(req.GetMaxMessages()), filter)
	resp := &storagev1.GetResponse{Status: status, Messages: ms, NextQueueOffset: next, MaxQueueOffset: end}
	s.mu.Lock()
	onGet := s.onGet
	s.mu.Unlock()
	if onGet == nil {
		return resp, nil
	}
	return resp, onGet(resp)
}

// GetStream implements MessageService.
func (s *Storage) GetStream(req *storagev1.GetStreamRequest, stream grpc.ServerStreamingServer[storagev1.GetStreamResponse]) error {
	s.mu.Lock()
	onTail := s.onTail
	s.mu.Unlock()
	if onTail != nil {
		if err := onTail(req); err != nil {
			return err
		}
	}
	for at := req.GetQueueOffset(); ; {
		s.mu.Lock()
		changed := s.changed
		s.mu.Unlock()
		r, err := s.Get(stream.Context(), &storagev1.GetRequest{
			Topic: req.GetTopic(), QueueId: req.GetQueueId(), QueueOffset: at, MaxMessages: req.GetMaxMessages(),
			TagFilter: req.GetTagFilter(),
		})
		if err != nil {
			return err
		}
		status, ms, next, end := r.GetStatus(), r.GetMessages(), r.GetNextQueueOffset(), r.GetMaxQueueOffset()
		if status == storagev1.GetStatus_GET_STATUS_OFFSET_OVERFLOW {
			return errdefs.New(errdefs.OutOfRange, "QUEUE_OFFSET_OUTSIDE", "the queue offset is outside of the queue").With("max", end)
		}
		if len(ms) > 0 {
			if err := stream.Send(&storagev1.GetStreamResponse{
				Messages: ms, NextQueueOffset: next, MaxQueueOffset: end, SlaveHints: r.GetSlaveHints(),
			}); err != nil {
				return err
			}
		}
		if status != storagev1.GetStatus_GET_STATUS_NO_QUEUE && next > at {
			at = next
			continue
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

// GetByOffset implements MessageService.
func (s *Storage) GetByOffset(_ context.Context, req *storagev1.GetByOffsetRequest) (*storagev1.GetByOffsetResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range s.lists {
		for _, m := range list {
			if m.GetOffset() == req.GetOffset() {
				return &storagev1.GetByOffsetResponse{Message: m}, nil
			}
		}
	}
	return nil, errdefs.New(errdefs.InvalidArgument, "NO_RECORD", "no record starts at this offset").With("offset", req.GetOffset())
}

// ListQueues implements MessageService, two queues a page unless asked otherwise.
func (s *Storage) ListQueues(_ context.Context, req *storagev1.ListQueuesRequest) (*storagev1.ListQueuesResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*storagev1.Queue
	for key, list := range s.lists {
		topic, id, _ := strings.Cut(key, " ")
		n, err := strconv.ParseInt(id, 10, 32)
		if err == nil && (req.GetTopic() == "" || req.GetTopic() == topic) {
			all = append(all, &storagev1.Queue{Topic: topic, QueueId: int32(n), MaxQueueOffset: int64(len(list))})
		}
	}
	slices.SortFunc(all, func(a, b *storagev1.Queue) int {
		return cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetQueueId(), b.GetQueueId()))
	})
	skip, _ := strconv.Atoi(req.GetPageToken()) // "" is 0
	all = all[min(skip, len(all)):]
	size := cmp.Or(int(req.GetPageSize()), 2)
	resp := &storagev1.ListQueuesResponse{Queues: all[:min(size, len(all))]}
	if len(all) > size {
		resp.NextPageToken = strconv.Itoa(skip + size)
	}
	return resp, nil
}

func (s *Storage) answer() *storagev1.StatusResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.first + int64(len(s.log))
	st := &storagev1.StatusResponse{
		Cluster: "DefaultCluster", BrokerName: "broker-a", Role: storagev1.Role_ROLE_SYNC_MASTER, Open: s.master, Version: "test",
		Watermarks: &storagev1.Watermarks{FirstOffset: s.first, WrittenOffset: end, FlushedOffset: end, ReadableOffset: end, DispatchedOffset: end, AckedOffset: end},
		Epochs:     []*storagev1.Epoch{{Epoch: s.epoch}}, Whole: true, FileSize: 1 << 30,
	}
	if !s.master {
		st.Role, st.NodeId, st.Reason, st.Remedy = storagev1.Role_ROLE_SLAVE, 1, "SLAVE", "put to the master"
		st.Upstream = &storagev1.UpstreamStatus{Address: s.named}
	}
	if s.status != nil {
		s.status(st)
	}
	return st
}

// Describe implements DiscoveryService with what the status says. A witness does not have this service.
func (s *Storage) Describe(ctx context.Context, req *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	st := s.answer()
	if st.GetRole() == storagev1.Role_ROLE_WITNESS {
		return s.UnimplementedDiscoveryServiceServer.Describe(ctx, req)
	}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_STORAGE, Node: &clusterv1.Node{
		Cluster: st.GetCluster(), BrokerName: st.GetBrokerName(), NodeId: st.GetNodeId(),
		Beside: st.GetConfigSync().GetAddress(), Master: st.GetOpen() && st.GetRole() != storagev1.Role_ROLE_SLAVE,
	}}, nil
}

// Status implements StorageAdminService.
func (s *Storage) Status(context.Context, *storagev1.StatusRequest) (*storagev1.StatusResponse, error) {
	return s.answer(), nil
}

// WatchStatus implements StorageAdminService.
func (s *Storage) WatchStatus(req *storagev1.WatchStatusRequest, stream grpc.ServerStreamingServer[storagev1.WatchStatusResponse]) error {
	every := time.Second
	if d := req.GetInterval(); d != nil {
		every = d.AsDuration()
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if err := stream.Send(&storagev1.WatchStatusResponse{Status: s.answer()}); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

// bytes returns a copy of [from, to) of the log; to 0 is its end.
func (s *Storage) bytes(from, to int64) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.first + int64(len(s.log))
	to = cmp.Or(to, end)
	if from < s.first || from > to || to > end {
		return nil, errOutside.With("offset", from).With("first", s.first).With("end", end)
	}
	return slices.Clone(s.log[from-s.first : to-s.first]), nil
}

// Range implements StorageAdminService.
func (s *Storage) Range(req *storagev1.RangeRequest, stream grpc.ServerStreamingServer[storagev1.RangeResponse]) error {
	b, err := s.bytes(req.GetFromOffset(), req.GetToOffset())
	if err != nil {
		return err
	}
	at := req.GetFromOffset()
	for chunk := range slices.Chunk(b, 1<<20) {
		if err := stream.Send(&storagev1.RangeResponse{Offset: at, Data: chunk}); err != nil {
			return err
		}
		at += int64(len(chunk))
	}
	return nil
}

// Checksum implements StorageAdminService.
func (s *Storage) Checksum(_ context.Context, req *storagev1.ChecksumRequest) (*storagev1.ChecksumResponse, error) {
	stretch := cmp.Or(req.GetStretchSize(), 1<<20)
	if stretch < 4<<10 || stretch > 64<<20 {
		return nil, errdefs.Invalid("stretch_size", "%d is not within 4096 and 67108864", stretch)
	}
	b, err := s.bytes(req.GetFromOffset(), req.GetToOffset())
	if err != nil {
		return nil, err
	}
	b = b[:min(int64(len(b)), 65536*stretch)]
	resp := &storagev1.ChecksumResponse{FromOffset: req.GetFromOffset(), ToOffset: req.GetFromOffset() + int64(len(b)), StretchSize: stretch}
	for piece := range slices.Chunk(b, int(stretch)) {
		resp.Checksums = append(resp.Checksums, crc32.Checksum(piece, crc32.MakeTable(crc32.Castagnoli)))
	}
	return resp, nil
}

// FlushNow implements StorageAdminService.
func (s *Storage) FlushNow(context.Context, *storagev1.FlushNowRequest) (*storagev1.FlushNowResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &storagev1.FlushNowResponse{FlushedOffset: s.first + int64(len(s.log))}, nil
}

// SearchOffset implements MessageService.
func (s *Storage) SearchOffset(_ context.Context, req *storagev1.SearchOffsetRequest) (*storagev1.SearchOffsetResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.lists[queueKey(req.GetTopic(), req.GetQueueId())]
	if list == nil {
		return nil, errdefs.New(errdefs.NotFound, "NO_QUEUE", "no such queue").WithField("topic")
	}
	at := slices.IndexFunc(list, func(m *storagev1.StoredMessage) bool { return m.GetStoreTimestamp() >= req.GetStoreTimestamp() })
	if at < 0 {
		at = len(list)
	}
	return &storagev1.SearchOffsetResponse{QueueOffset: int64(at), MaxQueueOffset: int64(len(list))}, nil
}
