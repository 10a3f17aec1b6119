package app

import (
	"cmp"
	"context"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// fakeLog is the messages of a fakeStorage, all in queue 0 of their topics.
type fakeLog struct {
	records   []*storagev1.StoredMessage // by offset
	topics    map[string][]*storagev1.StoredMessage
	first     int64 // of each queue, for Get alone: the other calls have yet to show it
	gets      int
	inSync    int32
	required  int32
	elects    bool // ha.failover
	witness   *storagev1.WitnessStatus
	acks      int32 // of the last put; -1: unset
	putStatus storagev1.PutStatus
}

func (f *fakeStorage) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fakeStorage) add(all ...*storagev1.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.topics == nil {
		f.topics = map[string][]*storagev1.StoredMessage{}
	}
	for _, m := range all {
		n := int64(len(f.topics[m.GetTopic()]))
		stored := &storagev1.StoredMessage{
			Message: m, Offset: int64(len(f.records)), QueueOffset: n, ReconsumeTimes: m.GetReconsumeTimes(),
			Size: m.GetFlag(),
		}
		f.records, f.topics[m.GetTopic()] = append(f.records, stored), append(f.topics[m.GetTopic()], stored)
		f.queues[m.GetTopic()+"/0"] = queueEnds{max: n + 1, before: n + 1}
	}
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeStorage) Put(_ context.Context, req *storagev1.PutRequest) (*storagev1.PutResponse, error) {
	if props := req.GetMessage().GetProperties(); props["huge"] != "" && len(props) > 1 {
		return nil, errdefs.Invalid("message.properties", "are too long")
	}
	result := &storagev1.PutResult{Offset: 999, Size: 1}
	f.locked(func() {
		f.acks, result.Status = req.GetAcks(), cmp.Or(f.putStatus, storagev1.PutStatus_PUT_STATUS_PUT_OK)
		if req.Acks == nil {
			f.acks = -1
		}
	})
	f.add(req.GetMessage())
	return &storagev1.PutResponse{Result: result}, nil
}

func (f *fakeStorage) Get(_ context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gets++
	resp := &storagev1.GetResponse{NextQueueOffset: max(req.GetQueueOffset(), f.first), MinQueueOffset: f.first}
	if req.GetQueueOffset() < f.first {
		return resp, nil
	}
	for _, m := range f.topics[req.GetTopic()][req.GetQueueOffset():] {
		switch tag := m.GetMessage().GetTag(); {
		case len(resp.GetMessages()) == int(req.GetMaxMessages()):
			return resp, nil
		case tag == "damaged":
			return nil, errdefs.New(errdefs.InvalidArgument, "NO_RECORD", "the record is damaged")
		case cmp.Or(req.GetTagFilter(), tag) == tag:
			resp.Messages = append(resp.Messages, m)
		}
		resp.NextQueueOffset++
	}
	return resp, nil
}

func (f *fakeStorage) GetByOffset(
	_ context.Context, req *storagev1.GetByOffsetRequest,
) (*storagev1.GetByOffsetResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &storagev1.GetByOffsetResponse{Message: f.records[req.GetOffset()]}, nil
}

func (f *fakeStorage) WatchQueues(
	_ *storagev1.WatchQueuesRequest, stream grpc.ServerStreamingServer[storagev1.WatchQueuesResponse],
) error {
	for ctx := stream.Context(); ; {
		_, changed := f.status()
		list, _ := f.ListQueues(ctx, &storagev1.ListQueuesRequest{})
		if err := stream.Send(&storagev1.WatchQueuesResponse{Queues: list.GetQueues()}); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
