package nodes

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

const (
	// slaveTimeout is the time in which a slave must begin an answer that the master could give as well.
	slaveTimeout = 2 * time.Second
	// avoidFor is how long hints to a slave are ignored after it has failed a read.
	avoidFor = 30 * time.Second
	// detourFor is how long a hint holds before the master is asked again.
	detourFor = 30 * time.Second
	// maxDetours bounds the hints that are kept.
	maxDetours = 4096
)

// Detour is a range of queue offsets, [from, until), that the master wants read from a slave. The zero value is none.
type Detour struct {
	addr        string
	from, until int64
	end         int64 // of the queue at the master
	ends        time.Time
}

// Covers reports whether a read at an offset takes the detour.
func (d Detour) Covers(offset int64) bool {
	return d.from <= offset && offset < d.until && time.Now().Before(d.ends)
}

type readerKey struct {
	group, topic string
	id           int32
}

func keyOf(req *storagev1.GetRequest) readerKey {
	return readerKey{req.GetGroup(), req.GetTopic(), req.GetQueueId()}
}

// Detours follows the master's hints to read old messages from a slave. All methods may be called concurrently.
type Detours struct {
	storages Storages

	mu      sync.Mutex
	kept    map[readerKey]Detour
	avoided map[string]time.Time // until when hints to a slave are ignored
}

// NewDetours returns one for the slaves among these storages.
func NewDetours(s Storages) *Detours {
	return &Detours{storages: s, kept: map[readerKey]Detour{}, avoided: map[string]time.Time{}}
}

// Choose takes the first hint that names one of the client's addresses. Another one may be out of its reach, or lead
// to a different node from here.
func (ds *Detours) Choose(hints []*storagev1.SlaveHint, from int64) (Detour, bool) {
	for _, h := range hints {
		if slices.Contains(ds.storages.Addresses(), h.GetAddress()) && !ds.avoids(h.GetAddress()) {
			return Detour{h.GetAddress(), from, h.GetUntilQueueOffset(), 0, time.Now().Add(detourFor)}, true
		}
	}
	return Detour{}, false
}

func (ds *Detours) avoids(addr string) bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return time.Now().Before(ds.avoided[addr])
}

// Remember keeps the hint of an answer for the next reads of that group in the queue.
func (ds *Detours) Remember(req *storagev1.GetRequest, resp *storagev1.GetResponse) {
	if d, ok := ds.Choose(resp.GetSlaveHints(), resp.GetNextQueueOffset()); ok {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		if len(ds.kept) >= maxDetours {
			clear(ds.kept) // the master repeats those that are in use
		}
		d.end = resp.GetMaxQueueOffset()
		ds.kept[keyOf(req)] = d
	}
}

// Remembered returns what Remember has kept for such a read.
func (ds *Detours) Remembered(req *storagev1.GetRequest) Detour {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return ds.kept[keyOf(req)]
}

// FromSlave returns nil unless the detour covers the request and the slave makes progress. So what a slave lacks moves
// no position, and no reader waits there.
func (ds *Detours) FromSlave(ctx context.Context, d Detour, req *storagev1.GetRequest) *storagev1.GetResponse {
	at := req.GetQueueOffset()
	if !d.Covers(at) || ds.avoids(d.addr) {
		return nil
	}
	n, err := ds.storages.Get(d.addr)
	if err != nil {
		return nil
	}
	call := ctx
	if deadline, ok := ctx.Deadline(); ok { // Half of the time is left for the master.
		var cancel context.CancelFunc
		call, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var resp *storagev1.GetResponse
	err = TryRead(call, slaveTimeout, func(ctx context.Context, o grpc.CallOption) (err error) {
		resp, err = n.Msg.Get(ctx, req, o)
		return err
	})
	if err == nil && at >= resp.GetMinQueueOffset() && (resp.GetNextQueueOffset() > at || resp.GetNeededBytes() > 0) {
		resp.MaxQueueOffset = max(resp.GetMaxQueueOffset(), d.end) // callers read until they are there
		return resp
	}
	if ctx.Err() == nil {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		ds.avoided[d.addr] = time.Now().Add(avoidFor)
	}
	return nil
}
