package rpc

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage. The proxy is a node,
// with all rights and no quota, as it checks its clients itself.
type InProcess struct {
	service  *Message
	writable func() error
	puts     chan *queuedPut
	// Its calls count as calls of these methods.
	get, put, putBatch *grpcx.Entry
}

// NewInProcess makes one. Its puts need RunAppends. writable returns nil while the node takes puts.
func NewInProcess(service *Message, server *grpcx.Server, writable func() error) *InProcess {
	return &InProcess{
		service: service, writable: writable, puts: make(chan *queuedPut, maxQueuedPuts),
		get:      server.Entry(storagev1.MessageService_Get_FullMethodName),
		put:      server.Entry(storagev1.MessageService_Put_FullMethodName),
		putBatch: server.Entry(storagev1.MessageService_PutBatch_FullMethodName),
	}
}
