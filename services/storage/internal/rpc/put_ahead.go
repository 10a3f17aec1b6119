package rpc

import (
	"context"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// aheadRequests and aheadBytes bound what a stream reads while it waits for a new topic; the request that exceeds them is kept.
const (
	aheadRequests = 64
	aheadBytes    = 1 << 20
)

// readAhead reads a PutStream. While a message waits for its topic to be created it reads on and has the topics of
// later messages created beside it, so that many new topics cost about as much time as one. What it has read comes in
// its order.
type readAhead struct {
	recv func() (*storagev1.PutStreamRequest, error)
	// prepare returns what creates the topic, nil where there is nothing to do.
	prepare func(topic string) func(context.Context)

	requests []received
	bytes    int           // the size of requests
	pending  chan received // gets the result of a running recv; nil if none runs
	ready    string        // the topic of the last message that was looked at
}

type received struct {
	req *storagev1.PutStreamRequest
	err error
}

// keep has next return r, behind what is kept already.
func (a *readAhead) keep(r received) {
	a.requests = append(a.requests, r)
	a.bytes += proto.Size(r.req)
}

// isNew reports whether a put to the topic would create it, or wait until somebody has.
func (a *readAhead) isNew(topic string) bool {
	if topic == a.ready {
		return false
	}
	if a.prepare(topic) != nil {
		return true
	}
	a.ready = topic
	return false
}

// next returns the next request.
func (a *readAhead) next() (*storagev1.PutStreamRequest, error) {
	switch {
	case len(a.requests) > 0:
		r := a.requests[0]
		a.requests = a.requests[1:]
		a.bytes -= proto.Size(r.req)
		return r.req, r.err
	case a.pending != nil:
		r := <-a.pending
		a.pending = nil
		return r.req, r.err
	}
	return a.recv()
}

// readDuring calls do, which appends ms, and reads ahead meanwhile where a topic of ms is new, unless do leaves out
// such messages.
func (a *readAhead) readDuring(ctx context.Context, ms []*storagev1.Message, leftOut bool, do func() error) error {
	if leftOut || !a.create(ctx, ms) {
		return do()
	}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		a.read(ctx, stop)
	}()
	defer func() {
		close(stop)
		<-done
	}()
	return do()
}

func (a *readAhead) read(ctx context.Context, stop <-chan struct{}) {
	for len(a.requests) < aheadRequests && a.bytes < aheadBytes {
		if a.pending == nil {
			pending := make(chan received, 1)
			a.pending = pending
			go func() { // ends with the stream
				req, err := a.recv()
				pending <- received{req, err}
			}()
		}
		select {
		case r := <-a.pending:
			a.pending = nil
			a.keep(r)
			if r.err != nil {
				return
			}
			a.create(ctx, r.req.GetMessages())
		case <-stop:
			return
		}
	}
}

// create begins to create the topics of ms that are new and reports whether there are any. The put itself reports the outcome.
func (a *readAhead) create(ctx context.Context, ms []*storagev1.Message) (any bool) {
	var begun map[string]bool
	for _, m := range ms {
		topic := m.GetTopic()
		if topic == a.ready || begun[topic] {
			continue
		}
		create := a.prepare(topic)
		if create == nil {
			a.ready = topic
			continue
		}
		if begun == nil {
			begun = map[string]bool{}
		}
		begun[topic] = true
		go create(ctx)
	}
	return len(begun) > 0
}
