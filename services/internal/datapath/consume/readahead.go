package consume

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// A read costs about as much as the 32 messages of a usual pull, and a read in another process costs more. So for a
// consumer that works through a backlog, one read fetches the messages of many pulls.

const (
	// smallReadMessages and smallReadBytes bound a small read. Its reply takes one slot.
	smallReadMessages = 512
	smallReadBytes    = 248 << 10
	// largeReadMessages and largeReadBytes bound a read that takes largeReadSlots. A storage allows no more messages.
	largeReadMessages = 1024
	largeReadBytes    = 1016 << 10
	largeReadSlots    = 4
	// maxSlots is the number of buffer slots for a broker group. Queues that find none are read pull by pull.
	maxSlots = 64
	// slotMemory is about the most that the buffers of a slot take, because their sizes are rounded up. In a process
	// with little memory, the slots of a broker group take only one in memoryShare parts of the limit.
	slotMemory, memoryShare = 512 << 10, 8
	// largeReadTimePerSlot is the time for each slot within which a read must be fetched and pulled for the next to be
	// large. So a slow disk, network or consumer gets small reads.
	largeReadTimePerSlot = 50 * time.Millisecond
	// maxPullGap is how soon a pull must follow the last one to start a read ahead. A slower consumer gains nothing.
	maxPullGap = 100 * time.Millisecond
	// readAheadTTL is how long messages that were read ahead are kept for their pulls.
	readAheadTTL = 2 * time.Second
)

// nextPullKey names the pull that would continue a read. The proxy has a position checked again after a reset, and when
// the master changes. Each check yields another Serving, so nothing that was read before a check is used after it.
type nextPullKey struct {
	servedBy       *coordinator.Serving
	group, topic   string
	tags, selector string
	queue          int32
	offset         int64
}

func nextPullKeyOf(by *coordinator.Serving, req *storagev1.GetRequest, offset int64) nextPullKey {
	return nextPullKey{
		by, req.GetGroup(), req.GetTopic(), req.GetTagFilter(), string(req.GetSelector()), req.GetQueueId(), offset,
	}
}

// pullSeries is a series of pulls, each of which continues the last.
type pullSeries struct {
	key             nextPullKey
	bufferedRecords *storagev1.GetResponse // It has the records that no pull has taken yet, or is nil.
	buffers         []*[]byte              // Each has the buffered records of one pull. After gRPC, the only one is nil.
	room            Padding                // It is the padding in those buffers.
	expires         time.Time
	pulledAt        time.Time // It is when the last pull was answered.
	bufferSlots     int       // It counts the slots that the buffered records take.
	// The next read may be large until largeReadsUntil. needsLargeRead says that a small one cannot serve two pulls.
	largeReadsUntil time.Time
	needsLargeRead  bool
}

// readAhead holds the series of pulls of one broker group.
type readAhead struct {
	slots int // It is the number of all buffer slots.

	mu              sync.Mutex
	series          map[nextPullKey]*pullSeries // A pull removes its series while it uses it.
	usedBufferSlots int                         // It counts the buffer slots of all series.
	outOfSlots      bool                        // A series has found no slot since the last sweep.
	sweepTimer      *time.Timer                 // It is nil while there are no series.
}

// newReadAhead takes the memory limit of the process, in bytes.
func newReadAhead(memoryLimit int64) *readAhead {
	return &readAhead{slots: int(min(maxSlots, memoryLimit/memoryShare/slotMemory))}
}

// fetchFunc reads at the storage.
type fetchFunc func(*storagev1.GetRequest, Padding) (ReadResult, error)

// read answers a request as the storage would have answered it at most readAheadTTL ago.
func (a *readAhead) read(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room Padding, from fetchFunc,
) (got ReadResult, err error) {
	r, began := a.takeSeries(nextPullKeyOf(by, req, req.GetQueueOffset())), time.Now()
	if r.bufferSlots > 0 {
		got, err = r.nextRecords(req, room, from)
	}
	// A read ahead may have failed at a damaged record that lies beyond this request.
	if r.bufferSlots == 0 || err != nil && ctx.Err() == nil && !errors.Is(err, coordinator.ErrOtherLog) {
		if got, err = from(req, room); got.RecordBytes() > smallReadBytes/2 {
			r.largeReadsUntil = began.Add(largeReadTimePerSlot)
		}
	}
	if err != nil {
		a.returnSeries(nil, r.bufferSlots)
		return got, err
	}
	a.keepForNextPull(r, by, req, got)
	return got, nil
}

// expects reports whether a pull continues a series.
func (a *readAhead) expects(by *coordinator.Serving, req *storagev1.GetRequest) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(req.GetFurtherGroups()) == 0 && a.series[nextPullKeyOf(by, req, req.GetQueueOffset())] != nil
}

// readBuffered answers a request only from records that were read ahead. The storage has counted those for one consumer
// group only.
func (a *readAhead) readBuffered(by *coordinator.Serving, req *storagev1.GetRequest, room Padding) (ReadResult, bool) {
	a.mu.Lock()
	r := a.series[nextPullKeyOf(by, req, req.GetQueueOffset())]
	if r == nil || r.bufferedRecords == nil || len(req.GetFurtherGroups()) > 0 || time.Now().After(r.expires) {
		a.mu.Unlock()
		return ReadResult{}, false
	}
	delete(a.series, r.key) // The series keeps its slots.
	a.mu.Unlock()
	got, err := r.nextRecords(req, room, nil)
	if err != nil {
		a.returnSeries(nil, r.bufferSlots)
		return ReadResult{}, false
	}
	a.keepForNextPull(*r, by, req, got)
	return got, true
}

// keepForNextPull saves a series for the pull that follows an answer, if that pull can gain by it.
func (a *readAhead) keepForNextPull(r pullSeries, by *coordinator.Serving, req *storagev1.GetRequest, got ReadResult) {
	held := r.bufferSlots
	if r.bufferedRecords == nil && !isWorthReadingAhead(req, got) {
		a.returnSeries(nil, held)
		return
	}
	r.key, r.pulledAt = nextPullKeyOf(by, req, got.GetNextQueueOffset()), time.Now()
	if r.bufferedRecords == nil {
		r.expires, r.bufferSlots, r.needsLargeRead = r.pulledAt.Add(maxPullGap), 0, got.RecordBytes() > smallReadBytes/2
	}
	a.returnSeries(new(r), held)
}

// nextRecords returns the buffered records for one pull. It reads ahead first if there are none.
func (r *pullSeries) nextRecords(req *storagev1.GetRequest, room Padding, from fetchFunc) (ReadResult, error) {
	if r.bufferedRecords == nil {
		wide := proto.CloneOf(req)
		wide.MaxMessages, wide.MaxBytes, wide.MaxSpan = smallReadMessages, smallReadBytes, 0
		if r.bufferSlots == largeReadSlots {
			wide.MaxMessages, wide.MaxBytes = largeReadMessages, largeReadBytes
		}
		if req.GetReservedBytes() > 0 { // The slots are memory too.
			wide.ReservedBytes = max(req.GetReservedBytes(), wide.GetMaxBytes())
		}
		r.room, r.largeReadsUntil = room, time.Now().Add(time.Duration(r.bufferSlots)*largeReadTimePerSlot)
		got, err := from(wide, Padding{room.Front, room.PerRecord, limitsOf(req).fits})
		if err != nil {
			return ReadResult{}, err
		}
		r.bufferedRecords, r.expires = got.GetResponse, time.Now().Add(readAheadTTL)
		r.buffers = slices.Insert(got.laterBuffers, 0, got.Buffer)
	}
	first, rest, err := splitRecords(r.bufferedRecords, req)
	r.bufferedRecords = rest
	return ReadResult{GetResponse: first, Buffer: r.takeBuffer(first.GetRecords(), room)}, err
}

// takeBuffer returns the buffer that has just these records. It returns nil if the pull has other limits than the pull
// that has read ahead. The buffers are then left to the collector, because several pulls share them.
func (r *pullSeries) takeBuffer(records [][]byte, room Padding) *[]byte {
	all := r.buffers
	r.buffers = nil
	if len(all) == 0 || room.Front != r.room.Front || room.PerRecord != r.room.PerRecord ||
		!beginsBuffer(records, all[0], room) {
		return nil
	}
	if rest := r.bufferedRecords.GetRecords(); rest == nil && len(all) == 1 ||
		len(all) > 1 && beginsBuffer(rest, all[1], room) {
		r.buffers = all[1:]
		return all[0]
	}
	return nil
}

// takeSeries removes the series that a pull continues. It has slots if it has buffered records, or may read ahead.
func (a *readAhead) takeSeries(key nextPullKey) pullSeries {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.series[key]
	if r == nil {
		return pullSeries{}
	}
	a.remove(r)
	switch now := time.Now(); {
	case now.After(r.expires):
		return pullSeries{}
	case r.bufferedRecords != nil: // The series keeps its slots.
	case now.Before(r.largeReadsUntil) && a.usedBufferSlots+largeReadSlots <= a.slots*3/4: // Other queues find a slot.
		r.bufferSlots = largeReadSlots
	case r.needsLargeRead:
		return pullSeries{}
	case a.usedBufferSlots < a.slots:
		r.bufferSlots = 1
	default:
		a.outOfSlots = true
		return pullSeries{}
	}
	a.usedBufferSlots += r.bufferSlots
	return *r
}

// returnSeries gives back the slots that a pull has held, and keeps a series for its next pull unless it is nil.
func (a *readAhead) returnSeries(r *pullSeries, held int) {
	if r == nil && held == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.usedBufferSlots -= held
	if r == nil || a.series[r.key] != nil {
		return
	}
	if a.sweepTimer == nil {
		a.series, a.sweepTimer = map[nextPullKey]*pullSeries{}, time.AfterFunc(maxPullGap, a.sweep)
	}
	a.series[r.key] = r
	a.usedBufferSlots += r.bufferSlots
}

// remove forgets a series. The caller holds the lock.
func (a *readAhead) remove(r *pullSeries) {
	delete(a.series, r.key)
	a.usedBufferSlots -= r.bufferSlots
}

// sweep frees the series whose consumers have not gone on. While slots are short, a pause is enough for that.
func (a *readAhead) sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, r := range a.series {
		if now.After(r.expires) || a.outOfSlots && now.Sub(r.pulledAt) >= maxPullGap {
			a.remove(r)
		}
	}
	a.outOfSlots = false
	if len(a.series) == 0 {
		a.series, a.sweepTimer = nil, nil
	} else {
		a.sweepTimer.Reset(maxPullGap)
	}
}

// isWorthReadingAhead reports whether one call could serve several pulls like this one. The records of a light queue
// state the offsets of another queue, so splitRecords could not divide them.
func isWorthReadingAhead(req *storagev1.GetRequest, got ReadResult) bool {
	if record.IsLight(req.GetTopic()) || req.GetMaxMessages() > smallReadMessages/2 {
		return false
	}
	count, left := len(got.GetRecords()), got.GetMaxQueueOffset()-got.GetNextQueueOffset()
	return count > 0 && left > int64(count) && got.RecordBytes() <= min(largeReadBytes/2, int(req.GetMaxBytes()))
}

// pullLimits are the most messages and bytes that a pull takes, and the span of their queue offsets or 0.
type pullLimits struct {
	messages, bytes int
	span            int64
}

func limitsOf(req *storagev1.GetRequest) pullLimits {
	return pullLimits{int(req.GetMaxMessages()), int(req.GetMaxBytes()), int64(req.GetMaxSpan())}
}

func (l pullLimits) fits(count, bytes int) bool { return count <= l.messages && bytes <= l.bytes }

// spans reports whether one pull may have both records.
func (l pullLimits) spans(first, last []byte) bool {
	return l.span == 0 || record.QueueOffsetOf(last)-record.QueueOffsetOf(first) < l.span
}

// splitRecords divides an answer into the part that a request has room for, and the remaining records or nil.
func splitRecords(all *storagev1.GetResponse, req *storagev1.GetRequest) (first, rest *storagev1.GetResponse, _ error) {
	records, limits, count, size := all.GetRecords(), limitsOf(req), 0, 0
	for _, raw := range records {
		if size += len(raw); count > 0 && (!limits.fits(count+1, size) || !limits.spans(records[0], raw)) {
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
