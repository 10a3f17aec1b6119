package store

import (
	"bytes"
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// Inspector finds out whether a read has failed because of damage, and reports that to the operator. It is called
// without a view of the log.
type Inspector interface {
	// InspectOffset reports whether the log is damaged at an offset, which need not be the start of a record.
	InspectOffset(offset int64) bool
	// InspectMessage examines the unit at a queue offset and its record.
	InspectMessage(q *queue.Queue, queueOffset int64)
	// InspectStuckMessage inspects the message at which a consumer is stuck. It reports whether damage is the cause.
	InspectStuckMessage(q *queue.Queue, queueOffset int64) bool
}

// noInspector is the Inspector of a store that was given none.
type noInspector struct{}

func (noInspector) InspectOffset(int64) bool { return false }

func (noInspector) InspectMessage(*queue.Queue, int64) {}

func (noInspector) InspectStuckMessage(*queue.Queue, int64) bool { return false }

// errWrongUnit has the reason of a damaged record, so that callers treat both alike.
var errWrongUnit = errdefs.New(errdefs.DataLoss, record.ErrCorrupt.Reason,
	"the queue is damaged, and does not lead to the message").
	WithRemedy("`tandemctl repair NODE --from PEER` writes the queue's units anew")

// outsideOfLog is the error for a unit that describes no part of the log. If the unit is well-formed, a truncation may
// have overtaken the read, so the error does not speak of damage.
func outsideOfLog(u queue.Unit) error {
	if !u.Valid() {
		return errWrongUnit
	}
	return commitlog.ErrOutOfRange.With("offset", u.LogOffset)
}

// explainFailure has the message examined at which a read of a queue has failed. If the queue is damaged, the error
// says so, because only then does a receive go on with its other messages.
func (s *Store) explainFailure(q *queue.Queue, queueOffset int64, err error) error {
	damaged := s.o.Inspector.InspectStuckMessage(q, queueOffset)
	if !damaged || errdefs.ClassOf(err) == errdefs.DataLoss || errors.Is(err, ErrNoRecord) {
		return err
	}
	return fmtQueue(errWrongUnit.WithMsg("%s: %v", errWrongUnit.Msg, err), q, queueOffset)
}

// isRecordOf reports whether a valid record is the one that a queue has at the picked place. For a light queue it
// looks only for the name: the exact test allocates, and would refuse the retries that RocketMQ 4.9 adds to it.
func isRecordOf(v *record.View, q *queue.Queue, p selectedUnit) bool {
	if record.IsLight(q.Topic()) && bytes.Contains(v.Properties, []byte(q.Topic())) {
		return v.Size == p.Size
	}
	return v.Size == p.Size && queue.Belongs(v, q.Topic(), q.ID(), p.queueOffset)
}

// viewMessage calls use with the record of a unit, unless that is removed or damaged. It verifies no checksum.
func (s *Store) viewMessage(q *queue.Queue, p selectedUnit, use func(*record.View)) error {
	b, release, err := s.log.View(p.LogOffset, int(p.Size))
	if err != nil && !errors.Is(err, commitlog.ErrOutOfRange) {
		return err
	}
	var v record.View
	found := err == nil && record.Decode(b, &v) == nil && isRecordOf(&v, q, p)
	if found {
		use(&v)
	}
	if err == nil {
		release()
	}
	if !found {
		s.o.Inspector.InspectMessage(q, p.queueOffset)
	}
	return nil
}
