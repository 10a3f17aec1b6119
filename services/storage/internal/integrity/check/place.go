package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"syscall"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

const (
	// lookBack is how far before an offset the search for the records around it begins, in bytes. It exceeds the usual
	// largest record, so that a record within the body of another one does not mislead the search.
	lookBack = 5 << 20

	notItsRecord = "it does not point to its record"
)

// errQueueLost says that a file of a queue is gone, or that the disk cannot read it.
var errQueueLost = errdefs.New(errdefs.DataLoss, "QUEUE_UNREADABLE", "a file of the queue cannot be read").
	WithRemedy("stop the node, remove its folder consumequeue and the file tandem/queues, and start it: " +
		"the queues are built anew from the log")

func queueReadError(q Queue, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO) {
		return errQueueLost.With("topic", q.Topic()).With("queue", q.ID()).Wrap(err)
	}
	return fmt.Errorf("read queue %s/%d: %w", q.Topic(), q.ID(), err)
}

// unitAt reads one unit. ok is false outside of the queue, and for a blank unit.
func unitAt(q Queue, queueOffset int64) (_ queue.Unit, ok bool, _ error) {
	var units [1]queue.Unit
	n, err := q.Read(queueOffset, units[:])
	if err != nil && !errors.Is(err, queue.ErrOutOfRange) {
		return queue.Unit{}, false, queueReadError(q, err)
	}
	return units[0], err == nil && n == 1 && !units[0].Blank(), nil
}

// newWalkFrom prepares a walk to the end of the log that is neither paced nor counted as a scrub.
func (s *Scrubber) newWalkFrom(offset, readAhead int64) *walk {
	l := s.newPacedLog(math.MaxInt64)
	l.countRead = func(int64) {}
	end := l.written.Load()
	return &walk{
		log: l, offset: offset, opts: Options{To: end, OnFinding: func(Finding) error { return nil }},
		buffer:       readBuffer{log: l, endOffset: end, readAhead: readAhead},
		lookupBuffer: readBuffer{log: l, endOffset: end, readAhead: probeSize},
	}
}

// DamageAt returns the damaged range of the log that contains an offset. Any offset may be given: within a valid
// record, outside of the log, and where the log is being removed, there is no damage.
func (s *Scrubber) DamageAt(ctx context.Context, offset int64) (_ Finding, damaged bool) {
	if offset < s.log.FirstOffset() || offset >= s.log.Written().Load() {
		return Finding{}, false
	}
	_, kind, bad, err := s.newWalkFrom(offset, probeSize).checkCurrent(ctx)
	if err != nil || bad == nil && kind != record.End {
		return Finding{}, false
	}
	fileStart := offset - offset%s.log.FileSize()
	for back := int64(lookBack); ; back *= 4 {
		from := max(fileStart, offset-back)
		w := s.newWalkFrom(from, chunkSize)
		w.shouldStopAfter = func(_, end int64) bool { return end > offset }
		err := w.run(ctx)
		found := slices.Concat(w.reportedDamage, w.pendingDamage)
		i := slices.IndexFunc(found, func(f Finding) bool { return f.Offset <= offset && offset < f.End })
		if err != nil || i < 0 {
			return Finding{}, false
		}
		if found[i].Offset > from || from == fileStart { // Else the walk may only have begun within a record.
			return found[i], true
		}
	}
}

// DamageOfMessage returns what keeps a reader from the message at a queue offset: its record, or its unit. Only a scrub
// finds the record of a wrong unit, so that finding has the first offset of the log.
func (s *Scrubber) DamageOfMessage(ctx context.Context, q *queue.Queue, queueOffset int64) (_ Finding, damaged bool) {
	u, ok, err := unitAt(q, queueOffset)
	if !ok && !errors.Is(err, errQueueLost) {
		return Finding{}, false
	}
	if ok && u.Valid() {
		if right, err := s.unitPointsToOwnRecord(ctx, q, queueOffset, u); right || err != nil {
			return Finding{}, false
		}
		if f, damaged := s.DamageAt(ctx, u.LogOffset); damaged {
			return f, true
		}
	}
	first := s.log.FirstOffset()
	oldest, err := q.MinFrom(first) // Retention may have removed the message.
	return Finding{
		Kind: UnitWrong, Offset: first, End: first, Detail: notItsRecord,
		Topic: q.Topic(), QueueID: q.ID(), QueueOffset: queueOffset,
	}, err == nil && queueOffset >= oldest
}

// unitPointsToOwnRecord reports whether a unit points to a valid record with the unit's queue and queue offset.
func (s *Scrubber) unitPointsToOwnRecord(ctx context.Context, q Queue, queueOffset int64, u queue.Unit) (bool, error) {
	if !u.Valid() || u.LogOffset < s.log.FirstOffset() || u.LogOffset >= s.log.Written().Load() {
		return false, nil
	}
	var v record.View
	valid, err := s.newWalkFrom(u.LogOffset, probeSize).decodeRecordAt(ctx, u.LogOffset, &v)
	return valid && v.Size == u.Size && queue.Belongs(&v, q.Topic(), q.ID(), queueOffset), err
}
