package lane

import (
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// Lookup is a method that only reads, and that a lane carries with its request and its reply as they are.
type Lookup struct {
	// Method is the full name of the gRPC method.
	Method string
	// Request is a nil pointer to the method's request.
	Request proto.Message
}

// Lookups has the lookups in the order of their kinds, which begin at kindFirstLookup. It must not be changed.
var Lookups = []Lookup{
	{storagev1.MessageService_GetByKey_FullMethodName, (*storagev1.GetByKeyRequest)(nil)},
	{storagev1.MessageService_GetByOffset_FullMethodName, (*storagev1.GetByOffsetRequest)(nil)},
	{storagev1.MessageService_GetHeads_FullMethodName, (*storagev1.GetHeadsRequest)(nil)},
	{storagev1.MessageService_GetTraffic_FullMethodName, (*storagev1.GetTrafficRequest)(nil)},
	{storagev1.MessageService_ListQueues_FullMethodName, (*storagev1.ListQueuesRequest)(nil)},
	{storagev1.MessageService_SearchOffset_FullMethodName, (*storagev1.SearchOffsetRequest)(nil)},
}

// AsNode is the option that lets a lane carry one of the Lookups. The call's metadata then does not reach the storage.
type AsNode struct{ grpc.EmptyCallOption }

// lookupKind returns 0 for a call that is no lookup, or that lacks the option AsNode.
func lookupKind(method string, opts []grpc.CallOption) readKind {
	i := slices.IndexFunc(Lookups, func(l Lookup) bool { return l.Method == method })
	if i < 0 || !slices.ContainsFunc(opts, func(o grpc.CallOption) bool { _, ok := o.(AsNode); return ok }) {
		return 0
	}
	return kindFirstLookup + readKind(i)
}
