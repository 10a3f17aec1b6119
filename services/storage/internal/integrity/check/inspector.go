package check

import (
	"context"
	"log/slog"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

const (
	// maxInspections bounds the memory and the time that callers with wrong offsets can take.
	maxInspections = 2
	// maxWaiting bounds the offsets that wait for Run. Further ones are dropped.
	maxWaiting = 256
)

// DamageInspector examines the places at which reads have failed, and lists those that are damaged. So a wrong offset
// or a race with retention is not taken for damage. All methods may be called concurrently.
type DamageInspector struct {
	damage          *DamageList
	scrubber        *Scrubber
	log             *slog.Logger
	inspectionSlots chan struct{}
	suspectOffsets  chan int64
}

// NewDamageInspector makes a DamageInspector.
func NewDamageInspector(registry *DamageList, checks *Scrubber, log *slog.Logger) *DamageInspector {
	return &DamageInspector{
		damage: registry, scrubber: checks, log: log,
		inspectionSlots: make(chan struct{}, maxInspections), suspectOffsets: make(chan int64, maxWaiting),
	}
}

// InspectOffset reports whether the log is damaged at an offset. The caller must hold no view of the log.
func (i *DamageInspector) InspectOffset(offset int64) bool {
	return i.damage.covers(offset) ||
		i.inspect(func(ctx context.Context) (Finding, bool) { return i.scrubber.DamageAt(ctx, offset) })
}

// InspectMessage examines the unit at a queue offset and its record. The caller must hold no view of the log.
func (i *DamageInspector) InspectMessage(q *queue.Queue, queueOffset int64) {
	if i.damage.covers(logOffsetInUnit(q, queueOffset)) {
		return
	}
	i.inspect(func(ctx context.Context) (Finding, bool) { return i.scrubber.DamageOfMessage(ctx, q, queueOffset) })
}

// InspectStuckMessage inspects the message at which a consumer is stuck. It reports whether damage is the cause.
func (i *DamageInspector) InspectStuckMessage(q *queue.Queue, queueOffset int64) bool {
	unit := Finding{Kind: UnitWrong, Topic: q.Topic(), QueueID: q.ID(), QueueOffset: queueOffset}
	offset := logOffsetInUnit(q, queueOffset)
	if i.damage.recordConsumerStop(unit.Location(), offset) { // A consumer asks for a damaged message again and again.
		return true
	}
	i.InspectMessage(q, queueOffset)
	return i.damage.recordConsumerStop(unit.Location(), offset)
}

// logOffsetInUnit returns the log offset to which a unit points, or -1 if there is no valid unit.
func logOffsetInUnit(q *queue.Queue, queueOffset int64) int64 {
	var units [1]queue.Unit
	if n, err := q.Read(queueOffset, units[:]); err != nil || n == 0 || !units[0].Valid() {
		return -1
	}
	return units[0].LogOffset
}

func (i *DamageInspector) inspect(examine func(context.Context) (Finding, bool)) bool {
	i.inspectionSlots <- struct{}{}
	defer func() { <-i.inspectionSlots }()
	version := i.damage.currentRemovalCount()
	f, damaged := examine(context.Background()) // The result counts even if the reader has given up.
	if damaged && i.damage.addUnlessOutdated(placeOf(f, ByRead), version) {
		i.log.Error("a read has met damage; `tandemctl status` names the command that repairs it",
			slog.String("kind", f.Kind.String()), slog.String("place", f.Location()), slog.String("detail", f.Detail))
		if f.Kind == BadRecord {
			i.InspectLater(f.Offset)
		}
	}
	return damaged
}

// InspectLater has Run inspect an offset of the log. It does not block.
func (i *DamageInspector) InspectLater(offset int64) {
	select {
	case i.suspectOffsets <- offset:
	default:
	}
}

// Run inspects the suspected offsets until ctx ends. It calls found for those that are damaged, and for the damaged
// records that the other methods discover.
func (i *DamageInspector) Run(ctx context.Context, found func(ctx context.Context, offset int64)) error {
	for {
		select {
		case offset := <-i.suspectOffsets:
			if i.InspectOffset(offset) {
				found(ctx, offset)
			}
		case <-ctx.Done():
			return nil
		}
	}
}
