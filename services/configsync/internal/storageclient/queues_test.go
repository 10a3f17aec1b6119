package storageclient

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// listing is a storage with one queue, and a log that is readable up to offset 1000.
type listing struct {
	storagev1.MessageServiceClient
	storagev1.StorageAdminServiceClient
	queue *storagev1.Queue
}

func (l listing) ListQueues(
	context.Context, *storagev1.ListQueuesRequest, ...grpc.CallOption,
) (*storagev1.ListQueuesResponse, error) {
	return &storagev1.ListQueuesResponse{Queues: []*storagev1.Queue{l.queue}}, nil
}

func (listing) Status(context.Context, *storagev1.StatusRequest, ...grpc.CallOption) (*storagev1.StatusResponse, error) {
	return &storagev1.StatusResponse{Watermarks: &storagev1.Watermarks{ReadableOffset: 1000, DispatchedOffset: 1000}}, nil
}

func TestAnEndBeforeTheLocalLogLeavesOutLaterArchivedMessages(t *testing.T) {
	l := listing{queue: &storagev1.Queue{Topic: "T", MinQueueOffset: 8, MaxQueueOffset: 8, Archived: 6, ArchivedBeyond: 3}}
	q := &Client{messageClient: l, adminClient: l}
	ends, final, err := q.EndsAtLogOffset(t.Context(), 100)
	if got := ends["T"][0]; err != nil || !final ||
		got != (Bounds{Min: 2, Max: 5, ArchivedCount: 3, ArchivedAfterMax: 3}) {
		t.Errorf("%+v, final: %t, %v", got, final, err)
	}
	l.queue.Archived, l.queue.ArchivedBeyond, l.queue.ArchiveUnknown = 8, 8, true
	ends, final, err = q.EndsAtLogOffset(t.Context(), 100)
	_, unknown := ends.KnownMax("T", 0)
	if err != nil || final || ends.Max("T", 0) != 0 || !errors.Is(unknown, ErrArchiveUnavailable) {
		t.Errorf("without a catalogue: %+v, final: %t, %v, %v", ends, final, err, unknown)
	}
}

// counting is a storage in which queue 0 of each topic ends at 10. It counts its calls.
type counting struct {
	storagev1.MessageServiceClient
	calls      int
	duringCall func()
}

func (c *counting) ListQueues(
	_ context.Context, req *storagev1.ListQueuesRequest, _ ...grpc.CallOption,
) (*storagev1.ListQueuesResponse, error) {
	c.calls++
	c.duringCall()
	resp := &storagev1.ListQueuesResponse{}
	for _, topic := range append(req.GetTopics(), req.GetTopic()) {
		resp.Queues = append(resp.Queues, &storagev1.Queue{Topic: topic, MaxQueueOffset: 10})
	}
	return resp, nil
}

func TestPrefetchedBoundsSpareTheCallsForEachTopicUntilATruncation(t *testing.T) {
	topics := []string{"a", "b", "c"}
	for isTruncated, wantCalls := range map[bool]int{false: 1, true: 1 + len(topics)} {
		q, storage := New(nil), &counting{duringCall: func() {}}
		if q.messageClient = storage; isTruncated {
			storage.duringCall = q.ClearCache
		}
		q.PrefetchBounds(t.Context(), topics)
		for _, topic := range topics {
			if err := q.CheckNotBeyondEnd(t.Context(), topic, 0, 10); err != nil {
				t.Error(err)
			}
		}
		if storage.calls != wantCalls {
			t.Errorf("with a truncation: %t; %d calls, want %d", isTruncated, storage.calls, wantCalls)
		}
		if err := q.CheckNotBeyondEnd(t.Context(), "a", 0, 11); !errors.Is(err, ErrBeyondEnd) {
			t.Errorf("an offset beyond the end: %v", err)
		}
	}
}
