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
	// usualPull is the number of messages for which classic clients ask by default.
	usualPull = 32
	// aheadMessages and aheadBytes bound a short read ahead. Its reply takes one place: a pooled buffer of 256 KiB.
	aheadMessages = 512
	aheadBytes    = 248 << 10
	// longMessages and longBytes bound a long read ahead, which takes longPlaces. A storage allows no more messages.
	longMessages = 1024
	longBytes    = 1016 << 10
	longPlaces   = 4
	// maxAhead is the number of places for a broker group. Queues that find none are read pull by pull.
	maxAhead = 64
	// maxWithLong is up to how many places may be in use with a new long read, so that further queues find a place.
	maxWithLong = maxAhead * 3 / 4
	// longPace is the time for each place within which a read must be fetched and pulled for the next to be long. So a
	// slow disk, network or consumer gets short reads.
	longPace = 50 * time.Millisecond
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
	places  int       // that it holds while it has a rest or reads one
	// Its next read may be long until longUntil. With onlyLong, its answers are too large for a short read to have two.
	longUntil time.Time
	onlyLong  bool
}

// readAhead holds the runs of one broker group. The zero value is empty.
type readAhead struct {
	mu      sync.Mutex
	runs    map[aheadKey]*run // a pull removes its run while it uses it
	holding int               // the places of all runs
	crowded bool              // since the last sweep, a run has found no place
	sweeper *time.Timer       // nil while there are no runs
}

// fetchWith reads at the storage, with options for its gRPC call.
type fetchWith func(*storagev1.GetRequest, ...grpc.CallOption) (Records, error)

// read answers a request as the storage would have answered it at most aheadTime ago.
func (a *readAhead) read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Room, from fetchWith,
) (got Records, err error) {
	r, began := a.take(keyOf(by, req, req.GetQueueOffset())), time.Now()
	if r.places > 0 {
		got, err = r.next(req, room, from)
	}
	// A read ahead may have failed at a damaged record that lies beyond this request.
	if r.places == 0 || err != nil && ctx.Err() == nil && !errors.Is(err, coordinator.ErrOtherLog) {
		var inProcess bool
		if got, inProcess, err = readExactly(req, room, from); inProcess { // such a read costs no call
			a.put(nil, r.places)
			return got, err
		}
		if sizeOf(got) > aheadBytes/2 {
			r.longUntil = began.Add(longPace)
		}
	}
	if err != nil {
		a.put(nil, r.places)
		return got, err
	}
	a.keep(r, by, req, got)
	return got, nil
}

// readExactly reads no more than a request asks for. Many records pass only pooled buffers, as in a read ahead.
func readExactly(req *storagev1.GetRequest, room Room, from fetchWith) (got Records, inProcess bool, err error) {
	if req.GetMaxMessages() <= usualPull {
		got, err = from(req)
		return got, got.Buffer != nil, err
	}
	wire := newWireReply()
	defer wire.free()
	got, err = from(req, grpc.ForceCodecV2(wire))
	if err != nil || got.Buffer != nil || len(got.GetRecords()) == 0 {
		return got, got.Buffer != nil, err
	}
	return inOneBuffer(got.GetResponse, room), false, nil
}

// readHeld is read if the records were read ahead. The storage has counted those for one group only.
func (a *readAhead) readHeld(by *coordinator.Serving, req *storagev1.GetRequest, room Room) (Records, bool) {
	a.mu.Lock()
	r := a.runs[keyOf(by, req, req.GetQueueOffset())]
	if r == nil || r.rest == nil || len(req.GetFurtherGroups()) > 0 || time.Now().After(r.expires) {
		a.mu.Unlock()
		return Records{}, false
	}
	delete(a.runs, r.key) // it keeps its places
	a.mu.Unlock()
	got, err := r.next(req, room, nil)
	if err != nil {
		a.put(nil, r.places)
		return Records{}, false
	}
	a.keep(*r, by, req, got)
	return got, true
}

// keep puts a run back for the pull that follows an answer, if that pull can gain by it.
func (a *readAhead) keep(r run, by *coordinator.Serving, req *storagev1.GetRequest, got Records) {
	held := r.places
	if r.rest == nil && !isWorthReadingAhead(req, got) {
		a.put(nil, held)
		return
	}
	r.key, r.pulled = keyOf(by, req, got.GetNextQueueOffset()), time.Now()
	if r.rest == nil {
		r.expires, r.places, r.onlyLong = r.pulled.Add(aheadPace), 0, sizeOf(got) > aheadBytes/2
	}
	a.put(new(r), held)
}

// next hands out the first part of the rest, which it reads if there is none.
func (r *run) next(req *storagev1.GetRequest, room Room, from fetchWith) (Records, error) {
	if r.rest == nil {
		wide := proto.CloneOf(req)
		wide.MaxMessages, wide.MaxBytes = aheadMessages, aheadBytes
		if r.places == longPlaces {
			wide.MaxMessages, wide.MaxBytes = longMessages, longBytes
		}
		r.wire, r.longUntil = newWireReply(), time.Now().Add(time.Duration(r.places)*longPace)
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

// take removes the run that a pull continues. The result has places if it has a rest, or may read one.
func (a *readAhead) take(key aheadKey) run {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.runs[key]
	if r == nil {
		return run{}
	}
	a.remove(r)
	switch now := time.Now(); {
	case now.After(r.expires):
		return run{}
	case r.rest != nil: // it keeps its places
	case now.Before(r.longUntil) && a.holding+longPlaces <= maxWithLong:
		r.places = longPlaces
	case r.onlyLong:
		return run{}
	case a.holding < maxAhead:
		r.places = 1
	default:
		a.crowded = true
		return run{}
	}
	a.holding += r.places
	return *r
}

// put gives back the places that a pull has held, and keeps a run for its next pull unless it is nil.
func (a *readAhead) put(r *run, held int) {
	if r == nil && held == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.holding -= held
	if r == nil || a.runs[r.key] != nil {
		return
	}
	if a.sweeper == nil {
		a.runs, a.sweeper = map[aheadKey]*run{}, time.AfterFunc(aheadPace, a.sweep)
	}
	a.runs[r.key] = r
	a.holding += r.places
}

// remove forgets a run. The caller holds the lock.
func (a *readAhead) remove(r *run) {
	delete(a.runs, r.key)
	a.holding -= r.places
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
	count, left := len(got.GetRecords()), got.GetMaxQueueOffset()-got.GetNextQueueOffset()
	return count > 0 && left > int64(count) && sizeOf(got) <= min(longBytes/2, int(req.GetMaxBytes()))
}

// sizeOf returns the bytes of all records.
func sizeOf(got Records) (size int) {
	for _, raw := range got.GetRecords() {
		size += len(raw)
	}
	return size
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
