package derived

import (
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// UnitRepairer writes single units again.
type UnitRepairer interface {
	// Repair writes u in its place, unless it is there, and reports whether it did. keep says of another unit that is
	// there whether it has to stay.
	Repair(topic []byte, queueID int32, queueOffset int64, u queue.Unit, keep func(queue.Unit) bool) (bool, error)
	// RepairLite is Repair for the queue of a lite topic, and RepairExpiry obeys a record with which such queues end.
	RepairLite(topic []byte, queueOffset int64, u queue.Unit, storeTime int64, keep func(queue.Unit) bool) (bool, error)
	RepairExpiry(offset int64, body []byte)
}

// Repair rewrites the wrong units of the records in [from, to), after the log or a queue was damaged there and the log
// is valid again. from is the start of a record. It returns how many units it wrote. Records after Dispatched are left
// to Run, which tries again where it stopped. The indexes are built anew from there on.
func (d *Dispatcher) Repair(m UnitRepairer, from, to int64) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.truncateIndexes(from)
	if !d.begun {
		return 0, nil // all is still to come
	}
	if err := d.commit(); err != nil {
		d.pos, d.gathered = d.committed, 0
		return 0, err
	}
	d.bad, d.reported = badSpot{at: none}, none
	defer d.interrupt()
	written := 0
	for at, to := from, min(to, d.committed); at < to; {
		n, next, err := d.repairFile(m, at, to)
		written += n
		if err != nil {
			return written, err
		}
		at = next
	}
	return written, nil
}

// repairFile repairs the units up to the offset to, or to the end of the file that holds at.
func (d *Dispatcher) repairFile(m UnitRepairer, at, to int64) (written int, next int64, err error) {
	b, release, err := d.viewTo(at, to, d.fileEnd(at)-at)
	if err != nil {
		return 0, at, err
	}
	defer release()
	for len(b) > 0 {
		size, kind, err := record.CheckView(b, at, strict, &d.view)
		if err != nil {
			return written, at, fmt.Errorf("mend queues: %w", err)
		}
		if kind != record.Record {
			return written, d.fileEnd(at), nil
		}
		did, err := d.repairUnit(m, at)
		if err != nil {
			return written, at, err
		}
		if did {
			written++
		}
		at += int64(size)
		b = b[size:]
	}
	return written, at, nil
}

// repairUnit writes the unit of the record in d.view.
func (d *Dispatcher) repairUnit(m UnitRepairer, at int64) (bool, error) {
	v := &d.view
	if !record.Queued(v.SysFlag) || v.SysFlag&record.SysFlagInnerBatch != 0 {
		return false, nil
	}
	u := queue.Unit{LogOffset: at, Size: v.Size, TagsCode: v.TagsCode(d.o.DelayLevels)}
	did, err := m.Repair(v.Topic, v.QueueID, v.QueueOffset, u, d.keepFilter(at, v.Topic, v.QueueID, v.QueueOffset))
	if errdefs.ClassOf(err) == errdefs.InvalidArgument {
		return false, nil // no queue can hold it
	}
	if err != nil {
		return false, fmt.Errorf("mend unit of record at %d: %w", at, err)
	}
	if string(v.Topic) == liteexpiry.Topic {
		m.RepairExpiry(at, v.Body)
	}
	light, _ := v.LightUnits()
	for _, l := range light { // where the record was damaged, its unit is blank
		var mended bool
		keep := d.keepFilter(at, l.Queue, 0, l.Offset)
		if lite.IsQueueName(l.Queue) {
			mended, err = m.RepairLite(l.Queue, l.Offset, u, v.StoreTimestamp, keep)
		} else {
			mended, err = m.Repair(l.Queue, 0, l.Offset, u, keep)
		}
		if err != nil && errdefs.ClassOf(err) != errdefs.InvalidArgument && !errors.Is(err, queue.ErrQueueGap) {
			return did, fmt.Errorf("mend light queue of record at %d: %w", at, err)
		}
		did = did || mended
	}
	return did, nil
}

// keepFilter returns the test for a unit that must stay, as it points to another record than the one at the log offset
// which has the same place in the queue.
func (d *Dispatcher) keepFilter(offset int64, topic []byte, queueID int32, queueOffset int64) func(queue.Unit) bool {
	return func(u queue.Unit) bool {
		return u.LogOffset != offset && d.isUnitOf(u, string(topic), queueID, queueOffset)
	}
}

// isUnitOf reports whether u points to a record that has this place in a queue.
func (d *Dispatcher) isUnitOf(u queue.Unit, topic string, queueID int32, queueOffset int64) bool {
	if u.LogOffset < d.log.FirstOffset() || u.LogOffset >= d.committed {
		return false
	}
	b, release, err := d.viewTo(u.LogOffset, d.committed, int64(u.Size))
	if err != nil {
		return false
	}
	defer release()
	var o record.View
	_, kind, err := record.CheckView(b, u.LogOffset, strict, &o)
	return err == nil && kind == record.Record && queue.Belongs(&o, topic, queueID, queueOffset)
}
