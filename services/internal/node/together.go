package node

import (
	"context"
	"runtime"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// One message wakes the pulls of all groups that wait at its queue, and they all ask for the same records. So one of
// them reads for the others. A pull joins only a read that has not left yet, and so gets what its own read could get.

// maxTogether bounds the pulls of one read, as each of them holds memory for its answer meanwhile.
const maxTogether = 64

// readKey has all on which the answer to a read depends.
type readKey struct {
	epochID             uint64
	topic, tags         string
	epoch, offset       int64
	queue, count, bytes int32
}

// jointRead is one read for several pulls.
type jointRead struct {
	pulls  int      // with the one that reads
	groups []string // of the others
	done   chan struct{}
	resp   *storagev1.GetResponse // set before done is closed; nil: the read has failed
}

// jointReads holds the reads of one broker group that further pulls may join. The zero value is empty.
type jointReads struct {
	mu   sync.Mutex
	open map[readKey]*jointRead
}

// ReadTogether implements Consumer.
func (c consumer) ReadTogether(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room,
) (Records, error) {
	req.Raw = true
	return c.joint.read(ctx, by, req, func(req *storagev1.GetRequest) (Records, error) {
		return c.fetch(ctx, by, req, room)
	})
}

func (j *jointReads) read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, from fetch,
) (Records, error) {
	if by.StandIn != nil { // the key does not name the slave that stands in
		return from(req)
	}
	key := readKey{
		by.GetEpochId(), req.GetTopic(), req.GetTagFilter(), by.GetEpoch(), req.GetQueueOffset(),
		req.GetQueueId(), req.GetMaxMessages(), req.GetMaxBytes(),
	}
	r, leads := j.join(key, req.GetGroup())
	if leads {
		j.gather(key, r)
		return r.lead(req, from)
	}
	select {
	case <-r.done:
		if r.resp != nil {
			return Records{GetResponse: r.resp}, nil
		}
	case <-ctx.Done():
	}
	return from(req) // the failure may be due to the other pull's context
}

// join adds a pull to the open read for its key. If there is none, it opens one, which the caller has to carry out.
func (j *jointReads) join(key readKey, group string) (_ *jointRead, leads bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r := j.open[key]
	if r == nil {
		if j.open == nil {
			j.open = map[readKey]*jointRead{}
		}
		r = &jointRead{pulls: 1, done: make(chan struct{})}
		j.open[key] = r
		return r, true
	}
	if group != "" {
		r.groups = append(r.groups, group)
	}
	if r.pulls++; r.pulls == maxTogether {
		delete(j.open, key)
	}
	return r, false
}

// gather lets the pulls that are ready to run join a read, and then closes it.
func (j *jointReads) gather(key readKey, r *jointRead) {
	for before, open := 1, true; open; {
		runtime.Gosched()
		j.mu.Lock()
		open = j.open[key] == r
		if open && r.pulls == before {
			delete(j.open, key)
			open = false
		}
		before = r.pulls
		j.mu.Unlock()
	}
}

// lead reads for all pulls of a closed read.
func (r *jointRead) lead(req *storagev1.GetRequest, from fetch) (Records, error) {
	defer close(r.done)
	req.FurtherGroups = r.groups
	got, err := from(req)
	if err == nil && r.pulls > 1 {
		r.resp, got.Buffer = got.GetResponse, nil // no pull may patch the shared records, or reuse their buffer
	}
	return got, err
}
