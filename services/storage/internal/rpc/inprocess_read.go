package rpc

import (
	"context"
	"math"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// inProcessReads is the part of InProcess that implements consume.InProcessReader.
type inProcessReads struct {
	reader *MessageServer
	// Its calls count as calls of these methods.
	get, getMany, watch, follow *grpcx.Entry
}

func newInProcessReads(service *MessageServer, server *grpcx.Server) inProcessReads {
	return inProcessReads{
		reader:  service,
		get:     server.Entry(storagev1.MessageService_Get_FullMethodName),
		getMany: server.Entry(storagev1.MessageService_GetMany_FullMethodName),
		watch:   server.Entry(storagev1.MessageService_WatchQueues_FullMethodName),
		follow:  server.Entry(storagev1.MessageService_FollowQueues_FullMethodName),
	}
}

// Get implements consume.InProcessReader.
func (s *inProcessReads) Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	return grpcx.Enter(ctx, s.get, func(ctx context.Context) (*storagev1.GetResponse, error) {
		return s.reader.getOne(ctx, nil, rights.Sub, req, math.MaxInt, store.Layout{})
	})
}

// GetMany implements consume.InProcessReader.
func (s *inProcessReads) GetMany(
	ctx context.Context, req *storagev1.GetManyRequest,
) (*storagev1.GetManyResponse, error) {
	return grpcx.Enter(ctx, s.getMany, func(ctx context.Context) (*storagev1.GetManyResponse, error) {
		return s.reader.getMany(ctx, nil, req, store.Layout{})
	})
}

// Read implements consume.InProcessReader.
func (s *inProcessReads) Read(ctx context.Context, req *storagev1.GetRequest, room consume.Padding,
) (consume.ReadResult, error) {
	return grpcx.Enter(ctx, s.get, func(ctx context.Context) (got consume.ReadResult, err error) {
		list := takeList()
		defer releaseList(list)
		into := store.Layout{Added: room.PerRecord, Records: list, Buffer: func(size int) []byte {
			return got.Allocate(room, size)
		}, Fits: room.Fits}
		got.GetResponse, err = s.reader.getOne(ctx, nil, rights.Sub, req, math.MaxInt, into)
		return got, err
	})
}

// ReadAtOnce implements consume.InProcessReader. It is measured from when its records are known to be in memory, so
// that a read that is repeated by Read counts as one call.
func (s *inProcessReads) ReadAtOnce(
	ctx context.Context, req *storagev1.GetRequest, room consume.Padding,
) consume.ReadResult {
	list := takeList()
	defer releaseList(list)
	var got consume.ReadResult
	var call grpcx.Measurement
	into := store.Layout{Added: room.PerRecord, Records: list, Buffer: func(size int) []byte {
		call = s.get.Measure(ctx)
		return got.Allocate(room, size)
	}}
	got.GetResponse, _, _ = s.reader.get(ctx, nil, rights.Sub, req, 0, math.MaxInt, atOnce, into) // Read reports errors
	if got.Buffer != nil {
		call.End(nil)
	} else if got.GetResponse != nil {
		s.get.Measure(ctx).End(nil)
	}
	return got
}

// FollowQueueBounds implements consume.InProcessReader.
func (s *inProcessReads) FollowQueueBounds(ctx context.Context, f consume.QueueWatcher) error {
	_, err := grpcx.Enter(ctx, s.follow, func(ctx context.Context) (struct{}, error) {
		receive := func() (*storagev1.FollowQueuesRequest, error) { return f.NextMuting(ctx) }
		return struct{}{}, s.reader.follow(ctx, nil, receive, func(changes []store.QueueInfo, more bool) error {
			f.Changed(queuesOf(changes), more)
			return nil
		})
	})
	return err
}

// WatchQueues implements consume.InProcessReader.
func (s *inProcessReads) WatchQueues(
	ctx context.Context, req *storagev1.WatchQueuesRequest, answer func(*storagev1.WatchQueuesResponse) error,
) error {
	_, err := grpcx.Enter(ctx, s.watch, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.reader.watch(ctx, nil, req, answer)
	})
	return err
}
