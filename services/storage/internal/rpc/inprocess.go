package rpc

// InProcess is the MessageService as the proxy of the same process calls it: see node.Storage.
type InProcess struct {
	Service *Message
	puts    chan *queuedPut
}

// NewInProcess makes one. Its puts need RunAppends.
func NewInProcess(service *Message) *InProcess {
	return &InProcess{Service: service, puts: make(chan *queuedPut, maxQueuedPuts)}
}
