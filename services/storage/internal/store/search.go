package store

import (
	"math"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// ErrNoQueue says that there is no such queue.
var ErrNoQueue = errdefs.New(errdefs.NotFound, "NO_QUEUE", "no such queue").WithField("topic")

// SearchOffset returns the queue offset of the first message that was stored at or after storeTime, ms since 1970, or the next
// offset where there is none. Store times of one queue grow, as far as the clock of its masters did. It searches the local log.
func (s *Store) SearchOffset(topic string, queueID int32, storeTime int64) (offset int64, info QueueInfo, err error) {
	info = QueueInfo{Topic: topic, ID: queueID}
	q := s.queues.Lookup(topic, queueID)
	if q == nil && s.queues.Batched(topic) {
		return 0, info, ErrBatchTopic.With("topic", topic)
	}
	if q == nil {
		return 0, info, ErrNoQueue.With("topic", topic).With("queue_id", queueID)
	}
	first, last, err := s.bounds(q, s.log.Readable().Load())
	if err != nil {
		return 0, info, err
	}
	info = s.infoOf(q, first, last)
	if storeTime == math.MaxInt64 { // Callers ask for the ends of a queue in this way, which must not need the disk.
		return last, info, nil
	}
	for first < last {
		mid := first + (last-first)/2
		at, stored, err := s.storedFrom(q, mid, last)
		switch {
		case err != nil:
			return 0, info, err
		case at == last || stored >= storeTime:
			last = mid
		default:
			first = at + 1
		}
	}
	offset, _, err = s.storedFrom(q, first, info.Max)
	return offset, info, err
}

// storedFrom returns the first unit of [at, end) whose message can be read, and its store time; end where there is none.
func (s *Store) storedFrom(q *queue.Queue, at, end int64) (int64, int64, error) {
	var units [16]queue.Unit
	for at < end {
		n, err := q.Read(at, units[:min(int64(len(units)), end-at)])
		if lo := q.Min(); at < lo { // retention has just removed it
			at = lo
			continue
		}
		if err != nil {
			return end, 0, err
		}
		if n == 0 {
			break
		}
		for _, u := range units[:n] {
			if stored, ok, err := s.storeTime(q, selectedUnit{u, at}); ok || err != nil {
				return at, stored, fmtQueue(err, q, at)
			}
			at++
		}
	}
	return end, 0, nil
}

// storeTime reads when the unit's message was stored; false where it is not in the log any more, or is damaged.
func (s *Store) storeTime(q *queue.Queue, p selectedUnit) (stored int64, ok bool, err error) {
	if !p.Blank() {
		err = s.viewMessage(q, p, func(v *record.View) { stored, ok = v.StoreTimestamp, true })
	}
	return stored, ok, err
}
