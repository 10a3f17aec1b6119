package consume

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A pull that waits at the end of a queue makes the proxy wish for that queue's records. The storage then pushes them
// with each notice of the queue's new end, and the pulls that the notice wakes need no read. A wish has the pull's
// filter, and is withdrawn when no pull takes its records, so the link carries what the reads would have carried.

const (
	// pushedMemory bounds the pushed records of a broker group, in bytes. Each push counts pushCost beside its records.
	pushedMemory, pushCost = 1 << 20, 384
	// untakenLimit is how long pushed records may wait for their first pull before the wish is withdrawn.
	untakenLimit = 200 * time.Millisecond
	// wishGap is the least time between two wishes for a queue, such as one whose messages are too large for a push.
	wishGap = 100 * time.Millisecond
	// wishLife is how long a wish lasts without a pull. It exceeds a long poll.
	wishLife = time.Minute
)

type queueName struct {
	topic string
	id    int32
}

// push is the answer to a read that no pull has asked for yet.
type push struct {
	queue   *wishedQueue
	offset  int64
	read    *storagev1.GetResponse
	arrived time.Time
	cost    int
}

// wishedQueue is a queue at whose end pulls have waited.
type wishedQueue struct {
	name               queueName
	tags               string
	wish               uint64 // It is the id of the last wish.
	standing           bool   // The storage probably still has that wish.
	wishedAt, pulledAt time.Time
	// pushed is the offset behind the last push, and taken is the highest offset that a pull with these tags has reached.
	pushed, taken int64
	pushes        []*push // They follow each other without a gap.
	end           int64   // It is the queue's end in the latest notice, which may have had no records.
}

// pushedRecords has the wishes for the records of one broker group, and the latest pushes. It does no I/O.
type pushedRecords struct {
	open atomic.Bool  // A stream takes wishes.
	due  syncx.Wakeup // It wakes that stream's sender.

	mu       sync.Mutex
	addr     string // It is the address of that stream's storage.
	queues   map[queueName]*wishedQueue
	lastWish uint64
	order    []*push // It has all pushes, the oldest one first.
	bytes    int
	// The storage has not been told of the following yet.
	changedWishes map[queueName]*storagev1.RecordWish
	pulled        map[topicGroup]pulledCount
}

func newPushedRecords() *pushedRecords {
	return &pushedRecords{due: syncx.NewWakeup(), pulled: map[topicGroup]pulledCount{}}
}

// begin takes wishes for the storage at an address, until forget.
func (p *pushedRecords) begin(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addr, p.queues, p.changedWishes = addr, map[queueName]*wishedQueue{}, map[queueName]*storagev1.RecordWish{}
	p.open.Store(true)
}

// forget drops all wishes and records. The counts stay for the next stream.
func (p *pushedRecords) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open.Store(false)
	p.addr, p.queues, p.changedWishes, p.order, p.bytes = "", nil, nil, nil, 0
}

// expect wishes for a queue's records unless it has a wish. Only a pull without a filter replaces another filter.
// The records of a light queue state the offsets of another queue, so read could not divide them.
func (p *pushedRecords) expect(name queueName, tags string, offset int64, now time.Time) {
	if !p.open.Load() || record.IsLight(name.topic) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[name]
	if q == nil {
		if p.queues == nil {
			return
		}
		q = &wishedQueue{name: name}
		p.queues[name] = q
	}
	if q.tags == tags {
		q.taken, q.pulledAt = max(q.taken, offset), now
	}
	if widens := tags == "" && q.tags != ""; !widens && (q.standing || now.Sub(q.wishedAt) < wishGap) {
		return
	}
	p.lastWish++
	*q = wishedQueue{
		name: name, tags: tags, wish: p.lastWish, standing: true, wishedAt: now, pulledAt: now, pushed: offset, taken: offset,
	}
	p.changedWishes[name] = &storagev1.RecordWish{Topic: name.topic, QueueId: name.id, TagFilter: tags, Id: q.wish}
	p.due.Send()
}

// withdraw ends a wish. The records that have come are still served. It needs the lock.
func (p *pushedRecords) withdraw(q *wishedQueue) {
	q.wish, q.standing = 0, false
	p.changedWishes[q.name] = &storagev1.RecordWish{Topic: q.name.topic, QueueId: q.name.id}
	p.due.Send()
}

// add keeps the records of an answer, and notes which wishes have ended.
func (p *pushedRecords) add(page *storagev1.FollowQueuesResponse, now time.Time) {
	if !p.open.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	records := page.GetRecords()
	for i, change := range page.GetQueues() {
		var pushed *storagev1.PushedRecords
		if len(records) > 0 && int(records[0].GetQueue()) == i {
			pushed, records = records[0], records[1:]
		}
		q := p.queues[queueName{change.GetTopic(), change.GetQueueId()}]
		if q == nil {
			continue
		}
		q.end = change.GetMaxQueueOffset()
		switch {
		case q.wish == 0:
		case pushed.GetWishId() == q.wish:
			p.keep(q, pushed, now)
		case change.GetMaxQueueOffset() > q.pushed:
			q.standing = false // If the wish was only still under way, its first push says so.
		}
	}
	for len(p.order) > 0 && (p.bytes > pushedMemory || now.Sub(p.order[0].arrived) > readAheadTTL) {
		oldest := p.order[0]
		if q := oldest.queue; len(q.pushes) > 0 && q.pushes[0] == oldest {
			if q.standing && oldest.read.GetNextQueueOffset() > q.taken {
				p.withdraw(q)
			}
			q.pushes[0], q.pushes = nil, q.pushes[1:]
		}
		p.order[0], p.order, p.bytes = nil, p.order[1:], p.bytes-oldest.cost
	}
}

// keep needs the lock.
func (p *pushedRecords) keep(q *wishedQueue, pushed *storagev1.PushedRecords, now time.Time) {
	q.standing = true
	if i := q.find(q.taken); i < len(q.pushes) && now.Sub(q.pushes[i].arrived) > untakenLimit {
		p.withdraw(q)
	}
	if pushed.GetQueueOffset() != q.pushed {
		q.pushes = nil
	}
	next := &push{queue: q, offset: pushed.GetQueueOffset(), read: pushed.GetRead(), arrived: now, cost: pushCost}
	for _, raw := range next.read.GetRecords() {
		next.cost += len(raw)
	}
	q.pushes, q.pushed = append(q.pushes, next), next.read.GetNextQueueOffset()
	p.order, p.bytes = append(p.order, next), p.bytes+next.cost
}

// find returns the place of the first push that ends behind an offset.
func (q *wishedQueue) find(offset int64) int {
	i, _ := slices.BinarySearchFunc(q.pushes, offset, func(p *push, offset int64) int {
		if p.read.GetNextQueueOffset() > offset {
			return 1
		}
		return -1
	})
	return i
}

// read answers a request as the storage at addr would have answered it at most readAheadTTL ago, or returns nil.
// The caller must not change the records.
func (p *pushedRecords) read(addr string, req *storagev1.GetRequest, now time.Time) *storagev1.GetResponse {
	p.mu.Lock()
	defer p.mu.Unlock()
	q, offset := p.queues[queueName{req.GetTopic(), req.GetQueueId()}], req.GetQueueOffset()
	if q == nil || addr != p.addr || q.tags != req.GetTagFilter() {
		return nil
	}
	q.taken = max(q.taken, offset)
	pushes := q.pushes[q.find(offset):]
	if len(pushes) == 0 || pushes[0].offset > offset || now.Sub(pushes[0].arrived) > readAheadTTL {
		return nil
	}
	resp := joinPushes(pushes, offset, limitsOf(req))
	if resp == nil {
		return nil
	}
	resp.MaxQueueOffset = max(resp.GetMaxQueueOffset(), q.end) // Otherwise a pull could wait before a known message.
	q.taken, q.pulledAt = max(q.taken, resp.GetNextQueueOffset()), now
	return resp
}

// joinPushes returns the records from an offset on, as far as they are of one epoch and within the limits.
func joinPushes(pushes []*push, offset int64, limits pullLimits) *storagev1.GetResponse {
	newest, size := pushes[len(pushes)-1].read, 0
	resp := &storagev1.GetResponse{
		Status: storagev1.GetStatus_GET_STATUS_NO_MATCHED_MESSAGE, EpochId: pushes[0].read.GetEpochId(),
		MinQueueOffset: newest.GetMinQueueOffset(), MaxQueueOffset: newest.GetNextQueueOffset(),
	}
	var v record.View
	for _, p := range pushes {
		if p.read.GetEpochId() != resp.GetEpochId() {
			break
		}
		for _, raw := range p.read.GetRecords() {
			if record.Decode(raw, &v) != nil {
				return nil
			}
			if v.QueueOffset < offset {
				continue
			}
			size += len(raw)
			if n := len(resp.Records); n > 0 && (!limits.fits(n+1, size) || !limits.spans(resp.Records[0], raw)) {
				resp.NextQueueOffset = v.QueueOffset
				return resp
			}
			resp.Status, resp.Records = storagev1.GetStatus_GET_STATUS_FOUND, append(resp.Records, raw)
		}
		resp.NextQueueOffset = p.read.GetNextQueueOffset()
	}
	return resp
}
