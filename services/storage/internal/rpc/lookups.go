package rpc

import (
	"context"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// readEntries has the methods that a proxy calls without gRPC, by the names of their requests.
type readEntries map[protoreflect.FullName]*grpcx.Entry

func newReadEntries(server *grpcx.Server) readEntries {
	entries := readEntries{
		proto.MessageName(new(storagev1.GetRequest)):     server.Entry(storagev1.MessageService_Get_FullMethodName),
		proto.MessageName(new(storagev1.GetManyRequest)): server.Entry(storagev1.MessageService_GetMany_FullMethodName),
	}
	for _, l := range lane.Lookups {
		entries[proto.MessageName(l.Request)] = server.Entry(l.Method)
	}
	return entries
}

func (e readEntries) of(request proto.Message) *grpcx.Entry { return e[proto.MessageName(request)] }

// lookUp carries out one of lane.Lookups.
func (s *MessageServer) lookUp(ctx context.Context, request proto.Message) (proto.Message, error) {
	switch req := request.(type) {
	case *storagev1.GetByKeyRequest:
		return s.GetByKey(ctx, req)
	case *storagev1.GetByOffsetRequest:
		return s.GetByOffset(ctx, req)
	case *storagev1.GetHeadsRequest:
		return s.GetHeads(ctx, req)
	case *storagev1.GetTrafficRequest:
		return s.GetTraffic(ctx, req)
	case *storagev1.ListQueuesRequest:
		return s.ListQueues(ctx, req)
	case *storagev1.SearchOffsetRequest:
		return s.SearchOffset(ctx, req)
	}
	return nil, errdefs.Invalid("request", "%s is no lookup", proto.MessageName(request))
}
