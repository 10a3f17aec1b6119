package client

import (
	"context"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

const (
	// slaveTimeout bounds a read from a slave that the master could answer as well.
	slaveTimeout = 2 * time.Second
	// avoidFor is how long hints to a slave are ignored after it has failed a read.
	avoidFor = 30 * time.Second
	// detourFor is how long a hint holds before the master is asked again.
	detourFor = 30 * time.Second
	// maxDetours bounds the queues for which Get keeps a hint.
	maxDetours = 4096
	// detourBatch is how many messages Tail asks a slave for.
	detourBatch = 256
)

// detour is a range of queue offsets, [from, until), that the master wants read from a slave. The zero value is none.
type detour struct {
	addr        string
	from, until int64
	end         int64 // of the queue at the master
	ends        time.Time
}

type queueKey struct {
	topic string
	id    int32
}

// choose takes the first hint that names one of the client's addresses. Another one may be out of its reach, or lead
// to a different node from here.
func (r *Reader) choose(hints []*storagev1.SlaveHint, from int64) (detour, bool) {
	for _, h := range hints {
		if slices.Contains(r.c.nodes.Addresses(), h.GetAddress()) && !r.avoids(h.GetAddress()) {
			return detour{h.GetAddress(), from, h.GetUntilQueueOffset(), 0, time.Now().Add(detourFor)}, true
		}
	}
	return detour{}, false
}

func (r *Reader) avoids(addr string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.avoided[addr])
}

// remember keeps the hint of an answer for the next Gets of the queue.
func (r *Reader) remember(q queueKey, resp *GetResponse) {
	if d, ok := r.choose(resp.GetSlaveHints(), resp.GetNextQueueOffset()); ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.detours) >= maxDetours {
			clear(r.detours) // the master repeats those that are in use
		}
		d.end = resp.GetMaxQueueOffset()
		r.detours[q] = d
	}
}

func (r *Reader) remembered(q queueKey) detour {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.detours[q]
}

// fromSlave returns nil unless the detour covers the request and the slave makes progress. So what a slave lacks moves
// no position, and no reader waits there.
func (r *Reader) fromSlave(ctx context.Context, d detour, req *GetRequest) *GetResponse {
	at := req.GetQueueOffset()
	if at < d.from || at >= d.until || time.Now().After(d.ends) || r.avoids(d.addr) {
		return nil
	}
	n, err := r.c.nodes.Get(d.addr)
	if err != nil {
		return nil
	}
	limit := slaveTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	call, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resp, err := n.Msg.Get(call, req)
	if err == nil && at >= resp.GetMinQueueOffset() && resp.GetNextQueueOffset() > at {
		resp.MaxQueueOffset = max(resp.GetMaxQueueOffset(), d.end) // callers read until they are there
		return resp
	}
	if ctx.Err() == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.avoided[d.addr] = time.Now().Add(avoidFor)
	}
	return nil
}

// takeDetour reads from the slave for as long as that works.
func (t *tail) takeDetour(ctx context.Context, d detour) {
	for t.fErr == nil {
		req := &GetRequest{
			Topic: t.o.Topic, QueueId: t.o.QueueID, QueueOffset: t.next, TagFilter: t.o.Filter, MaxMessages: t.most,
		}
		if t.most == 0 {
			req.MaxMessages = detourBatch
		}
		resp := t.r.fromSlave(ctx, d, req)
		if resp == nil {
			return
		}
		t.hand(resp.GetMessages(), resp.GetNextQueueOffset())
	}
}
