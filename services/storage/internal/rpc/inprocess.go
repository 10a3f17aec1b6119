package rpc

import "github.com/tandemlog/tandem/pkg/grpcx"

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage.
type InProcess struct {
	Service *Message
	Reads   *grpcx.Entry
}
