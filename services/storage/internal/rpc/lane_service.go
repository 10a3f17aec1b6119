package rpc

import (
	"context"
	"math"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Lanes implements LaneService. Its caller is a node, with all rights and no quota, as a proxy checks its clients.
type Lanes struct {
	storagev1.UnimplementedLaneServiceServer

	server *lane.Server
	reader *MessageServer
	// Each read counts as a call of one of these methods.
	get, getMany *grpcx.Entry
}

// NewLanes makes the service.
func NewLanes(lanes *lane.Server, service *MessageServer, server *grpcx.Server) *Lanes {
	return &Lanes{
		server: lanes, reader: service,
		get:     server.Entry(storagev1.MessageService_Get_FullMethodName),
		getMany: server.Entry(storagev1.MessageService_GetMany_FullMethodName),
	}
}

// OpenReadLane implements LaneService.
func (s *Lanes) OpenReadLane(_ *storagev1.OpenReadLaneRequest, stream storagev1.LaneService_OpenReadLaneServer) error {
	return s.server.ServeReads(stream, s.serve)
}

func (s *Lanes) serve(ctx context.Context, r *lane.Read) {
	method := s.get
	if _, many := r.Request.(*storagev1.GetManyRequest); many {
		method = s.getMany
	}
	var reply proto.Message
	method.Run(ctx, func(ctx context.Context) (replyBytes int, err error) {
		reply, err = s.read(ctx, r)
		return r.RecordBytes(), err
	}, func(err error) { r.Answer(reply, err) })
}

func (s *Lanes) read(ctx context.Context, r *lane.Read) (proto.Message, error) {
	if many, ok := r.Request.(*storagev1.GetManyRequest); ok {
		return s.reader.getMany(ctx, nil, many, store.Layout{Buffer: r.Buffer})
	}
	req, _ := r.Request.(*storagev1.GetRequest)
	list := takeList()
	defer releaseList(list)
	into := store.Layout{Buffer: r.Buffer, Added: r.Added}
	if req.GetRaw() {
		into.Records = list
	}
	resp, err := s.reader.getOne(ctx, nil, rights.Sub, req, math.MaxInt, into)
	if err == nil && r.WantsRecords {
		for i, raw := range resp.GetRecords() {
			r.AddRecord(len(raw), into.Room(&(*list)[i]))
		}
		resp.Records = nil
	}
	return resp, err
}
