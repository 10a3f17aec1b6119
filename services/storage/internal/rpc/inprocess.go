package rpc

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage.
type InProcess struct{ Service *Message }
