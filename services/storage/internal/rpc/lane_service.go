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

	server  *lane.Server
	reader  *MessageServer
	entries readEntries // Each read counts as a call of one of these methods.
}

// NewLanes makes the service.
func NewLanes(lanes *lane.Server, service *MessageServer, server *grpcx.Server) *Lanes {
	return &Lanes{server: lanes, reader: service, entries: newReadEntries(server)}
}

// OpenReadLane implements LaneService.
func (s *Lanes) OpenReadLane(_ *storagev1.OpenReadLaneRequest, stream storagev1.LaneService_OpenReadLaneServer) error {
	return s.server.ServeReads(stream, s.serve)
}

func (s *Lanes) serve(ctx context.Context, r *lane.Read) {
	var reply proto.Message
	s.entries.of(r.Request).Run(ctx, func(ctx context.Context) (replyBytes int, err error) {
		switch req := r.Request.(type) {
		case *storagev1.GetRequest:
			reply, err = s.get(ctx, r, req)
		case *storagev1.GetManyRequest:
			reply, err = s.reader.getMany(ctx, nil, req, store.Layout{Buffer: r.Buffer})
		default:
			reply, err = s.reader.lookUp(ctx, req)
			return proto.Size(reply), err
		}
		return r.RecordBytes(), err
	}, func(err error) { r.Answer(reply, err) })
}

func (s *Lanes) get(ctx context.Context, r *lane.Read, req *storagev1.GetRequest) (proto.Message, error) {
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
