package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// A call to another process costs more than the 32 messages of a usual pull. So for a consumer that works through a
// backlog, one call fetches the messages of many pulls.

const (
	// aheadMessages and aheadBytes bound one read ahead. Its reply fits a pooled buffer of 256 KiB.
	aheadMessages = 512
	aheadBytes    = 248 << 10
	// maxAhead is for how many queues of a broker group messages are held at a time. Others are read pull by pull.
	maxAhead = 64
	// aheadPace is how soon a pull must follow the last one to start a read ahead. A slower consumer gains nothing.
	aheadPace = 100 * time.Millisecond
	// aheadTime is how long messages wait for their pulls.
	aheadTime = 2 * time.Second
)

// aheadKey names the pull that would continue a read. The proxy has a position checked again after a reset, and when
// the master changes. Each check yields another Serving, so nothing that was read before a check is used after it.
type aheadKey struct {
	by                 *coordinator.Serving
	group, topic, tags string
	queue              int32
	offset             int64
}

func keyOf(by *coordinator.Serving, req *storagev1.GetRequest, offset int64) aheadKey {
	return aheadKey{by, req.GetGroup(), req.GetTopic(), req.GetTagFilter(), req.GetQueueId(), offset}
}

// run is a series of pulls, each of which continues the last.
type run struct {
	key     aheadKey
	rest    *storagev1.GetResponse // what has been read and not handed out; nil: nothing
	wire    *wireReply             // has the records of rest
	expires time.Time
	pulled  time.Time // when its last pull was answered
}

// readAhead holds the runs of one broker group. The zero value is empty.
type readAhead struct {
	mu      sync.Mutex
	runs    map[aheadKey]*run // a pull removes its run while it uses it
	holding int               // the runs that have a rest or are reading one
	crowded bool              // since the last sweep, a run has found no place
	sweeper *time.Timer       // nil while there are no runs
}

// fetchWith reads at the storage, with options for its gRPC call.
type fetchWith func(*storagev1.GetRequest, ...grpc.CallOption) (Records, error)

// read answers a request as the storage would have answered it at most aheadTime ago.
func (a *readAhead) read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room, from fetchWith,
) (got Records, err error) {
	r, holds := a.take(keyOf(by, req, req.GetQueueOffset()))
	if holds {
		got, err = r.next(req, room, from)
	}
	// A wide read may have failed at a damaged record that lies beyond this request.
	if !holds || err != nil && ctx.Err() == nil && !errors.Is(err, coordinator.ErrOtherLog) {
		got, err = from(req)
	}
	inProcess := got.Buffer != nil && r.wire == nil // such a read costs no call
	if err != nil || r.rest == nil && (inProcess || !isWorthReadingAhead(req, got)) {
		a.put(nil, holds)
		return got, err
	}
	a.keep(r, by, req, got, holds)
	return got, nil
}

// readHeld is read if the records were read ahead. The storage has counted those for one group only.
func (a *readAhead) readHeld(by *coordinator.Serving, req *storagev1.GetRequest, room Room) (Records, bool) {
	a.mu.Lock()
	r := a.runs[keyOf(by, req, req.GetQueueOffset())]
	if r == nil || r.rest == nil || len(req.GetFurtherGroups()) > 0 || time.Now().After(r.expires) {
		a.mu.Unlock()
		return Records{}, false
	}
	delete(a.runs, r.key) // it keeps its place among the holding runs
	a.mu.Unlock()
	got, err := r.next(req, room, nil)
	if err != nil || r.rest == nil && !isWorthReadingAhead(req, got) {
		a.put(nil, true)
	} else {
		a.keep(*r, by, req, got, true)
	}
	return got, err == nil
}

// keep puts a run back for the pull that follows an answer.
func (a *readAhead) keep(r run, by *coordinator.Serving, req *storagev1.GetRequest, got Records, held bool) {
	r.key, r.pulled = keyOf(by, req, got.GetNextQueueOffset()), time.Now()
	if r.rest == nil {
		r.expires = r.pulled.Add(aheadPace)
	}
	a.put(&r, held)
}

// next hands out the first part of the rest, which it reads if there is none.
func (r *run) next(req *storagev1.GetRequest, room Room, from fetchWith) (Records, error) {
	if r.rest == nil {
		wide := proto.CloneOf(req)
		wide.MaxMessages, wide.MaxBytes = aheadMessages, aheadBytes
		r.wire = newWireReply()
		got, err := from(wide, grpc.ForceCodecV2(r.wire))
		if err != nil {
			return Records{}, err
		}
		r.rest, r.expires = got.GetResponse, time.Now().Add(aheadTime)
	}
	first, rest, err := split(r.rest, req)
	if r.rest = rest; rest == nil {
		defer r.wire.free()
	}
	if err != nil || len(first.GetRecords()) == 0 {
		return Records{GetResponse: first}, err
	}
	return inOneBuffer(first, room), nil
}

// take removes the run that a pull continues. holds says that the run has a rest, or may read one.
func (a *readAhead) take(key aheadKey) (_ run, holds bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.runs[key]
	if r == nil {
		return run{}, false
	}
	a.remove(r)
	if time.Now().After(r.expires) {
		return run{}, false
	}
	if a.holding >= maxAhead {
		a.crowded = true
		return run{}, false
	}
	a.holding++
	return *r, true
}

// put ends what take has begun, and keeps a run for its next pull unless it is nil.
func (a *readAhead) put(r *run, held bool) {
	if r == nil && !held {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if held {
		a.holding--
	}
	if r == nil || a.runs[r.key] != nil {
		return
	}
	if a.sweeper == nil {
		a.runs, a.sweeper = map[aheadKey]*run{}, time.AfterFunc(aheadPace, a.sweep)
	}
	a.runs[r.key] = r
	if r.rest != nil {
		a.holding++
	}
}

// remove forgets a run. The caller holds the lock.
func (a *readAhead) remove(r *run) {
	delete(a.runs, r.key)
	if r.rest != nil {
		a.holding--
	}
}

// sweep frees the runs whose consumers have not gone on. While places are short, a pause is enough for that.
func (a *readAhead) sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, r := range a.runs {
		if now.After(r.expires) || a.crowded && now.Sub(r.pulled) >= aheadPace {
			a.remove(r)
		}
	}
	a.crowded = false
	if len(a.runs) == 0 {
		a.runs, a.sweeper = nil, nil
	} else {
		a.sweeper.Reset(aheadPace)
	}
}

// isWorthReadingAhead reports whether one call could serve several pulls like this one. The records of a light queue
// state the offsets of another queue, so split could not divide them.
func isWorthReadingAhead(req *storagev1.GetRequest, got Records) bool {
	if record.IsLight(req.GetTopic()) || req.GetMaxMessages() > aheadMessages/2 {
		return false
	}
	count, size := len(got.GetRecords()), 0
	for _, raw := range got.GetRecords() {
		size += len(raw)
	}
	left := got.GetMaxQueueOffset() - got.GetNextQueueOffset()
	return count > 0 && left > int64(count) && size <= min(aheadBytes/2, int(req.GetMaxBytes()))
}

// split divides an answer into the part that a request has room for, and the rest, which is nil if it has no records.
func split(all *storagev1.GetResponse, req *storagev1.GetRequest) (first, rest *storagev1.GetResponse, _ error) {
	records, count, size := all.GetRecords(), 0, 0
	for _, raw := range records {
		size += len(raw)
		if count > 0 && (count == int(req.GetMaxMessages()) || size > int(req.GetMaxBytes())) {
			break
		}
		count++
	}
	if count == len(records) {
		return all, nil, nil
	}
	var following record.View
	if err := record.Decode(records[count], &following); err != nil {
		return nil, nil, err
	}
	all.Records = records[count:]
	return &storagev1.GetResponse{
		Status: all.GetStatus(), Records: records[:count], NextQueueOffset: following.QueueOffset,
		MinQueueOffset: all.GetMinQueueOffset(), MaxQueueOffset: all.GetMaxQueueOffset(), EpochId: all.GetEpochId(),
	}, all, nil
}
