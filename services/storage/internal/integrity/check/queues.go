package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// Queue is the units of one queue, as queue.Queue has them.
type Queue interface {
	Topic() string
	ID() int32
	Min() int64
	// RecreatedAtLogOffset returns where the queue is known to have begun again at queue offset 0, else 0.
	RecreatedAtLogOffset() int64
	// Read reads units from a queue offset on and returns their number, or queue.ErrOutOfRange outside the queue.
	Read(from int64, dst []queue.Unit) (int, error)
}

// Queues are all queues of a store.
type Queues interface {
	// Lookup returns nil when there is no such queue.
	Lookup(topic string, id int32) Queue
	List() []Queue
	// Batched reports whether the topic is of type BatchCQ: its messages have no units here.
	Batched(topic string) bool
}

const unitsPerRead = 100

// unitMatcher compares the queues' units with the log's records. Within each queue, both have the same order.
type unitMatcher struct {
	walk               *walk
	cursors            map[string]map[int32]*queueCursor
	extAddressReported bool // a unit that points into ConsumeQueueExt was reported
}

// queueCursor is the state of the comparison for one queue.
type queueCursor struct {
	queue                Queue // is nil if the queue does not exist
	nextQueueOffset      int64 // the units below this queue offset have been checked
	bufStart             int64 // the queue offset of buf[0]
	firstRecordLogOffset int64 // the log offset of unit 0's record, if the walk has begun before it
	bufferedUnitCount    int
	sawRecord            bool
	foreignUnitsReported bool // it was reported that the units point to records of other queues
	isBatchQueue         bool // its topic is of type BatchCQ
	restartsAtZero       bool // the queue restarts at offset 0, so the next start empties it
	buf                  [unitsPerRead]queue.Unit
}

func newMatcher(w *walk) *unitMatcher {
	return &unitMatcher{walk: w, cursors: map[string]map[int32]*queueCursor{}}
}

// checkRecord compares the record at a log offset with its unit.
func (m *unitMatcher) checkRecord(ctx context.Context, offset int64, v *record.View) error {
	if !record.Queued(v.SysFlag) || v.SysFlag&record.SysFlagInnerBatch != 0 {
		return nil
	}
	end := offset + int64(v.Size)
	due := end <= m.walk.opts.DispatchedEnd
	if !due && !m.walk.opts.LogMayEndEarly {
		m.walk.result.UndispatchedRecords++
		return nil
	}
	if err := m.checkLightUnits(ctx, offset, v); err != nil {
		return err
	}
	t := m.cursorOf(v)
	if t.isBatchQueue {
		return nil
	}
	if replaced, err := m.isOfDeletedTopic(ctx, t, offset); replaced || err != nil {
		return err
	}
	f := Finding{
		Kind: UnitMissing, Offset: offset, End: end, Topic: string(v.Topic), QueueID: v.QueueID, QueueOffset: v.QueueOffset,
		Detail: "the record has no unit",
	}
	if t.queue == nil {
		return m.reportMissing(f, due)
	}
	k := v.QueueOffset
	if t.restartsAtZero = t.restartsAtZero || !due && k == 0 && t.nextQueueOffset > 0 && !queue.IsLight(f.Topic); t.restartsAtZero {
		return m.reportMissing(f, false)
	}
	if k < t.nextQueueOffset {
		if k < t.queue.Min() {
			return nil // Retention has removed the unit meanwhile.
		}
		f.Harmless, f.Detail = true, "another record in front has the same queue offset: this one cannot be consumed"
		return m.walk.opts.OnFinding(f)
	}
	if err := m.checkUnmatchedUnits(ctx, t, k); err != nil {
		return err
	}
	u, err := t.unitAt(k)
	if err != nil {
		return err
	}
	t.nextQueueOffset = k + 1
	m.walk.result.UnitsCompared++
	want := queue.Unit{LogOffset: offset, Size: v.Size, TagsCode: v.TagsCode(m.walk.opts.DelayLevels)}
	if u == want || k < t.queue.Min() || offset < t.queue.RecreatedAtLogOffset() { // It may be removed by now.
		return nil
	}
	return m.reportMismatch(f, u, want, due)
}

// checkLightUnits compares the units that a record has in the light queues of a running node. Such a queue may have
// expired and begun again, so a unit is also right if it leads to another record that claims its place.
func (m *unitMatcher) checkLightUnits(ctx context.Context, offset int64, v *record.View) error {
	if m.walk.opts.unitPointsToOwnRecord == nil {
		return nil
	}
	light, _ := v.LightUnits()
	for _, l := range light {
		q := m.walk.opts.Queues.Lookup(string(l.Queue), 0)
		if q == nil {
			continue
		}
		u, ok, err := unitAt(q, l.Offset)
		if err != nil {
			return err
		}
		if !ok || u.LogOffset == offset && u.Size == v.Size {
			continue
		}
		right, err := m.walk.opts.unitPointsToOwnRecord(ctx, q, l.Offset, u)
		if err == nil && !right {
			err = m.walk.opts.OnFinding(Finding{
				Kind: UnitWrong, Offset: offset, End: offset + int64(v.Size), Topic: q.Topic(), QueueOffset: l.Offset,
				FaultyField: "offset", Detail: notItsRecord,
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOfDeletedTopic reports whether the record at a log offset belongs to a topic that was deleted and created again,
// and so has no unit. In a folder from RocketMQ, only the queue's unit 0 shows that.
func (m *unitMatcher) isOfDeletedTopic(ctx context.Context, t *queueCursor, offset int64) (bool, error) {
	first := !t.sawRecord
	t.sawRecord = true
	if t.queue == nil {
		return false, nil
	}
	if first && t.queue.Min() == 0 && !queue.IsLight(t.queue.Topic()) {
		u, err := t.unitAt(0)
		if err == nil && u.LogOffset > offset {
			t.firstRecordLogOffset, err = m.walk.verifyQueueStart(ctx, t.queue, u.LogOffset)
		}
		if err != nil {
			return false, err
		}
	}
	if offset >= max(t.firstRecordLogOffset, t.queue.RecreatedAtLogOffset()) {
		return false, nil
	}
	t.nextQueueOffset = t.queue.Min()
	return true, nil
}

// reportMismatch reports that the queue has the unit u in place of want. f describes the record of want.
func (m *unitMatcher) reportMismatch(f Finding, u, want queue.Unit, due bool) error {
	switch {
	case u.EqualIgnoringExt(want):
		return m.reportConsumeQueueExt(f)
	case u.Size <= 0 || u.LogOffset < 0:
		return m.reportMissing(f, due)
	case u.Blank():
		f.Detail = "a blank unit is in the record's place"
		return m.reportMissing(f, due)
	case u.LogOffset != want.LogOffset:
		f.Kind, f.FaultyField, f.Detail = UnitWrong, "offset", fmt.Sprintf("offset is %d, want %d", u.LogOffset, want.LogOffset)
	case u.Size != want.Size:
		f.Kind, f.FaultyField, f.Detail = UnitWrong, "size", fmt.Sprintf("size is %d, want %d", u.Size, want.Size)
	default:
		f.Kind, f.FaultyField, f.Detail = UnitWrong, "tagsCode", fmt.Sprintf("tags code is %d, want %d", u.TagsCode, want.TagsCode)
	}
	f.Harmless = !due // The next start writes the unit again.
	return m.walk.opts.OnFinding(f)
}

// reportConsumeQueueExt reports once that tags codes are addresses in ConsumeQueueExt.
func (m *unitMatcher) reportConsumeQueueExt(f Finding) error {
	if m.extAddressReported {
		return nil
	}
	m.extAddressReported = true
	f.Kind, f.Harmless, f.FaultyField = UnitWrong, true, "tagsCode"
	f.Detail = "the tags code is an address in consumequeue_ext/ (enableConsumeQueueExt), which stays; others are not listed"
	return m.walk.opts.OnFinding(f)
}

// reportMissing reports f unless the queues were not built that far.
func (m *unitMatcher) reportMissing(f Finding, due bool) error {
	if !due {
		m.walk.result.UndispatchedRecords++
		return nil
	}
	return m.walk.opts.OnFinding(f)
}

// cursorOf returns the cursor of the record's queue.
func (m *unitMatcher) cursorOf(v *record.View) *queueCursor {
	t := m.cursors[string(v.Topic)][v.QueueID]
	if t != nil {
		return t
	}
	t = m.addCursor(string(v.Topic), v.QueueID, m.walk.opts.Queues.Lookup(string(v.Topic), v.QueueID))
	if !m.walk.opts.FromLogStart {
		t.nextQueueOffset = v.QueueOffset
	}
	return t
}

func (m *unitMatcher) addCursor(topic string, id int32, q Queue) *queueCursor {
	t := &queueCursor{queue: q, isBatchQueue: m.walk.opts.Queues.Batched(topic)}
	if q != nil {
		t.nextQueueOffset = q.Min()
	}
	ids := m.cursors[topic]
	if ids == nil {
		ids = map[int32]*queueCursor{}
		m.cursors[topic] = ids
	}
	ids[id] = t
	return t
}

// unitAt returns the unit with a queue offset, zeros where there is none.
func (t *queueCursor) unitAt(k int64) (queue.Unit, error) {
	if k < t.bufStart || k >= t.bufStart+int64(t.bufferedUnitCount) {
		n, err := t.queue.Read(k, t.buf[:])
		if err != nil && !errors.Is(err, queue.ErrOutOfRange) {
			return queue.Unit{}, queueReadError(t.queue, err)
		}
		t.bufStart, t.bufferedUnitCount = k, n
		if n == 0 {
			return queue.Unit{}, nil
		}
	}
	return t.buf[k-t.bufStart], nil
}

// checkUnmatchedUnits checks the units below a queue offset for which the walk has met no record.
func (m *unitMatcher) checkUnmatchedUnits(ctx context.Context, t *queueCursor, to int64) error {
	for ; t.nextQueueOffset < to; t.nextQueueOffset++ {
		u, err := t.unitAt(t.nextQueueOffset)
		if err != nil {
			return err
		}
		if u.Size <= 0 || u.LogOffset < 0 || u.Blank() {
			continue
		}
		if _, err := m.checkUnmatchedUnit(ctx, t, u, false); err != nil {
			return err
		}
	}
	return nil
}

// checkUnmatchedUnit checks a unit for which the walk has met no record, and reports whether to go on with the next
// one. last says that the entire log was read.
func (m *unitMatcher) checkUnmatchedUnit(
	ctx context.Context, t *queueCursor, u queue.Unit, last bool,
) (more bool, err error) {
	w := m.walk
	switch {
	case u.LogOffset < w.opts.From:
		return true, nil // Its record was removed, or is outside of this walk.
	case !w.opts.LogMayEndEarly && u.LogOffset >= w.opts.DispatchedEnd:
		return false, nil // The unit was written after the walk began.
	}
	if w.isInReportedDamage(u.LogOffset) {
		return true, nil // The damage is in the record, and was reported.
	}
	if !t.sawRecord || queue.IsLight(t.queue.Topic()) {
		if ok, err := w.isValidRecordAt(ctx, u.LogOffset); ok || err != nil {
			return true, errors.Join(err, m.reportUnitsOfOtherQueues(t))
		}
	}
	f := Finding{
		Kind: UnitStray, Offset: u.LogOffset, End: u.End(), FaultyField: "offset", Topic: t.queue.Topic(), QueueID: t.queue.ID(), QueueOffset: t.nextQueueOffset,
		Detail: "it points to no record of the queue",
	}
	if last && u.LogOffset >= w.result.End {
		f.BeyondLog, f.Detail = true, "it points behind the end of the log"
	}
	return true, w.opts.OnFinding(f)
}

// reportUnitsOfOtherQueues reports once that a queue's units point to records of other queues. It is left alone.
func (m *unitMatcher) reportUnitsOfOtherQueues(t *queueCursor) error {
	if t.foreignUnitsReported || queue.IsLight(t.queue.Topic()) { // Light queues always point to such records.
		return nil
	}
	t.foreignUnitsReported = true
	return m.walk.opts.OnFinding(Finding{
		Kind: UnitStray, Harmless: true, FaultyField: "offset", Topic: t.queue.Topic(), QueueID: t.queue.ID(),
		QueueOffset: t.nextQueueOffset,
		Detail:      "the log has no message of this queue, which points to those of others: it is left alone",
	})
}

// checkRemainingUnits checks the remaining units of every queue.
func (m *unitMatcher) checkRemainingUnits(ctx context.Context) error {
	for _, q := range m.walk.opts.Queues.List() {
		t := m.cursors[q.Topic()][q.ID()]
		if t == nil {
			if !m.walk.opts.FromLogStart {
				continue
			}
			t = m.addCursor(q.Topic(), q.ID(), q)
		}
		if t.queue == nil || t.restartsAtZero {
			continue // The queue is newer than the walk, or is about to be emptied.
		}
		for ; ; t.nextQueueOffset++ {
			u, err := t.unitAt(t.nextQueueOffset)
			if err != nil {
				return err
			}
			if u.Size <= 0 || u.LogOffset < 0 {
				break
			}
			if u.Blank() {
				continue
			}
			if more, err := m.checkUnmatchedUnit(ctx, t, u, true); err != nil {
				return err
			} else if !more {
				break
			}
		}
	}
	return nil
}
