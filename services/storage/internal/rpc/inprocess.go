package rpc

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcess is the MessageService as the proxy of the same process calls it: see node.InProcessStorage. The proxy is a
// node, with all rights and no quota, as it checks its clients itself.
type InProcess struct {
	*Sends
	inProcessReads
}

// NewInProcess makes one.
func NewInProcess(sends *Sends, server *grpcx.Server) *InProcess {
	return &InProcess{Sends: sends, inProcessReads: newInProcessReads(sends.service, server)}
}
