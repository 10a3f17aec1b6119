package storageclient

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
)

// hungStorage is a storage of this process. It answers a watch once, and nothing else.
type hungStorage struct {
	inprocess.QueueReader
	answer func(*storagev1.WatchQueuesResponse) error
}

func (*hungStorage) ListQueues(
	ctx context.Context, _ *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s *hungStorage) WatchQueues(
	ctx context.Context, _ *storagev1.WatchQueuesRequest, answer func(*storagev1.WatchQueuesResponse) error,
) error {
	s.answer = answer
	go func() { _ = answer(&storagev1.WatchQueuesResponse{}) }()
	<-ctx.Done()
	return ctx.Err()
}

func TestAGoCallWithoutADeadlineEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Client{FindInProcess: func() inprocess.QueueReader { return &hungStorage{} }}
		if _, err := q.ListBounds(t.Context(), "orders", 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestNoAnswerOutlivesAWatchInTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, handled := &hungStorage{}, 0
		q := &Client{FindInProcess: func() inprocess.QueueReader { return local }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := q.WatchBounds(ctx, 1, 0, func(BoundsByTopic, bool) {
			<-time.After(time.Minute)
			handled++
		})
		if err == nil || handled != 1 {
			t.Errorf("the watch has ended with %v after %d answers", err, handled)
		}
		if err := local.answer(&storagev1.WatchQueuesResponse{}); err == nil || handled != 1 {
			t.Errorf("a late answer has returned %v, and %d answers were handled", err, handled)
		}
	})
}
