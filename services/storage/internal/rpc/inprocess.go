package rpc

import "github.com/tandemlog/tandem/pkg/grpcx"

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage. The proxy is a node,
// with all rights and no quota, as it checks its clients itself.
type InProcess struct {
	service *Message
	reads   *grpcx.Entry
	puts    chan *queuedPut
}

// NewInProcess makes one. Its puts need RunAppends.
func NewInProcess(service *Message, reads *grpcx.Entry) *InProcess {
	return &InProcess{service: service, reads: reads, puts: make(chan *queuedPut, maxQueuedPuts)}
}
