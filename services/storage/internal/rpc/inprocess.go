package rpc

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage. The proxy is a node,
// with all rights and no quota, as it checks its clients itself.
type InProcess struct {
	service *Message
	puts    chan *queuedPut
	// Its calls count as calls of these methods.
	get, put, putBatch *grpcx.Entry
}

// NewInProcess makes one. Its puts need RunAppends.
func NewInProcess(service *Message, server *grpcx.Server) *InProcess {
	return &InProcess{
		service: service, puts: make(chan *queuedPut, maxQueuedPuts),
		get:      server.Entry(storagev1.MessageService_Get_FullMethodName),
		put:      server.Entry(storagev1.MessageService_Put_FullMethodName),
		putBatch: server.Entry(storagev1.MessageService_PutBatch_FullMethodName),
	}
}
