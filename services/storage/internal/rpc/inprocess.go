package rpc

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage. The proxy is a node,
// with all rights and no quota, as it checks its clients itself.
type InProcess struct {
	*Sends
	get *grpcx.Entry // Its reads count as calls of this method.
}

// NewInProcess makes one.
func NewInProcess(sends *Sends, server *grpcx.Server) *InProcess {
	return &InProcess{Sends: sends, get: server.Entry(storagev1.MessageService_Get_FullMethodName)}
}
